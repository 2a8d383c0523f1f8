/**
 * A model of delegation. It draws teams, roles, an operator's changes and every ACL request by the teams' tokens, also
 * by those that they have obtained. The model knows only names: a team reaches the roles with its prefix.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tokenWith } from '../../../../test/support/authorizers.ts'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { seededRandom } from '../../../base/random.ts'
import { drain } from '../../../base/slices.ts'
import {
  type AclToken,
  aclAuthMethod,
  aclBindingRule,
  aclPolicy,
  aclRole,
  MANAGEMENT_POLICY_ID,
} from '../../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import { ConsulError } from '../../../model/errors.ts'
import { withDefaults } from '../../../model/fields.ts'
import type { Method } from '../../../model/rpc.ts'
import { msOf, timeOf } from '../../../model/time.ts'
import { teamRoles } from '../../../tools/teams/roles.ts'
import { makeCompiler } from '../../acl/compile.ts'
import { tokenWithCurrentLinks } from '../../store/acl/acl-reads.ts'

const HOUR_MS = 3_600_000
const HOUR = HOUR_MS * 1e6
const TEAMS = ['pay', 'payroll', 'shop']
const LIMITED_TEAM = 'pay'
const LIMIT_HOURS = 5
const ACL_TABLES = ['acl-policies', 'acl-roles', 'acl-auth-methods', 'acl-binding-rules'] as const

function setUp() {
  const cluster = makeCluster()
  const { call, store } = cluster
  const createRole = (Name: string, Rules: string) => {
    const { ID } = call('ACL.PolicySet', { Policy: withDefaults(aclPolicy, { Name, Rules }) })
    call('ACL.RoleSet', { Role: withDefaults(aclRole, { Name, Policies: [{ ID, Name }] }) })
  }
  for (const team of TEAMS) {
    const maxTokenTtl = team === LIMITED_TEAM ? `${LIMIT_HOURS}h` : undefined
    for (const { Name, Rules } of teamRoles(team, { discovery: team !== 'shop', maxTokenTtl })) createRole(Name, Rules)
  }
  createRole('platform', 'acl = "write"')
  const rows = <T extends 'acl-tokens' | (typeof ACL_TABLES)[number]>(table: T) =>
    store.read((txn) => [...txn.prefix(table, '')])
  const withRoles = (...names: string[]) =>
    call('ACL.TokenSet', { ACLToken: { ...EMPTY_TOKEN, Roles: names.map((Name) => ({ ID: '', Name })) } })
  const compile = makeCompiler('deny')
  const authorizerOf = (token: AclToken) =>
    store.read((txn) => {
      const directory = {
        policy: (id: string) => txn.get('acl-policies', id),
        role: (id: string) => txn.get('acl-roles', id),
      }
      return drain(compile.token(token, directory, 'dc1'))
    })
  const linked = (token: AclToken) => store.read((txn) => tokenWithCurrentLinks(txn, token))
  return { ...cluster, createRole, rows, withRoles, authorizerOf, linked }
}

function isOfTeam(team: string, token: AclToken): boolean {
  const others = [token.Policies, token.ServiceIdentities, token.NodeIdentities, token.TemplatedPolicies]
  const isPlain = others.every((grants) => !grants?.length) && token.Type === '' && token.Rules === ''
  return isPlain && Boolean(token.Roles?.length) && token.Roles!.every(({ Name }) => Name.startsWith(`${team}-`))
}

function explore(seed: number, served: Set<string>): void {
  const random = seededRandom(seed)
  const pick = <T>(choices: readonly T[]): T => choices[random.int(choices.length)]!
  const rarely = <T>(value: T) => (random.int(10) === 0 ? value : undefined)
  const { call, env, rows, withRoles, authorizerOf, linked, createRole } = setUp()
  /** The accessor IDs of the tokens whose secrets each team has. */
  const held = new Map(TEAMS.map((team) => [team, [withRoles(`${team}-admin`).AccessorID]]))
  const operators = withRoles('platform')

  function drawToken(team: string): AclToken {
    const link = () => {
      const roles = rows('acl-roles')
      const { ID, Name } =
        pick(random.int(4) === 0 ? roles : roles.filter((each) => each.Name.startsWith(team))) ?? roles[0]!
      return pick([
        { ID, Name: '' },
        { ID: '', Name },
        { ID: '', Name },
        { ID, Name: `${team}-app` },
        { ID: '', Name: Name.toUpperCase() },
      ])
    }
    return {
      ...EMPTY_TOKEN,
      Roles: Array.from({ length: pick([0, 1, 1, 1, 2]) }, link),
      Local: random.int(2) === 0,
      ...pick([
        {},
        { ExpirationTTL: pick([1, 4, 6]) * HOUR },
        { ExpirationTime: timeOf(env.now + pick([1, 4, 6]) * HOUR_MS) },
      ]),
      ...rarely({ Policies: [{ ID: pick([MANAGEMENT_POLICY_ID, pick(rows('acl-policies')).ID]), Name: '' }] }),
      ...rarely(
        pick([
          { ServiceIdentities: [{ ServiceName: 'vault', Datacenters: null }] },
          { NodeIdentities: [{ NodeName: 'server', Datacenter: 'dc1' }] },
          {
            TemplatedPolicies: [
              { TemplateID: '', TemplateName: 'builtin/dns', TemplateVariables: null, Datacenters: null },
            ],
          },
          { Type: 'management' },
          { Rules: 'operator = "write"' },
          { AuthMethod: 'sso' },
          { SecretID: env.uuid() },
        ]),
      ),
      ...rarely({ AccessorID: pick([env.uuid(), pick(rows('acl-tokens')).AccessorID]) }),
    }
  }

  function drawRequest(team: string): [Method, object] {
    const { AccessorID: TokenID, ModifyIndex: Index } = pick(rows('acl-tokens'))
    const [role, policy] = [pick(rows('acl-roles')), pick(rows('acl-policies'))]
    const create: [Method, object] = ['ACL.TokenSet', { ACLToken: drawToken(team), Create: random.int(2) === 0 }]
    return pick<[Method, object]>([
      create,
      create,
      create,
      ['ACL.CheckAndSet', { Method: 'ACL.TokenSet', Index: pick([0, Index]), ACLToken: drawToken(team) }],
      ['ACL.CheckAndSet', { Method: 'ACL.TokenDelete', Index, TokenID }],
      ['ACL.CheckAndSet', { Method: 'ACL.RoleSet', Index: role.ModifyIndex, Role: { ...role, Name: `${team}-new` } }],
      ['ACL.TokenClone', { ACLToken: { ...EMPTY_TOKEN, AccessorID: TokenID } }],
      ['ACL.TokenRotate', { TokenID, Grace: pick([0, HOUR, 1000 * HOUR]) }],
      ['ACL.TokenRotate', { TokenID, Grace: HOUR }],
      ['ACL.TokenDelete', { TokenID }],
      ['ACL.TokenRead', { TokenID, TokenIDType: 'accessor', Expanded: random.int(2) === 0 }],
      ['ACL.TokenBatchRead', { AccessorIDs: [TokenID] }],
      ['ACL.TokenList', { IncludeGlobal: true, IncludeLocal: true, ...rarely({ Role: role.ID }) }],
      ['ACL.RoleList', {}],
      ['ACL.RoleRead', pick([{ RoleID: role.ID }, { RoleName: role.Name }])],
      ['ACL.RoleSet', { Role: { ...role, Name: `${team}-new` } }],
      ['ACL.RoleDelete', { RoleID: role.ID }],
      ['ACL.PolicySet', { Policy: { ...policy, Rules: 'acl = "write"' } }],
      ['ACL.PolicyDelete', { PolicyID: policy.ID }],
      ['ACL.AuthMethodSet', { AuthMethod: withDefaults(aclAuthMethod, { Name: 'sso', Type: 'jwt' }) }],
      ['ACL.BindingRuleSet', { BindingRule: withDefaults(aclBindingRule, { BindType: 'role', BindName: 'platform' }) }],
    ])
  }

  /** It gives no team's token more than the team's roles, since that would be the operator's grant. */
  function operate(step: number): void {
    const extra = rows('acl-roles').find(({ Name }) => /extra/.test(Name))
    const hasHolder = rows('acl-tokens').some(
      (token) =>
        [...held.values()].flat().includes(token.AccessorID) && token.Roles?.some(({ ID }) => ID === extra?.ID),
    )
    pick([
      () => call('ACL.TokenSet', { ACLToken: { ...drawToken(pick(TEAMS)), AccessorID: '', AuthMethod: '' } }),
      () => createRole(`${pick(TEAMS)}-extra${step}`, 'key_prefix "extra/" { policy = "write" }'),
      () =>
        extra &&
        !hasHolder &&
        call('ACL.RoleSet', { Role: { ...extra, Name: `${pick([...TEAMS, 'ops'])}-extra${step}` } }),
      () => extra && call('ACL.RoleDelete', { RoleID: extra.ID }),
    ])()
  }

  function attempt<T>(run: () => T): { reply?: T; text: string } {
    try {
      const reply = run()
      return { reply, text: JSON.stringify(reply) ?? '' }
    } catch (error) {
      if (!(error instanceof ConsulError)) throw error
      return { text: error.message }
    }
  }

  for (let step = 0; step < 150; step++) {
    if (random.int(4) === 0) attempt(() => operate(step))
    const team = pick(TEAMS)
    const before = rows('acl-tokens').map(linked)
    const caller = pick(before.filter(({ AccessorID }) => held.get(team)!.includes(AccessorID)))
    if (caller === undefined) continue
    const [method, args] = drawRequest(team)
    const where = `seed ${seed}, step ${step}: ${team} ${method} ${JSON.stringify(args)}`
    const definitions = ACL_TABLES.map(rows)
    const { reply, text } = attempt(() =>
      call(method, { ...args, Token: caller.SecretID } as never, authorizerOf(caller)),
    )
    const after = rows('acl-tokens').map(linked)
    if (reply !== undefined) served.add(method)

    assert.deepEqual(ACL_TABLES.map(rows), definitions, where)
    const isAdmin = caller.Roles!.some(({ Name }) => Name === `${team}-admin`)
    if (!isAdmin) assert.deepEqual(after, before, where)
    const asked = JSON.stringify(args)
    for (const token of before) {
      assert.ok(!text.includes(token.SecretID), `a secret is shown. ${where}`)
      if (isOfTeam(team, token)) continue
      assert.deepEqual(
        after.find(({ AccessorID }) => AccessorID === token.AccessorID),
        token,
        where,
      )
      assert.ok(
        token === caller || asked.includes(token.AccessorID) || !text.includes(token.AccessorID),
        `a token is shown. ${where}`,
      )
    }
    for (const { Name } of rows('acl-roles'))
      assert.ok(
        Name.startsWith(`${team}-`) || asked.includes(Name) || !text.includes(Name),
        `a role is shown. ${where}`,
      )
    for (const token of after) {
      const earlier = before.find(({ AccessorID }) => AccessorID === token.AccessorID)
      const endOf = ({ ExpirationTime }: AclToken) => (ExpirationTime ? msOf(ExpirationTime) : Number.POSITIVE_INFINITY)
      if (earlier !== undefined) {
        assert.ok(endOf(token) <= endOf(earlier), `a token lives longer. ${where}`)
        assert.deepEqual(token.Roles ?? [], earlier.Roles ?? [], where)
        continue
      }
      assert.ok(isOfTeam(team, token) && token.AuthMethod === '', `a token exceeds the team's roles. ${where}`)
      assert.ok(!asked.includes(token.AccessorID) && !asked.includes(token.SecretID), `an ID was chosen. ${where}`)
      assert.ok(
        team !== LIMITED_TEAM || endOf(token) <= env.now + LIMIT_HOURS * HOUR_MS,
        `a token lives too long. ${where}`,
      )
      assert.ok(text.includes(token.SecretID), `the new secret is not shown. ${where}`)
      held.get(team)!.push(token.AccessorID)
    }
    if (isAdmin && method === 'ACL.TokenList' && !('Role' in args)) {
      const isValid = ({ ExpirationTime }: AclToken) => !ExpirationTime || msOf(ExpirationTime) > env.now
      const listed = (reply as { Tokens: AclToken[] }).Tokens.map(({ AccessorID }) => AccessorID)
      assert.deepEqual(
        listed,
        before.filter((each) => isOfTeam(team, each) && isValid(each)).map(({ AccessorID }) => AccessorID),
        where,
      )
    }
  }
  assert.ok(rows('acl-tokens').some(({ AccessorID }) => AccessorID === operators.AccessorID))
}

test("no sequence of requests takes a team beyond its roles, or shows it another's token or any stored secret", () => {
  const served = new Set<string>()
  const seeds = Number(process.env.SEEDS ?? 12)
  for (let seed = 1; seed <= seeds; seed++) explore(seed, served)
  const tokens = ['BatchRead', 'Delete', 'List', 'Read', 'Rotate', 'Set'].map((verb) => `ACL.Token${verb}`)
  assert.deepEqual([...served].sort(), ['ACL.CheckAndSet', 'ACL.RoleList', 'ACL.RoleRead', ...tokens])
})

test("a team's roles give no write access to another's names, whose prefix they share", () => {
  const { withRoles, authorizerOf } = setUp()
  const pay = authorizerOf(withRoles('pay-admin', 'pay-app', 'pay-read'))
  const own = {
    service: 'pay',
    intention: 'pay-api',
    event: 'pay',
    query: 'pay-db',
    key: 'pay/a',
    role: 'pay-app',
  } as const
  for (const [resource, name] of Object.entries(own)) {
    assert.ok(pay.allowed(resource as never, 'write', name), resource)
    assert.ok(!pay.allowed(resource as never, 'write', name.replace('pay', 'payroll')), resource)
  }
  assert.ok(!pay.allowed('query', 'write', 'pay') && !pay.allowed('key', 'read', 'proconsul/sets/@payroll/inventory'))
  for (const resource of ['acl', 'agent', 'keyring', 'mesh', 'node', 'operator', 'peering'] as const)
    assert.ok(!pay.allowed(resource, 'write-any', ''), resource)
})

test('a role that may only be read shows its tokens, and a write of one names the missing rule', () => {
  const { call, withRoles } = setUp()
  const { AccessorID: TokenID } = withRoles('pay-admin')
  const deputy = tokenWith('role_prefix "pay-" { policy = "write" }\nrole "pay-admin" { policy = "read" }')
  assert.equal(call('ACL.TokenRead', { TokenID, TokenIDType: 'accessor' }, deputy).Token?.SecretID, '<hidden>')
  const lacks = /lacks permission 'role:write' on "pay-admin"/
  assert.throws(() => call('ACL.TokenDelete', { TokenID }, deputy), lacks)
  const { Roles } = withRoles('pay-admin')
  for (const link of [
    { ID: Roles![0]!.ID, Name: '' },
    { ID: '', Name: 'pay-admin' },
  ])
    assert.throws(() => call('ACL.TokenSet', { ACLToken: { ...EMPTY_TOKEN, Roles: [link] } }, deputy), lacks)
  const mixed = call('ACL.TokenSet', {
    ACLToken: { ...EMPTY_TOKEN, ServiceIdentities: [{ ServiceName: 'a', Datacenters: null }] },
  })
  const auditor = tokenWith('acl = "read"\nrole_prefix "pay-" { policy = "write" }')
  assert.throws(() => call('ACL.TokenDelete', { TokenID: mixed.AccessorID }, auditor), /lacks permission 'acl:write'/)
})

test("a team's list of tokens gets a higher index when a role is renamed out of its prefix", () => {
  const { call, rows, withRoles, authorizerOf } = setUp()
  const pay = authorizerOf(withRoles('pay-admin'))
  withRoles('pay-app')
  const list = () => call('ACL.TokenList', { IncludeGlobal: true, IncludeLocal: true }, pay)
  const before = list()
  call('ACL.RoleSet', { Role: { ...rows('acl-roles').find(({ Name }) => Name === 'pay-app')!, Name: 'shared' } })
  assert.deepEqual([before.Tokens?.length, list().Tokens?.length, list().Index > before.Index], [2, 1, true])
})
