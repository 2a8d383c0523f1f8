/**
 * The pings of nodes with `external-probe` (support/agentless-model.ts). agentless.test.ts runs them under all faults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { distanceSeconds, originCoordinate } from '../../src/core/gossip/coordinate.ts'
import { kvKey, nodeKey, nodePrefix } from '../../src/core/store/engine/tables.ts'
import { NODE_PROBE_DEFAULTS } from '../../src/model/catalog/agentless.ts'
import { msOf, timeOf } from '../../src/model/time.ts'
import { marshalTime, unmarshalTime } from '../../src/model/time-binary.ts'
import { AgentlessModel, EPOCH, type Instance, RTT_MS } from '../support/agentless-model.ts'
import { aCheck, aRegistration, aService } from '../support/cluster.ts'

const HOUR_MS = 3_600_000

/** Unless `NodeProbes` is given, the model pings every 3 s, and deregisters after 20 s. */
function start(settings: object = {}, monitor: object = {}) {
  const model = new AgentlessModel(1, monitor)
  const checkers = ['s1', 's2', 's3'].map((name) => model.addChecker(name, { settings }))
  const add = (name: string, options: Partial<Instance> = {}) => model.add(name, 'ping', options)
  const keyOf = ({ name }: Instance) => `consul-esm/probes/${name}`
  const register = (body: Parameters<typeof aRegistration>[0]) =>
    model.propose({ type: 'Register', body: aRegistration({ SkipNodeUpdate: true, ...body }) })
  return {
    model,
    checkers,
    add,
    register,
    addMany: (count: number) => Array.from({ length: count }, (_, at) => add(`node-${at}`)),
    statusOf: (node: Instance) => model.check(node)?.Status,
    exists: ({ name }: Instance) => model.store.read((txn) => txn.get('nodes', nodeKey(name))) !== undefined,
    setStatus: ({ name }: Instance, Status: string) =>
      register({ Node: name, Check: aCheck({ Node: name, CheckID: 'externalNodeHealth', Status }) }),
    failedAt(node: Instance) {
      const value = model.store.read((txn) => txn.get('kvs', kvKey(keyOf(node))))?.Value
      return value ? msOf(unmarshalTime(value)!) - EPOCH : undefined
    },
    setKey(node: Instance, Value: Uint8Array) {
      const DirEnt = { Key: keyOf(node), Value, Flags: 0n, Session: '', LockIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
      model.propose({ type: 'KVS', body: { Datacenter: 'dc1', Op: 'set', DirEnt } })
    },
  }
}

/** A new leader then watches a failed node for only 3 s, instead of the whole timeout. */
const SHORT_GRACE = { pauseMaxMs: 3_000 }
const DEAD = { isUp: false, mayFail: true, isGone: true }

test("a node gets consul-esm's check, without thresholds, and only a change is written", () => {
  const { model, add, failedAt } = start({ NodeProbes: NODE_PROBE_DEFAULTS, CriticalThreshold: 5, PassingThreshold: 5 })
  const node = add('a')
  const unmarked = add('b', { meta: { 'external-node': 'true', 'external-probe': 'false' } })
  const summary = () => [model.check(node)?.Name, model.check(node)?.Status, model.check(node)?.Output]
  model.run(400_000)
  assert.deepEqual(summary(), ['External Node Status', 'passing', 'Node alive or reachable'])
  assert.ok(node.probes.length >= 39 && node.probes.length <= 41, `${node.probes.length} pings`)
  assert.deepEqual([model.writes, unmarked.probes], [1, []])
  model.stop(node, false)
  model.until(() => failedAt(node) !== undefined, 11_000)
  assert.deepEqual(summary(), ['External Node Status', 'critical', 'Node not live or unreachable'])
  assert.ok(Math.abs(failedAt(node)! - model.now) < 100)
  model.run(30_000)
  assert.equal(Date.parse(model.monitorOf(node)!.DeregisterAt), EPOCH + failedAt(node)! + 72 * HOUR_MS)
  node.isUp = true
  model.until(() => model.check(node)?.Status === 'passing', 11_000)
  assert.deepEqual([model.writes, failedAt(node)], [3, undefined])
})

test('the start of a failure survives elections, and the node goes with its key', () => {
  const { model, add, exists, failedAt } = start({}, SHORT_GRACE)
  const node = add('a', DEAD)
  model.until(() => failedAt(node) !== undefined)
  const since = model.now
  for (let round = 0; round < 3; round++) {
    model.run(6_000)
    model.elect()
  }
  model.until(() => !exists(node), 7_000)
  assert.ok(model.now - since >= 19_900)
  assert.equal(failedAt(node), undefined)
})

test("consul-esm's key counts once it has stopped, unless it is about a former node or a past failure, or is no time", () => {
  const { model, add, register, exists, setStatus, setKey, failedAt } = start({}, SHORT_GRACE)
  const esm = (Status: string) => {
    const Check = aCheck({ Node: 'esm', CheckID: 'ttl', ServiceID: 'esm', Status })
    register({ Node: 'esm', Service: aService({ ID: 'esm', Service: 'consul-esm' }), Check })
  }
  esm('passing')
  const old = marshalTime(timeOf(EPOCH - HOUR_MS))
  setKey({ name: 'former' } as Instance, old)
  const [left, ...others] = ['left', 'former', 'past', 'garbage'].map((name) => add(name, DEAD))
  for (const node of [left!, ...others]) {
    setStatus(node, node.name === 'past' ? 'passing' : 'critical')
    if (node.name !== 'former') setKey(node, node.name === 'garbage' ? Uint8Array.of(1, 2) : old)
  }
  model.run(10_000)
  assert.deepEqual([left!.probes, model.writes], [[], 0])
  esm('critical')
  model.run(10_000)
  assert.equal(exists(left!), false)
  for (const node of others) assert.ok(exists(node) && failedAt(node)! >= 10_000, node.name)
})

test('the key goes when its node is deregistered, or no longer asks for pings', () => {
  const { model, add, failedAt } = start()
  const [removed, unmarked] = [add('a', DEAD), add('b', DEAD)]
  model.run(10_000)
  assert.ok(failedAt(removed) && failedAt(unmarked))
  model.propose({ type: 'Deregister', body: { Datacenter: 'dc1', Node: 'a' } })
  model.register({ ...unmarked, meta: { 'external-node': 'true', 'external-probe': '' } })
  model.run(30_000)
  assert.deepEqual([failedAt(removed), failedAt(unmarked), model.status().Probes.Total], [undefined, undefined, 0])
})

test('the check goes when its node no longer asks for pings, unless someone else has written it', () => {
  const { model, add, register, statusOf, exists } = start()
  const nodes = [add('dead', DEAD), add('alive', { isGone: true }), add('taken', DEAD)]
  model.run(10_000)
  assert.deepEqual(nodes.map(statusOf), ['critical', 'passing', 'critical'])
  const unmarked = { NodeMeta: { 'external-node': 'true' }, SkipNodeUpdate: false }
  const Check = aCheck({ Node: 'taken', CheckID: 'externalNodeHealth', Status: 'warning' })
  for (const { name } of nodes) register({ ...unmarked, Node: name, Address: name, ...(name === 'taken' && { Check }) })
  model.run(5_000)
  assert.deepEqual(nodes.map(statusOf), [undefined, undefined, 'warning'])
  assert.ok(nodes.every(exists))
  const wiped = add('wiped', DEAD)
  model.run(10_000)
  register({ NodeMeta: null, SkipNodeUpdate: false, Node: wiped.name, Address: wiped.name })
  model.run(5_000)
  assert.equal(statusOf(wiped), 'critical')
})

test('a new address is pinged at once, a deleted check returns, and a node with an agent is left alone', () => {
  const { model, add, register, statusOf } = start()
  const [node, agent] = [add('a'), add('agent', DEAD)]
  register({ Node: 'agent', Check: aCheck({ Node: 'agent', CheckID: 'serfHealth', Status: 'passing' }) })
  const moved = add('elsewhere', { meta: {} })
  model.run(6_000)
  model.propose({ type: 'Deregister', body: { Datacenter: 'dc1', Node: 'a', CheckID: 'externalNodeHealth' } })
  model.until(() => statusOf(node) === undefined, 100)
  model.until(() => statusOf(node) === 'passing', 3_500)
  const NodeMeta = { 'external-node': 'true', 'external-probe': 'true' }
  register({ Node: 'a', Address: 'elsewhere', NodeMeta, SkipNodeUpdate: false })
  model.until(() => moved.probes.length > 0, 500)
  assert.deepEqual(agent.probes, [])
})

test('a checker that cannot ping changes nothing: another takes over, or the operator is told', () => {
  const { model, checkers, add, addMany, exists, statusOf } = start({}, SHORT_GRACE)
  for (const each of checkers.slice(1)) each.canPing = false
  const nodes = addMany(6)
  const dead = add('dead', { ...DEAD, isGone: false })
  model.run(12_000)
  const statuses = () => [...nodes, dead].map(statusOf).join()
  assert.equal(statuses(), `${'passing,'.repeat(6)}critical`)
  checkers[0]!.state = 'crashed'
  // One that can ping, but not in this network, does not get the last word.
  Object.assign(checkers[1]!, { canPing: true, refuses: () => true })
  const { writes } = model
  const added = add('added')
  model.run(30_000)
  model.elect()
  model.run(30_000)
  assert.deepEqual([model.writes, exists(dead)], [writes, true])
  for (const node of [dead, added])
    assert.equal(model.monitorOf(node)?.Problem, 'no checker can ping it: no permission')
  assert.ok(model.logs.some((message) => message.startsWith('no checker can ping')))
  dead.isGone = true
  checkers[2]!.canPing = true
  model.until(() => statusOf(added) === 'passing' && !exists(dead), 7_000)
  assert.equal(model.monitorOf(added)?.Problem, '')
})

test('a checker that has gained the permission confirms failures again', () => {
  const { model, checkers, add } = start({ NodeProbes: NODE_PROBE_DEFAULTS })
  for (const each of checkers.slice(1)) each.canPing = false
  const node = add('a', { ...DEAD, isGone: false })
  model.run(30_000)
  checkers[1]!.canPing = true
  model.until(() => node.probes.some(({ by }) => by === 's2'), 21_000)
})

test('a repaired checker overrules one that is cut off, which is logged', () => {
  const { model, checkers, addMany, statusOf } = start()
  for (const each of checkers.slice(1)) each.canPing = false
  const nodes = addMany(8)
  model.run(12_000)
  const problems = () => model.status().Checkers.map(({ PingProblem }) => PingProblem)
  assert.deepEqual(problems(), ['', 'no permission', 'no permission'])
  checkers[1]!.canPing = true
  model.run(1_000)
  assert.deepEqual(problems(), ['', '', 'no permission'])
  const isLogged = () => model.logs.some((message) => message.startsWith('a checker failed to reach a target'))
  assert.ok(!isLogged())
  checkers[0]!.isIsolated = true
  model.run(40_000)
  assert.deepEqual([nodes.map(statusOf), isLogged()], [Array(8).fill('passing'), true])
})

test('an old failure in a restored snapshot does not remove a node at its first failed ping', () => {
  const { model, add, exists, failedAt, statusOf } = start()
  const node = add('a', { ...DEAD, isGone: false })
  model.until(() => failedAt(node) !== undefined)
  const snapshot = model.save()
  node.isUp = true
  model.run(60_000)
  node.isUp = false
  model.restore(snapshot)
  model.run(12_000)
  node.isUp = true
  model.until(() => statusOf(node) === 'passing', 7_000)
  assert.ok(exists(node))
})

test('without a checker, a node that asks for pings is reported', () => {
  const model = new AgentlessModel(1)
  const node = model.add('a', 'ping')
  model.run(100)
  assert.match(model.monitorOf(node)!.Problem, /no checker is running/)
})

test('a node outside the allowed networks is critical, but stays', () => {
  const { model, checkers, add, exists, failedAt } = start()
  for (const each of checkers) each.refuses = () => true
  const node = add('a', { mayFail: true })
  model.run(40_000)
  assert.deepEqual([model.check(node)?.Output, exists(node), failedAt(node)], ['not allowed', true, undefined])
})

test('a mass failure pauses the removal of nodes, also across an election', () => {
  const { model, addMany, exists } = start()
  const nodes = addMany(10)
  model.run(6_000)
  for (const node of nodes) model.stop(node)
  model.run(30_000)
  model.elect()
  model.run(50_000)
  assert.ok(model.status().Probes.DeregistrationPaused && nodes.every(exists))
  model.until(() => !nodes.some(exists), 20_000)
})

test('many nodes delay no check of a service', () => {
  const model = new AgentlessModel(1)
  model.addChecker('only', { perSecond: 20 })
  for (let at = 0; at < 400; at++) model.add(`node-${at}`, 'ping')
  model.run(2_000)
  const victim = model.add('victim', 'probe', { periodMs: 2_000 })
  model.run(10_000)
  assert.ok(victim.probes.length >= 5, `${victim.probes.length} probes`)
})

test('coordinates approach the round-trip time, at a bounded rate, unless that is disabled', () => {
  const run = (count: number, ms: number, UpdatesCoordinates = true) => {
    const NodeProbes = { ...NODE_PROBE_DEFAULTS, IntervalMs: 1_000, UpdatesCoordinates }
    const { model, checkers, addMany, register } = start({ NodeProbes })
    const Coord = { ...originCoordinate(), Error: 0.1 }
    for (const { name } of checkers) register({ Node: name })
    model.propose({
      type: 'CoordinateBatchUpdate',
      body: checkers.map(({ name }) => ({ Node: name, Segment: '', Coord })),
    })
    const nodes = addMany(count)
    model.run(ms)
    const { coordinateUpdates: updates } = model
    const stored = nodes.flatMap(({ name }) =>
      model.store.read((txn) => [...txn.prefix('coordinates', nodePrefix(name))]),
    )
    return { model, nodes, updates, distances: stored.map((each) => distanceSeconds(each.Coord!, Coord)) }
  }
  const [distance] = run(1, 30_000).distances
  assert.ok(Math.abs(distance! * 1_000 - RTT_MS) < 5, `${distance} s`)
  const { model, nodes, updates, distances } = run(200, 10_000)
  assert.ok(updates <= 32 * 12 && distances.length === 200, `${updates} updates of ${distances.length} nodes`)
  for (const node of nodes) model.stop(node, false)
  model.run(8_000)
  const before = model.coordinateUpdates
  for (const node of nodes) node.isUp = true
  model.run(2_000)
  assert.ok(model.coordinateUpdates - before <= 32 * 3, `${model.coordinateUpdates - before} updates after an outage`)
  assert.equal(run(1, 3_000, false).updates, 0)
})
