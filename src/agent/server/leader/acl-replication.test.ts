/** Tests ACL replication in a secondary datacenter: the replication token, the writes and the status. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { Registry } from '../../../base/metrics/metrics.ts'
import { HIDDEN } from '../../../core/methods/acl/token.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import { setSystemMetadata, systemMetadata } from '../../../core/store/system-metadata.ts'
import type { AclPolicy, AclRole, AclToken } from '../../../model/acl/acl.ts'
import { FIRST_TOKEN_COPY } from '../../../model/cluster/system-metadata.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import { timeOf } from '../../../model/time.ts'
import { isAllowed } from '../../raft/growth.ts'
import { aclReplicationDuty } from './acl-replication.ts'

const policy = (ID: string, text: string): AclPolicy => ({
  ID,
  Name: ID,
  Description: text,
  Rules: '',
  Syntax: 0,
  Datacenters: null,
  Hash: Buffer.from(text),
  CreateIndex: 1,
  ModifyIndex: 1,
})
const token = (AccessorID: string, SecretID = `secret-of-${AccessorID}`): AclToken => ({
  AccessorID,
  SecretID,
  Description: '',
  Policies: null,
  Roles: null,
  ServiceIdentities: null,
  NodeIdentities: null,
  Type: '',
  Rules: '',
  Local: false,
  AuthMethod: '',
  ExpirationTime: null,
  ExpirationTTL: 0,
  CreateTime: timeOf(0),
  Hash: Buffer.from(AccessorID),
  CreateIndex: 1,
  ModifyIndex: 1,
})

/** A fake primary whose blocking list queries the test resolves. */
function setup({ memory = { isFull: false } } = {}) {
  const store = makeStore(memoryRows())
  const primary = {
    policies: [policy('a', '1'), policy('b', '1')],
    tokens: [token('t')],
    roles: [] as AclRole[],
    secrets: true,
    /** The methods that return an error. */
    failing: new Set<string>(),
  }
  const lists = new Map<string, (reply: object) => void>()
  const asked: string[] = []
  const warnings: string[] = []
  const secret = { replication: '' }
  let changed = (_kind: 'replication') => {}
  let index = 0
  let now = 0
  let published = 0
  const listing = () => ({ Index: published, Policies: primary.policies, Roles: primary.roles, Tokens: primary.tokens })
  const timers = new Set<{ at: number; run(): void }>()
  const handlers: Record<string, (args: never) => object> = {
    'ACL.PolicyBatchRead': ({ PolicyIDs }: { PolicyIDs: string[] }) => ({
      Policies: primary.policies.filter(({ ID }) => PolicyIDs.includes(ID)),
    }),
    'ACL.RoleBatchRead': () => ({ Roles: primary.roles }),
    'ACL.TokenBatchRead': () => ({
      Tokens: primary.tokens.map((each) => (primary.secrets ? each : { ...each, SecretID: HIDDEN })),
    }),
  }
  const duty = aclReplicationDuty({
    copies: { beforeReplication: async () => {} },
    config: {
      acl: { enabled: true, tokenReplication: true } as never,
      datacenter: 'second',
      primaryDatacenter: 'first',
    },
    host: {
      now: () => now,
      date: () => 5_000,
      wake(at, run) {
        const timer = { at, run }
        timers.add(timer)
        return () => void timers.delete(timer)
      },
      metrics: new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0),
    },
    store,
    caller: {
      call(method: string, args: never) {
        asked.push(`${method} ${(args as { Token: string }).Token}`)
        if (primary.failing.has(method)) return Promise.reject(new Error('refused'))
        const handler = handlers[method]
        if (handler !== undefined) return Promise.resolve(handler(args))
        const { MinQueryIndex, MaxQueryTime = 0 } = args as QueryOptions
        if (MaxQueryTime === 0) return Promise.resolve(listing())
        return new Promise((done) => {
          lists.set(method, done)
          if (published > 0)
            timers.add({ at: now + (MinQueryIndex ? MaxQueryTime / 1e6 : 0), run: () => done(listing()) })
        })
      },
    } as never,
    replica: {
      async propose(command: Command) {
        if (memory.isFull && !store.read((txn) => isAllowed(txn, command, 'full'))) throw new ConsulError('memory-full')
        return store.apply(++index, command)
      },
    },
    tokens: {
      get: () => secret.replication,
      onChange: (run: typeof changed) => {
        changed = run
      },
    } as never,
    log: { ...silentLog, warn: (_, fields) => void warnings.push(String(fields?.error)) },
  })
  return {
    duty,
    warnings,
    store,
    primary,
    calls: () => asked.splice(0).sort(),
    setToken(value: string) {
      secret.replication = value
      changed('replication')
    },
    async publish(Index: number) {
      published = Index
      for (const reply of lists.values()) reply(listing())
      for (let tick = 0; tick < 5; tick++) await new Promise<void>((done) => setImmediate(done))
    },
    async advance(ms: number) {
      now += ms
      for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.run()
      await new Promise(setImmediate)
    },
    policies: () =>
      store.read((txn) => [...txn.prefix('acl-policies', '')]).map((row) => `${row.ID}${row.Description}`),
    names: (table: 'acl-policies' | 'acl-roles') =>
      store.read((txn) => [...txn.prefix(table, '')]).map(({ ID, Name }) => `${ID}=${Name}`),
    tokens: () => store.read((txn) => [...txn.prefix('acl-tokens', '')]).map(({ SecretID }) => SecretID),
  }
}

const link = (...ids: string[]) => ids.map((ID) => ({ ID, Name: ID }))
const linked = (...ids: string[]) => ({ Policies: link(...ids), Hash: Buffer.from(ids.join()) })
const role = (id: string, ...policies: string[]) => ({
  ...policy(id, '1'),
  ServiceIdentities: null,
  NodeIdentities: null,
  ...linked(...policies),
})
const holder = (roles: string[], ...policies: string[]) => ({
  ...token('t'),
  Roles: link(...roles),
  Policies: link(...policies),
  Hash: Buffer.from([...roles, ...policies].join()),
})

const LISTS = ['ACL.PolicyList', 'ACL.RoleList', 'ACL.TokenList']

suite('ACL replication', () => {
  test('updates a policy although the memory is too full for a new one', async () => {
    const memory = { isFull: false }
    const { duty, primary, policies, warnings, publish, setToken } = setup({ memory })
    duty.start()
    setToken('x')
    await publish(5)
    memory.isFull = true
    primary.policies = [policy('a', '2'), policy('b', '1'), policy('c', '1')]
    await publish(6)
    assert.deepEqual(policies(), ['a2', 'b1'])
    assert.match(warnings.join(), /memory limit/)
  })

  test('starts once there is a token, and restarts when it changes', () => {
    const { duty, calls, setToken } = setup()
    duty.start()
    assert.deepEqual(calls(), [])
    const { Enabled, Running, ReplicationType, SourceDatacenter } = duty.status()
    assert.deepEqual([Enabled, Running, ReplicationType, SourceDatacenter], [true, true, 'tokens', 'first'])
    for (const value of ['x', 'y']) {
      setToken(value)
      assert.deepEqual(
        calls(),
        LISTS.map((method) => `${method} ${value}`),
      )
    }
    duty.stop()
    setToken('z')
    assert.deepEqual(calls(), [])
    assert.equal(duty.status().Running, false)
  })

  test('stores a role or token only after what it links to, and does not hold up the others for long', async () => {
    const { duty, primary, setToken, publish, advance, names, tokens } = setup()
    primary.roles = [{ ...policy('r', '1'), Policies: link('late'), ServiceIdentities: null, NodeIdentities: null }]
    primary.tokens = [
      { ...token('t'), Roles: link('r') },
      { ...token('u'), Policies: link('never') },
    ]
    duty.start()
    setToken('x')
    await publish(7)
    await advance(500)
    assert.deepEqual([names('acl-roles'), tokens()], [[], []])
    primary.policies.push(policy('late', '1'))
    await publish(8)
    await advance(100)
    assert.deepEqual(names('acl-roles'), ['r=r'])
    await advance(1_400)
    assert.deepEqual(tokens(), ['secret-of-t'])
    assert.match(duty.status().LastErrorMessage, /1 of the tokens wait for policies/)
  })

  test('the first copy ends only once no token waits', async () => {
    const { duty, store, primary, setToken, publish, advance, tokens } = setup()
    store.restore(0, (txn) => setSystemMetadata(txn, 0, FIRST_TOKEN_COPY, 'true'))
    const progress = () => [tokens().length, store.read((txn) => systemMetadata(txn, FIRST_TOKEN_COPY))]
    primary.tokens.push({ ...token('u'), Policies: link('late') })
    duty.start()
    setToken('x')
    await publish(7)
    await advance(500)
    assert.deepEqual(progress(), [1, 'true'])
    primary.policies.push(policy('late', '1'))
    await publish(8)
    await advance(1_500)
    assert.deepEqual(progress(), [2, undefined])
  })

  test('a waiting token delays no deletion, and is stored once the primary has dropped its link', async () => {
    const { duty, primary, setToken, publish, advance, tokens } = setup()
    primary.tokens.push({ ...token('u'), Policies: link('never') })
    duty.start()
    setToken('x')
    await publish(7)
    for (let round = 0; round < 9; round++) await advance(10_000)
    primary.tokens.shift()
    await publish(8)
    assert.deepEqual([tokens(), duty.status().ReplicatedTokenIndex], [[], 0])
    // In Consul, deleting a policy changes neither the hash nor the index of its tokens.
    primary.tokens = [token('u')]
    await advance(10_000)
    assert.deepEqual([tokens(), duty.status().ReplicatedTokenIndex], [['secret-of-u'], 8])
  })

  test("what a token's waiting update takes away ends after 2 s", async () => {
    const { duty, primary, setToken, publish, advance, tokens } = setup()
    primary.tokens = ['widened', 'narrowed', 'recreated'].map((id) => ({ ...token(id), ...linked('a') }))
    duty.start()
    setToken('x')
    await publish(7)
    await advance(100)
    primary.tokens = [
      { ...token('widened'), ...linked('a', 'never') },
      { ...token('narrowed'), ...linked('never') },
      { ...token('recreated', 'new'), ...linked('a', 'never') },
    ]
    await publish(8)
    assert.equal(tokens().length, 3)
    await advance(2_000)
    assert.deepEqual(tokens(), ['secret-of-widened'])
  })

  const template = (Name: string, Datacenters: string[] | null = null) => ({
    TemplatedPolicies: [{ TemplateID: '', TemplateName: 'builtin/service', TemplateVariables: { Name }, Datacenters }],
  })
  const SERVICE = { ServiceIdentities: [{ ServiceName: 'web', Datacenters: ['dc1'] }] }
  const NODE = { NodeIdentities: [{ NodeName: 'web', Datacenter: 'dc1' }] }
  const UPDATES = {
    'loses a templated policy': [template('web'), {}, []],
    "changes a template's variable": [template('web'), template('api'), []],
    "narrows a template's datacenters": [template('web'), template('web', ['dc1']), []],
    'loses a service identity': [SERVICE, NODE, []],
    'loses a node identity': [NODE, SERVICE, []],
    'keeps its templated policy': [template('web'), template('web', []), ['secret-of-t']],
  } as const
  for (const [name, [before, after, left]] of Object.entries(UPDATES)) {
    test(`a waiting token that ${name} is ${left.length > 0 ? 'kept' : 'revoked'}`, async () => {
      const { duty, primary, setToken, publish, advance, tokens } = setup()
      primary.tokens = [{ ...token('t'), ...before }]
      duty.start()
      setToken('x')
      await publish(7)
      assert.deepEqual(tokens(), ['secret-of-t'])
      primary.tokens = [{ ...token('t'), ...after, ...linked('never') }]
      await publish(8)
      await advance(2_000)
      assert.deepEqual(tokens(), left)
    })
  }

  test('a change of identities is replicated although the hash is the same', async () => {
    const { duty, store, primary, setToken, publish, advance } = setup()
    duty.start()
    setToken('x')
    for (const [at, identity] of [SERVICE, NODE].entries()) {
      primary.tokens = [{ ...token('t'), ...identity }]
      primary.roles = [{ ...role('r', 'a'), ...identity }]
      await publish(7 + at)
      await advance(1_000)
    }
    const rows = store.read((txn) => [...txn.prefix('acl-tokens', ''), ...txn.prefix('acl-roles', '')])
    assert.deepEqual(
      rows.map(({ NodeIdentities }) => NodeIdentities),
      [NODE.NodeIdentities, NODE.NodeIdentities],
    )
  })

  test('a role keeps its old policies until the new ones are stored, and ends the backoff of their watch', async () => {
    const { duty, store, primary, setToken, publish, advance } = setup()
    const storedLinks = () => store.read((txn) => txn.get('acl-roles', 'r'))?.Policies
    primary.roles = [role('r', 'a', 'b')]
    duty.start()
    setToken('x')
    await publish(7)
    await advance(100)
    // Without `b` and `c`, the role would grant what `a` allows and both of them deny.
    primary.policies.push(policy('c', '1'))
    primary.roles = [role('r', 'a', 'c')]
    primary.failing.add('ACL.PolicyBatchRead')
    await publish(8)
    for (let second = 0; second < 300; second++) {
      await advance(1_000)
      assert.deepEqual(storedLinks(), link('a', 'b'))
    }
    primary.failing.clear()
    for (let second = 0; second < 22; second++) await advance(1_000)
    assert.deepEqual(storedLinks(), link('a', 'c'))
  })

  // In each, the denial of `b` moves to another row before `b`, or its role, is deleted.
  const MOVES = {
    'a role that has replaced it': {
      before: { roles: [role('r', 'b')], tokens: [holder(['r'])] },
      after: { roles: [role('r', 'c')], policies: [policy('a', '1'), policy('c', '1')] },
      late: 'ACL.RoleBatchRead',
    },
    'a token that has replaced it': {
      before: { tokens: [holder([], 'b')] },
      after: { tokens: [holder([], 'c')], policies: [policy('a', '1'), policy('c', '1')] },
      late: 'ACL.TokenBatchRead',
    },
    'a role that never linked to it': {
      before: { roles: [role('r')], tokens: [holder(['r'], 'b')] },
      after: { roles: [role('r', 'c')], policies: [policy('a', '1'), policy('c', '1')] },
      late: 'ACL.RoleBatchRead',
    },
    'a token that has replaced its role': {
      before: { roles: [role('b', 'a')], tokens: [holder(['b'])] },
      after: { roles: [role('r', 'a')], tokens: [holder(['r'])] },
      late: 'ACL.TokenBatchRead',
    },
  }
  for (const [what, { before, after, late }] of Object.entries(MOVES)) {
    for (const recovers of [true, false]) {
      test(`a deletion waits for ${what}${recovers ? '' : ', for at most 30 s'}`, async () => {
        const { duty, primary, setToken, publish, advance, names, warnings } = setup()
        const hasRow = () => names('policies' in after ? 'acl-policies' : 'acl-roles').includes('b=b')
        const wait = async (seconds: number) => {
          for (let step = 0; step < 10 * seconds; step++) await advance(100)
        }
        Object.assign(primary, before)
        duty.start()
        setToken('x')
        await publish(7)
        await wait(1)
        Object.assign(primary, after).failing.add(late)
        await publish(8)
        await wait(recovers ? 3 : 29)
        assert.equal(hasRow(), true)
        if (recovers) primary.failing.clear()
        await wait(recovers ? 12 : 2)
        assert.equal(hasRow(), false)
        if (!recovers) assert.match(warnings.join('\n'), /deleted 1 of the \w+ without the earlier changes/)
        else assert.doesNotMatch(warnings.join('\n'), /deleted/)
      })
    }
  }

  // In each, the later update would lift a denial that only the earlier one, whose kind is slow, gives back.
  const at = <Row>(ModifyIndex: number, row: Row) => ({ ...row, ModifyIndex })
  const REORDERINGS = {
    'a policy waits for a token': {
      after: { tokens: [at(8, holder(['r'], 'a', 'b'))], policies: [at(9, policy('a', '2')), policy('b', '1')] },
      late: 'ACL.TokenBatchRead',
      table: 'acl-policies',
    },
    'a token waits for a policy': {
      after: { policies: [policy('a', '1'), at(8, policy('b', '2'))], tokens: [at(9, holder(['r']))] },
      late: 'ACL.PolicyBatchRead',
      table: 'acl-tokens',
    },
    'a role waits for a token': {
      after: { tokens: [at(8, holder(['r'], 'a', 'b'))], roles: [at(9, role('r'))] },
      late: 'ACL.TokenList',
      table: 'acl-roles',
    },
    'a policy waits for a role': {
      after: { roles: [at(8, role('r', 'a', 'b'))], policies: [at(9, policy('a', '2')), policy('b', '1')] },
      late: 'ACL.RoleBatchRead',
      table: 'acl-policies',
    },
  } as const
  for (const [what, { after, late, table }] of Object.entries(REORDERINGS)) {
    test(`the update of ${what} that was updated before it, for at most 2 s`, async () => {
      const { duty, store, primary, setToken, publish, advance } = setup()
      const hashes = () => store.read((txn) => [...txn.prefix(table, '')].map(({ Hash }) => String(Hash))).join()
      Object.assign(primary, { roles: [role('r', 'b')], tokens: [holder(['r'], 'a')] })
      duty.start()
      setToken('x')
      await publish(7)
      for (let step = 0; step < 10; step++) await advance(100)
      const before = hashes()
      Object.assign(primary, after).failing.add(late)
      // A failing list ends no blocking query that has begun.
      primary.failing.add(late.replace('List', 'BatchRead'))
      await publish(9)
      for (let step = 0; step < 19; step++) await advance(100)
      assert.equal(hashes(), before)
      for (let step = 0; step < 3; step++) await advance(100)
      assert.notEqual(hashes(), before)
    })
  }

  test('updates that alternate between kinds are stored in their order, long before they are overdue', async () => {
    const { duty, store, primary, setToken, publish, advance } = setup()
    Object.assign(primary, { roles: [role('r', 'b')], tokens: [holder(['r'], 'a')] })
    duty.start()
    setToken('x')
    await publish(7)
    for (let step = 0; step < 10; step++) await advance(100)
    primary.tokens = [at(8, holder(['r'], 'a', 'b'))]
    primary.policies = [at(11, policy('a', '2')), at(9, policy('b', '2'))]
    primary.roles = [at(10, role('r', 'a'))]
    await publish(11)
    for (let step = 0; step < 20; step++) await advance(20)
    const stored = store.read((txn) => [
      ...Array.from(txn.prefix('acl-policies', ''), (row) => [row.ModifyIndex, row.ID] as const),
      ...Array.from(txn.prefix('acl-roles', ''), (row) => [row.ModifyIndex, row.ID] as const),
      ...Array.from(txn.prefix('acl-tokens', ''), (row) => [row.ModifyIndex, row.AccessorID] as const),
    ])
    const order = stored.sort(([one], [other]) => one - other).map(([, id]) => id)
    assert.deepEqual([order, duty.status().ReplicatedIndex], [['t', 'b', 'r', 'a'], 11])
  })

  test('a deletion also waits after a restore has lowered the indexes of the primary', async () => {
    const { duty, primary, setToken, publish, advance, names } = setup()
    const wait = async (seconds: number) => {
      for (let step = 0; step < 10 * seconds; step++) await advance(100)
    }
    primary.roles = [role('r', 'b')]
    duty.start()
    setToken('x')
    await publish(90)
    await wait(1)
    Object.assign(primary, { roles: [role('r', 'a')], policies: [policy('a', '1')] }).failing.add('ACL.RoleBatchRead')
    await publish(50)
    await wait(3)
    assert.deepEqual(names('acl-policies'), ['a=a', 'b=b'])
    primary.failing.clear()
    await wait(12)
    assert.deepEqual(names('acl-policies'), ['a=a'])
  })

  test('replicates creations, updates and deletions', async () => {
    const { duty, primary, setToken, publish, policies, tokens } = setup()
    duty.start()
    setToken('x')
    await publish(7)
    assert.deepEqual([policies(), tokens()], [['a1', 'b1'], ['secret-of-t']])
    assert.deepEqual([duty.status().ReplicatedIndex, duty.status().ReplicatedTokenIndex], [7, 7])
    assert.deepEqual(duty.status().LastSuccess, timeOf(5_000))
    primary.policies = [policy('b', '2'), policy('c', '1')]
    primary.tokens = []
    await publish(9)
    assert.deepEqual([policies(), tokens()], [['b2', 'c1'], []])
    duty.stop()
  })

  test('replicates names that were swapped or reused, also across batches', async () => {
    const { duty, primary, setToken, publish, names } = setup()
    duty.start()
    setToken('x')
    const ids = Array.from({ length: 300 }, (_, n) => `id-${100 + n}`)
    const rounds = [ids, ids.toReversed(), [...ids.slice(1), 'new']]
    for (const [round, wanted] of rounds.entries()) {
      primary.policies = ids.map((ID, at) => ({ ...policy(ID, wanted[at]!), Name: wanted[at]! }))
      primary.roles = primary.policies.map((row) => ({
        ...row,
        Policies: null,
        ServiceIdentities: null,
        NodeIdentities: null,
      }))
      await publish(7 + round)
      const expected = ids.map((ID, at) => `${ID}=${wanted[at]}`)
      assert.deepEqual([names('acl-policies'), names('acl-roles')], [expected, expected])
    }
    duty.stop()
  })

  test('replaces a token that was created again with its accessor and another secret', async () => {
    const { duty, primary, setToken, publish, tokens } = setup()
    duty.start()
    setToken('x')
    await publish(7)
    primary.tokens = [{ ...token('t', 'rotated'), CreateTime: timeOf(1_000) }]
    await publish(9)
    assert.deepEqual(tokens(), ['rotated'])
    duty.stop()
  })

  test('skips tokens whose secrets are redacted, and reports that in the status', async () => {
    const { duty, primary, setToken, publish, policies, tokens } = setup()
    primary.secrets = false
    duty.start()
    setToken('x')
    await publish(7)
    assert.deepEqual([policies(), tokens()], [['a1', 'b1'], []])
    const { LastErrorMessage, ReplicatedTokenIndex } = duty.status()
    assert.match(LastErrorMessage, /^failed to retrieve ACL token updates: .*does not grant acl:write/)
    assert.equal(ReplicatedTokenIndex, 0)
    duty.stop()
  })
})
