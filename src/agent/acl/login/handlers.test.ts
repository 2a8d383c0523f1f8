/** Tests login races and logins in secondary datacenters. The ordinary cases are in test/e2e/acl/login.test.ts. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { LOGIN_CHARS_MAX } from '../../../base/limits/table.ts'
import { makeLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { identityOfAccount } from '../../../core/login/identity.ts'
import { aclTokenMethods } from '../../../core/methods/acl/token.ts'
import { requestUse } from '../../../core/methods/feature-uses.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { AclToken } from '../../../model/acl/acl.ts'
import { tokenHash } from '../../../model/acl/hash.ts'
import type { Caller } from '../../../model/rpc.ts'
import { loginHandlers } from './handlers.ts'
import type { CodeFlow } from './oidc.ts'
import { pendingLogins } from './pending.ts'

const ROLE = '11111111-2222-3333-4444-555555555555'
const INDEXES = { CreateIndex: 0, ModifyIndex: 0 }

/**
 * Sets up an auth method that accepts any bearer token as a service account name and binds it to the role of that name.
 */
function setup({
  tokens = 'all' as 'all' | 'local' | 'none',
  global = false,
  refusal = undefined as string | undefined,
} = {}) {
  const cluster = makeCluster({ applied: 9 })
  const env = { ...cluster.env, tokens, featureRefusal: () => refusal }
  const grants = { Policies: null, ServiceIdentities: null, NodeIdentities: null }
  const role = { ID: ROLE, Name: 'web', Description: '', ...grants, Hash: null, ...INDEXES }
  cluster.apply({ type: 'ACLRoleSet', body: { Roles: [role], AllowMissingLinks: false } })
  const method = {
    Name: 'm',
    Type: 'kubernetes',
    DisplayName: '',
    Description: '',
    MaxTokenTTL: 0,
    Config: null,
    TokenLocality: global ? 'global' : 'local',
    ...INDEXES,
  }
  cluster.apply({ type: 'ACLAuthMethodSet', body: { AuthMethods: [method] } })
  const bound = { BindType: 'role', BindName: '\x24{serviceaccount.name}' }
  const rule = { ID: ROLE, Description: '', AuthMethod: 'm', Selector: '', ...bound, ...INDEXES }
  cluster.apply({ type: 'ACLBindingRuleSet', body: { BindingRules: [rule] } })
  const asked: unknown[] = []
  const world = { ...cluster, before: () => {}, asked }
  const call = (async (name, args) => {
    asked.push([name, args])
    return true
  }) as Caller['call']
  const handlers = loginHandlers({
    primaryDatacenter: 'dc1',
    env,
    call,
    store: cluster.store,
    host: withScheduler({ now: () => 0, soon: queueMicrotask, date: () => 0, random: seededRandom(1) }),
    replica: {
      async propose(command) {
        world.before()
        const { index, result } = cluster.apply(command)
        return { index, result }
      },
    },
    validators: {
      check: async () => undefined,
      get: async () => ({ identify: async (name) => identityOfAccount({ namespace: 'n', name, uid: '' }) }),
    },
    log: makeLog(
      'test',
      () => {},
      () => 'info',
    ),
  })
  const login = (BearerToken = 'web') => handlers['ACL.Login']({ Auth: { AuthMethod: 'm', BearerToken, Meta: null } })
  return { acts: handlers, login, world }
}

suite('logins', () => {
  test('a login is denied if its only role is deleted concurrently', async () => {
    const { login, world } = setup()
    assert.deepEqual((await login()).Roles, [{ ID: ROLE, Name: 'web' }])
    world.before = () => world.apply({ type: 'ACLRoleDelete', body: { RoleIDs: [ROLE] } })
    await assert.rejects(login(), { code: 'permission-denied', message: 'Permission denied' })
    await assert.rejects(login(), { code: 'permission-denied' })
    assert.equal(
      world.store.read((txn) => [...txn.prefix('acl-tokens', '')].length),
      1,
    )
  })

  test('a login starts over if its method changes while the bearer token is validated', async () => {
    const { login, world } = setup()
    const token = login()
    const method = world.store.read((txn) => txn.get('acl-auth-methods', 'm'))!
    world.apply({ type: 'ACLAuthMethodSet', body: { AuthMethods: [{ ...method, TokenLocality: 'global' }] } })
    assert.equal((await token).Local, false)
  })

  test('TokenNameFormat names the token, if every server keeps names', async () => {
    const { login, world } = setup()
    assert.equal((await login()).Name, undefined)
    const method = world.store.read((txn) => txn.get('acl-auth-methods', 'm'))!
    const named = { ...method, TokenNameFormat: '\x24{auth_method_type}-\x24{serviceaccount.name}' }
    world.apply({ type: 'ACLAuthMethodSet', body: { AuthMethods: [named] } })
    assert.equal((await login()).Name, 'kubernetes-web')
    assert.equal(requestUse('ACL.AuthMethodSet', { AuthMethod: named })?.feature, 'token-names')
  })

  test('only a login sets the identity of a token, and only if every server keeps it', async () => {
    const { login, world } = setup()
    const token = await login()
    assert.equal(token.LoginIdentity, 'm: name=web namespace=n')
    const written = (ACLToken: AclToken) => {
      const args = { Datacenter: 'dc1', ACLToken }
      const proposal = world.store.read((txn) =>
        aclTokenMethods['ACL.TokenSet'].propose(txn, args, allowAll, world.env),
      )
      assert.ok(proposal.command.type === 'ACLTokenSet')
      return proposal.command.body.Tokens![0]!.LoginIdentity
    }
    assert.equal(written({ ...token, LoginIdentity: 'forged' }), token.LoginIdentity)
    assert.equal(written({ ...token, AccessorID: '', SecretID: '', AuthMethod: '' }), undefined)
    assert.equal((await setup({ refusal: 'an older server' }).login()).LoginIdentity, undefined)
  })

  test('a login over the size of an HTTP one is refused before its token is parsed', async () => {
    const { acts: handlers, login } = setup()
    const withMeta = (chars: number) =>
      handlers['ACL.Login']({ Auth: { AuthMethod: 'm', BearerToken: 'web', Meta: { k: 'a'.repeat(chars - 4) } } })
    await withMeta(LOGIN_CHARS_MAX)
    await assert.rejects(withMeta(LOGIN_CHARS_MAX + 1), /Login request too large/)
    await assert.rejects(login('a'.repeat(LOGIN_CHARS_MAX + 1)), /Login request too large/)
  })

  test('long metadata is part of the hash', async () => {
    const { acts: handlers } = setup()
    const Meta = { k: '<'.repeat(100_000) }
    const token = await handlers['ACL.Login']({ Auth: { AuthMethod: 'm', BearerToken: 'web', Meta } })
    assert.deepEqual(token.Hash, tokenHash(token))
  })

  test('login and logout fail without token replication', async () => {
    const { login, acts: handlers } = setup({ tokens: 'none' })
    const reason = /Token replication is required for auth methods to function/
    await assert.rejects(login(), reason)
    await assert.rejects(handlers['ACL.Logout']({ Token: 'x' }), reason)
  })

  test('the logout of a global token is forwarded to the primary datacenter', async () => {
    const { login, world } = setup({ global: true })
    const token = await login()
    assert.equal(token.Local, false)
    const other = setup({ tokens: 'local' })
    const options = { CAS: false, AllowMissingLinks: true, ProhibitUnprivileged: false, FromReplication: true }
    other.world.apply({ type: 'ACLTokenSet', body: { ...options, Tokens: [token] } })
    assert.equal(await other.acts['ACL.Logout']({ Token: token.SecretID, Datacenter: 'dc2' }), true)
    assert.deepEqual(other.world.asked, [['ACL.Logout', { Token: token.SecretID, Datacenter: 'dc1' }]])
    assert.deepEqual(world.asked, [])
  })
})

suite('pending OIDC logins', () => {
  const flow: CodeFlow = {
    begin: async ({ state }) => state,
    finish: () => Promise.reject(new Error('not used')),
  }
  const asked = { AuthMethod: 'm', redirect: 'r', ClientNonce: '', Meta: null }

  test('can be taken once, within ten minutes', async () => {
    let now = 0
    const logins = pendingLogins({ now: () => now, random: seededRandom(1) })
    const [first, second] = [await logins.begin(asked, flow), await logins.begin(asked, flow)]
    now = 600_000
    assert.equal(logins.take(first)?.AuthMethod, 'm')
    assert.equal(logins.take(first), undefined)
    now += 1
    assert.equal(logins.take(second), undefined)
  })

  test('evict the oldest when full', async () => {
    const logins = pendingLogins({ now: () => 0, random: seededRandom(1) })
    const first = await logins.begin(asked, flow)
    let last = ''
    for (let i = 0; i < 10_000; i++) last = await logins.begin(asked, flow)
    assert.deepEqual([logins.take(first), logins.take(last)?.state], [undefined, last])
  })
})
