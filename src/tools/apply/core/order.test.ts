/**
 * After every prefix of a plan's writes, each decision is that of the state before or of the state after, as the
 * servers' evaluators see it. Otherwise the plan says so, and then a search of all orders must find none either.
 * APPLY_SEED sets the first seed, and APPLY_SEEDS their number.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import { drain } from '../../../base/slices.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { makeCompiler } from '../../../core/acl/compile.ts'
import type { DefaultPolicy } from '../../../core/acl/permissions.ts'
import { bindingsFor, matchingRules } from '../../../core/login/bindings.ts'
import { identityOfAccount } from '../../../core/login/identity.ts'
import { intentionMethods } from '../../../core/methods/mesh/intention.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { putConfigEntry } from '../../../core/store/mesh/config-entry.ts'
import { makeStore } from '../../../core/store/store.ts'
import type { AclBindingRule, AclPolicy, AclRole } from '../../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import type { AclFacts } from './acl-guards.ts'
import { rowOf, storedDefinition } from './definitions.ts'
import { NO_INVENTORY } from './inventory.ts'
import { type Change, type Definition, type Item, itemsAfter, type Key, subjectOf } from './items.ts'
import { inOrder } from './order.ts'
import { makePlan, type Plan } from './plan.ts'

type State = ReadonlyMap<string, Item>
/** @returns undefined for a state that the servers would not accept */
type Judge = (state: State) => boolean[] | undefined

const SEEDS = Array.from(
  { length: Number(process.env.APPLY_SEEDS ?? 60) },
  (_, at) => at + Number(process.env.APPLY_SEED ?? 1),
)
const MANIFEST = {
  name: 's',
  prefixes: [''],
  secretPrefixes: ['secret'],
  uncheckedPrefixes: [],
  flags: new Map(),
  allowsEmpty: true,
}

const stateOf = (items: readonly Item[]) => new Map(items.map((item) => [item.id, item]))
const links = (names: readonly string[]) => names.map((Name) => ({ ID: Name, Name }))
const entry = (Kind: string, Name: string, fields: object) => storedDefinition('config', { Kind, Name, ...fields })
const intentions = (name: string, ...Sources: object[]) => entry('service-intentions', name, { Sources })
const policy = (Name: string, Rules: string) => storedDefinition('policy', { Name, Rules })
const namesIn = ({ changes }: Plan) => changes.map((change) => subjectOf(change).name)

function planOf(before: Item[], after: Item[], facts: Partial<AclFacts> = {}): Plan {
  const inventories = new Map([['s', { ...NO_INVENTORY, members: new Set(before.map(({ id }) => id)) }]])
  const desired = { manifest: MANIFEST, items: stateOf(after.map((item) => ({ ...item, stored: undefined }))) }
  const plan = makePlan(desired, { items: stateOf(before), inventories }, { prune: true, forget: false, adopt: false })
  const acl: AclFacts = { stored: before, tokens: [], datacenters: ['dc1'], defaultPolicy: 'deny', ...facts }
  return inOrder(plan, before, { acl, intentionDefault: { allows: acl.defaultPolicy === 'allow', isCertain: true } })
}

function chooser(seed: number) {
  const random = seededRandom(seed)
  return {
    pick: <const T>(choices: readonly T[]) => choices[random.int(choices.length)]!,
    some: <T>(choices: readonly T[], share = 0.6) => choices.filter(() => random.float() < share),
  }
}

/** @returns whether the plan's order is safe */
function checkPlan(seed: number, before: Item[], { changes, transient }: Plan, judge: Judge): boolean {
  const decisionsAfter = (done: readonly Change[]) => judge(itemsAfter(stateOf(before), done))
  const [first, last] = [decisionsAfter([])!, decisionsAfter(changes)!]
  const isWithin = (decisions?: boolean[]) => decisions?.every((each, at) => each === first[at] || each === last[at])
  const steps = changes.map((_, count) => decisionsAfter(changes.slice(0, count)))
  assert.ok(!steps.includes(undefined), `seed ${seed}: the servers accept every write`)
  assert.equal(steps.every(isWithin), transient === undefined, `seed ${seed}: the plan lists ${transient?.effects}`)
  if (transient === undefined) return true
  assert.ok(transient.isProven, `seed ${seed}`)
  const reached = new Set([0])
  for (const mask of reached) {
    if (isWithin(decisionsAfter(changes.filter((_, at) => mask & (1 << at)))))
      for (const at of changes.keys()) reached.add(mask | (1 << at))
  }
  assert.ok(!reached.has(2 ** changes.length - 1), `seed ${seed}: a safe order exists, despite ${transient.effects}`)
  return false
}

function verdicts(state: State, intentionDefaultAllow: boolean): boolean[] {
  const store = makeStore(memoryRows())
  store.restore(1, (txn) => {
    for (const item of state.values()) putConfigEntry(txn, 1, rowOf('config', (item as Definition).fields))
  })
  const services = ['a', 'b', 'c', 'other']
  return services.flatMap((SourceName) =>
    services.map((DestinationName) => {
      const Check = { SourceNS: '', SourceName, DestinationNS: '', DestinationName, SourceType: 'consul' }
      const authorizer = { ...allowAll, intentionDefaultAllow }
      return store.read((txn) => intentionMethods['Intention.Check'].run(txn, { Datacenter: 'dc1', Check }, authorizer))
        .Allowed
    }),
  )
}

test('no verdict of intentions is outside those of both states', () => {
  const outcomes = SEEDS.map((seed) => {
    const { pick, some } = chooser(seed)
    const randomState = () =>
      some(['*', 'a', 'b', 'c'], 0.8).flatMap((name) => {
        const sources = some(['*', 'a', 'b', 'c'], 0.4).map((Name) => ({ Name, Action: pick(['allow', 'deny']) }))
        return sources.length > 0 ? intentions(name, ...sources) : []
      })
    const [before, defaultPolicy] = [randomState(), pick(['allow', 'deny'])]
    return checkPlan(seed, before, planOf(before, randomState(), { defaultPolicy }), (state) =>
      verdicts(state, defaultPolicy === 'allow'),
    )
  })
  assert.equal(new Set(outcomes).size, 2, 'some seeds have a safe order, and some have none')
})

const NAMES = ['', 'a', 'ab', 'abc', 'ac', 'b', 'bc', 'c', '*', 'a-sidecar-proxy']
const QUESTIONS = [
  ...NAMES.flatMap((name) =>
    (['read', 'list', 'write', 'write-prefix'] as const).map((access) => ['key', access, name] as const),
  ),
  ...(['read', 'write'] as const).flatMap((access) => [
    ...NAMES.flatMap((name) =>
      (['service', 'intention'] as const).map((resource) => [resource, access, name] as const),
    ),
    ...(['operator', 'mesh', 'peering', 'node'] as const).map((resource) => [resource, access, ''] as const),
  ]),
  ...(['read-all', 'write-any'] as const).map((access) => ['service', access, ''] as const),
]
const COMPILERS = { allow: makeCompiler('allow'), deny: makeCompiler('deny') }

/** Those of the tokens, and of a login by each of three accounts. Objects have their names as their IDs. */
function permissions(state: State, tokens: readonly object[], defaultPolicy: DefaultPolicy): boolean[] | undefined {
  const all = [...state.values()] as Definition[]
  const rows = <Row>(kind: Definition['kind']) =>
    new Map(all.filter((item) => item.kind === kind).map(({ name, fields }) => [name, rowOf<Row>(kind, fields)]))
  const [policies, roles] = [rows<AclPolicy>('policy'), rows<AclRole>('role')]
  for (const link of [...roles.values()].flatMap(({ Policies }) => Policies ?? [])) {
    if (!policies.has(link.Name)) return undefined
    link.ID = link.Name
  }
  const rules = [...rows<AclBindingRule>('binding-rule').values()]
  const logins = ['x', 'y', 'z'].map((name) => {
    const identity = identityOfAccount({ namespace: '', name, uid: '' })
    return bindingsFor(drain(matchingRules(rules, identity)), identity, 'dc1', (_, role) => roles.get(role)?.Name)
  })
  const directory = { policy: (id: string) => policies.get(id), role: (id: string) => roles.get(id) }
  return [...tokens, ...logins].flatMap((token) => {
    const { allowed } = drain(COMPILERS[defaultPolicy].token({ ...EMPTY_TOKEN, ...token }, directory, 'dc1'))
    return QUESTIONS.map(([resource, access, name]) => allowed(resource, access, name))
  })
}

test('no permission of a token or a login is outside those of both states', () => {
  const outcomes = SEEDS.map((seed) => {
    const { pick, some } = chooser(seed)
    const level = () => `"${pick(['read', 'write', 'deny'])}"`
    const label = () => `${pick(['', '_prefix'])} "${pick(['', 'a', 'ab', 'b'])}"`
    const rule = pick([
      () => `key${label()} { policy = ${pick([level(), level(), '"list"'])} }`,
      () => `service${label()} { policy = ${level()} ${pick(['', `intentions = ${level()}`])} }`,
      () => `${pick(['operator', 'mesh'])} = ${level()}`,
    ])
    const randomState = () => {
      const policies = some(['p', 'q', 'r'], 0.8)
      const selectors = ['', 'serviceaccount.name == x', 'serviceaccount.name == "y"']
      return [
        ...policies.map((Name) =>
          storedDefinition('policy', {
            Name,
            Rules: `${rule()}\n${pick(['', rule()])}`,
            Datacenters: some(['dc2'], 0.1),
          }),
        ),
        ...some(['dev', 'ops'], 0.8).map((Name) =>
          storedDefinition('role', {
            Name,
            Policies: links(some(policies)),
            ServiceIdentities: some([{ ServiceName: 'a' }], 0.2),
          }),
        ),
        storedDefinition('auth-method', { Name: 'm' }),
        ...some(['dev', 'ops']).map((BindName) =>
          storedDefinition('binding-rule', { AuthMethod: 'm', BindType: 'role', BindName, Selector: pick(selectors) }),
        ),
      ]
    }
    const [before, defaultPolicy] = [randomState(), pick(['allow', 'deny'])]
    const existing = (kind: string) => links(before.filter((item) => item.kind === kind).map(({ name }) => name))
    const tokens = [{ AccessorID: 't', Policies: some(existing('policy')), Roles: some(existing('role')) }]
    const holders = [...tokens, ...existing('role').map((link) => ({ Roles: [link] }))]
    return checkPlan(seed, before, planOf(before, randomState(), { tokens, defaultPolicy }), (state) =>
      permissions(state, holders, defaultPolicy),
    )
  })
  assert.equal(new Set(outcomes).size, 2, 'some seeds have a safe order, and some have none')
})

test('exceptions of every kind come before the entry for all services opens, and go after it closes', () => {
  const all = (Action: string, Peer = '') => intentions('*', { Name: '*', Peer, Action })
  const http = entry('service-defaults', 'db', { Protocol: 'http' })
  const mode = (MutualTLSMode: string) => entry('proxy-defaults', 'global', { MutualTLSMode })
  const mesh = entry('mesh', 'mesh', { AllowEnablingPermissiveMutualTLS: true })
  const cases: [closed: Item, open: Item, ...exceptions: Item[]][] = [
    [
      all('deny'),
      all('allow'),
      intentions('db', { Name: 'web', Permissions: [{ Action: 'allow', HTTP: { PathExact: '/' } }] }),
      http,
    ],
    [all('deny', 'far'), all('allow', 'far'), intentions('db', { Name: 'web', Peer: 'far', Action: 'deny' })],
    [mode('strict'), mode('permissive'), entry('service-defaults', 'db', { MutualTLSMode: 'strict' })],
  ]
  for (const [closed, open, ...exceptions] of cases) {
    assert.equal(namesIn(planOf([mesh, closed], [mesh, open, ...exceptions])).at(-1), open.name)
    assert.equal(namesIn(planOf([mesh, open, ...exceptions], [mesh, closed]))[0], closed.name)
  }
})

test('an export or a route is never there together with the wider intentions of the other state', () => {
  const allowed = intentions('db', { Name: 'gate', Action: 'allow' }, { Name: 'web', Peer: 'far', Action: 'allow' })
  const Services = [{ Name: 'db' }]
  const entrances = [
    entry('exported-services', 'default', { Services: [{ Name: '*', Consumers: [{ Peer: 'far' }] }] }),
    entry('ingress-gateway', 'gate', { Listeners: [{ Port: 80, Services }] }),
    entry('tcp-route', 'route', { Parents: [{ Name: 'gate' }], Services }),
    entry('http-route', 'route', { Parents: [{ Name: 'gate' }], Rules: [{ Services }] }),
  ]
  for (const entrance of entrances) {
    assert.deepEqual(namesIn(planOf([allowed], [entrance])), [allowed.name, entrance.name])
    assert.deepEqual(namesIn(planOf([entrance], [allowed])), [entrance.name, allowed.name])
  }
})

test("where no order is safe, access is denied in between, except to the command's own token", () => {
  const before = [policy('p', 'acl = "write"\nmesh = "write"'), policy('q', 'mesh = "deny"')]
  const after = [policy('p', ''), policy('q', 'acl = "write"')]
  const tokens = [{ AccessorID: 't', Policies: links(['p', 'q']) }]
  assert.match(planOf(before, after, { tokens }).transient!.effects[0]!, /^the token t lacks acl:/)
  assert.match(planOf(before, after, { tokens, caller: 't' }).transient!.effects[0]!, /^the token t has mesh:/)
})

test('a secret changes after its old reader has lost access, and before its new reader gains it', () => {
  const key = (value: string): Key => ({
    kind: 'key',
    id: 'key:secret',
    name: 'secret',
    value: Buffer.from(value),
    flags: 0n,
  })
  const reads = 'key "secret" { policy = "read" }'
  const tokens = ['old', 'new'].map((name) => ({ AccessorID: name, Policies: links([name]) }))
  const plan = planOf([policy('old', reads), policy('new', ''), key('1')], [policy('new', reads), key('2')], { tokens })
  assert.deepEqual(namesIn(plan), ['old', 'secret', 'new'])
})

test('an auth method accepts new callers only after the rule that they must not get is gone', () => {
  const method = (BoundIssuer: string) => storedDefinition('auth-method', { Name: 'm', Config: { BoundIssuer } })
  const rule = storedDefinition('binding-rule', {
    AuthMethod: 'm',
    BindType: 'policy',
    BindName: `team-\${value.team}`,
  })
  const admin = policy('team-admin', 'acl = "write"')
  assert.deepEqual(namesIn(planOf([admin, method('ours'), rule], [admin, method('')])), [rule.name, 'm'])
})
