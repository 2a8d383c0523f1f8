import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aCheck, aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { DenialTracker } from '../../../core/acl/denial-tracker.ts'
import { FAILING_MAX, healthHistoryMethods, LISTED_CHANGES_MAX } from '../../../core/methods/catalog/health-history.ts'
import type { Read } from '../../../core/methods/table.ts'
import { CHANGES_MAX } from '../../../core/store/catalog/status-changes.ts'
import { samplePeeringRows } from '../../../core/store/testing/peering-samples.ts'
import type { HealthHistoryRequest } from '../../../model/catalog/health-history.ts'
import type { RoleChange } from '../../raft/replica.ts'
import { CATCH_UP_MS, recordCommits } from './recorder.ts'

const ALL: Authorizer = { all: true, allowed: () => true }

function server() {
  const cluster = makeCluster()
  const { store } = cluster
  const state = { now: 1000, caughtUp: true, leading: true, roleChanged: () => {} }
  const role = (): RoleChange => ({ leading: state.leading, term: 1, leader: null })
  const record = recordCommits({
    store,
    host: { now: () => state.now, date: () => state.now },
    replica: {
      role,
      isCaughtUp: () => state.caughtUp,
      onRole(listener) {
        state.roleChanged = () => listener(role())
      },
    },
    redact: (text) => text,
    disposables: { defer() {} },
  })
  const method = healthHistoryMethods(record)['Internal.HealthHistory'] as Read<'Internal.HealthHistory'>
  const trace = (args: HealthHistoryRequest = {}, authorizer = ALL) =>
    store.trace((txn) => method.run(txn, args, authorizer))
  const read = (args?: HealthHistoryRequest, authorizer?: Authorizer) => trace(args, authorizer).value
  /** @param service "" for a node check */
  function set(
    at: number,
    service: string,
    Status: string,
    { Node = 'n1', Output = '', CheckID = service || 'node' } = {},
  ) {
    state.now = at
    cluster.call('Catalog.Register', {
      ...aRegistration({ Node, Address: '10.0.0.1' }),
      ...(service !== '' && { Service: aService({ ID: service, Service: service }) }),
      Check: aCheck({ CheckID, Name: CheckID, ServiceID: service, Status, Output }),
    })
  }
  return {
    cluster,
    store,
    state,
    record,
    trace,
    read,
    set,
    failing: (args?: HealthHistoryRequest) => read(args).Failing.map((each) => [each.CheckID, each.Time, each.Exact]),
    changes: () => read().Changes.map((each) => `${each.Time} ${each.CheckID} ${each.Previous}>${each.Status}`),
  }
}

test('a check keeps the time of its status change while its output changes', () => {
  const { cluster, set, read, failing, changes } = server()
  set(2000, 'web', 'passing')
  set(3000, 'web', 'warning')
  set(4000, 'web', 'critical', { Output: 'refused' })
  set(5000, 'web', 'critical', { Output: 'x'.repeat(5000) })
  assert.deepEqual(failing(), [['web', 4000, true]])
  assert.deepEqual([read().Failing[0]!.Output.length, read().Changes[0]!.Output], [512, 'refused'])
  set(6000, 'web', 'passing')
  set(7000, 'db', 'critical')
  cluster.call('Catalog.Deregister', { Node: 'n1' })
  assert.deepEqual(failing(), [])
  assert.deepEqual(changes(), [
    ...['7000 db critical>', '7000 db >critical'],
    ...['6000 web critical>passing', '4000 web warning>critical', '3000 web passing>warning'],
  ])
})

test('a replayed log gives no changes, and only a bound for the time', () => {
  const { set, state, failing, changes } = server()
  state.caughtUp = false
  set(2000, 'web', 'critical')
  state.caughtUp = true
  set(3000, 'web', 'critical', { Output: 'still' })
  assert.deepEqual([failing(), changes()], [[['web', 2000, false]], []])
})

test('a follower that has just found a leader gives only a bound', () => {
  const { set, state, failing } = server()
  Object.assign(state, { leading: false, now: 50_000 })
  state.roleChanged()
  set(51_000, 'a', 'critical')
  set(51_000 + CATCH_UP_MS, 'b', 'critical')
  assert.deepEqual(failing(), [
    ['a', 51_000, false],
    ['b', 51_000 + CATCH_UP_MS, true],
  ])
})

test('a restore discards what was known', () => {
  const { set, state, store, read, failing, changes } = server()
  set(2000, 'web', 'critical')
  const rows = store.read((txn) => [...txn.prefix('checks', '')])
  state.now = 9000
  store.restore(500, (txn) => txn.put('checks', { ...rows[0]! }))
  assert.deepEqual([failing(), changes()], [[['web', 9000, false]], []])
  assert.deepEqual([read().Index, read().RecordedSince], [500, 9000])
  set(10_000, 'web', 'critical', { Output: 'still' })
  assert.deepEqual(failing(), [['web', 9000, false]])
})

test('only failing checks wake a blocking query', () => {
  const { set, store, trace, read } = server()
  const { value, watchSet } = trace()
  let woken = 0
  store.watch(watchSet, () => woken++)
  set(2000, 'web', 'passing')
  set(3000, 'web', 'passing', { Output: 'fine' })
  assert.deepEqual([woken, read().Index], [0, value.Index])
  set(4000, 'web', 'warning')
  assert.deepEqual([woken, read().Index], [1, store.applied])
})

test('the lists are bounded, and keep the worst checks and the latest changes', () => {
  const { set, read, record } = server()
  for (let n = 0; n < CHANGES_MAX + 5; n++) set(n, `s${n}`, n === 0 ? 'warning' : 'critical')
  set(9000, '', 'critical', { Node: 'z' })
  const { Failing, FailingCount, Changes } = read()
  assert.deepEqual([Failing.length, FailingCount, Failing[0]!.Node], [FAILING_MAX, CHANGES_MAX + 6, 'z'])
  assert.ok(Failing.every(({ Status }) => Status === 'critical'))
  assert.deepEqual([Changes.length, Changes[0]!.Time, Changes[1]!.Time], [LISTED_CHANGES_MAX, 9000, CHANGES_MAX + 4])
  assert.deepEqual([record.changes().length, record.changes().at(-1)!.Time], [CHANGES_MAX, 6])
})

test('a service selects its checks and those of its nodes; a node, all on it', () => {
  const { set, failing } = server()
  set(1, 'web', 'critical')
  set(2, 'db', 'critical')
  set(3, '', 'critical')
  set(4, '', 'critical', { Node: 'n2', CheckID: 'other' })
  const ids = (args: HealthHistoryRequest) => failing(args).map(([id]) => id)
  assert.deepEqual(ids({ ServiceName: 'WEB' }), ['node', 'web'])
  assert.deepEqual(ids({ Node: 'n1' }), ['node', 'db', 'web'])
  assert.deepEqual(ids({ PeerName: 'east' }), [])
})

test("a peer's checks are listed with the local ones, and are kept apart from those of the same name", () => {
  const { cluster, set, state, read } = server()
  const Peering = { ...samplePeeringRows().peerings[0]!, Name: 'east', DeletedAt: null, State: 0 }
  cluster.apply({ type: 'PeeringWrite', body: { Peering, SecretsRequest: null } })
  set(1, '', 'critical')
  state.now = 2
  const Check = aCheck({ Node: 'n1', CheckID: 'node', Status: 'critical', PeerName: 'east' })
  cluster.apply({ type: 'Register', body: { ...aRegistration({ Node: 'n1', PeerName: 'east' }), Check } })
  const times = (args?: HealthHistoryRequest) => read(args).Failing.map(({ PeerName, Time }) => `${PeerName} ${Time}`)
  assert.deepEqual(
    [times(), times({ Node: 'n1' }), times({ PeerName: 'east' })],
    [[' 1', 'east 2'], [' 1'], ['east 2']],
  )
})

test('a token learns nothing of what it may not read', () => {
  const { set, read } = server()
  const limited: Authorizer = { all: false, allowed: (_, access, name) => access === 'read' && name !== 'secret' }
  const tracker = new DenialTracker(limited)
  assert.deepEqual([read({}, tracker).Complete, tracker.denied], [false, true], 'whether or not anything is hidden')
  set(1, 'secret', 'critical', { CheckID: 'moved' })
  set(2, 'web', 'critical', { Node: 'secret' })
  set(3, '', 'warning')
  assert.deepEqual(read({ ServiceName: 'secret' }, limited).Failing, [], 'nor where a hidden service runs')
  set(4, 'web', 'warning', { CheckID: 'moved' })
  const { Failing, FailingCount, Changes } = read({}, limited)
  assert.deepEqual([Failing.map(({ CheckID }) => CheckID), FailingCount], [['node', 'moved'], 2])
  assert.deepEqual(
    Changes.map(({ Time, Previous }) => [Time, Previous]),
    [
      [4, ''],
      [3, ''],
    ],
  )
})

test('a failure of the first run is a change with its output, and keeps the time of the status', () => {
  const { cluster, state, read, failing, changes } = server()
  const Service = aService({ ID: 'web', Service: 'web' })
  for (const [at, Output] of [
    [2000, ''],
    [3000, 'refused'],
    [4000, 'timeout'],
  ] as const) {
    state.now = at
    const Check = aCheck({ CheckID: 'web', ServiceID: 'web', Type: 'http', Status: 'critical', Output })
    cluster.call('Catalog.Register', { ...aRegistration({ Node: 'n1', Address: '10.0.0.1' }), Service, Check })
  }
  assert.deepEqual(changes(), ['3000 web critical>critical', '2000 web >critical'])
  assert.equal(read().Changes[0]!.Output, 'refused')
  assert.deepEqual(failing(), [['web', 2000, true]])
})
