/** Drains on a store without agents: what they cover, what they survive, and who may start, see and stop them. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { fromLog, restore } from '../../../../test/sim/replicas/replica.ts'
import { aCheck, aRegistration, aService, aSession, makeCluster } from '../../../../test/support/cluster.ts'
import { DRAINS_MAX, DRAINS_PER_TARGET_MAX } from '../../../base/limits/table.ts'
import type { AclPolicy } from '../../../model/acl/acl.ts'
import { NO_PROXY, type NodeService } from '../../../model/catalog/catalog.ts'
import { type DrainOrder, NO_DRAIN_ORDER } from '../../../model/catalog/drain.ts'
import { drainCheckId } from '../../../model/catalog/drain-check.ts'
import { SHARED_NODE_DEFAULT } from '../../../model/catalog/shared-node.ts'
import { NO_TXN_OP } from '../../../model/txn.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { makeCompiler } from '../../acl/compile.ts'
import { findDrain, nodeDrainsIndex } from '../../store/catalog/drain-records.ts'
import { TracingTxn } from '../../store/engine/watch.ts'

const NODE_ID = '11111111-2222-4333-8444-555555555555'
const WEB_A = { ServiceName: 'web', Node: 'a' }
const ALL = { Node: '', ServiceName: '' }

const tokenWith = (Rules: string) => makeCompiler('deny')([{ ID: '', Name: '', Rules } as AclPolicy], Rules)
const order = (fields: Partial<DrainOrder>) => ({ ...NO_DRAIN_ORDER, Reason: 'bad disk', ...fields })

/** The nodes a and b each have an instance of web. */
function setup() {
  const cluster = makeCluster()
  const register = (Node: string, service: Partial<NodeService> = {}, fields = {}) => {
    const Service = aService({ ID: 'web', Service: 'web', ...service })
    cluster.call('Catalog.Register', aRegistration({ Node, Service, ...fields }))
  }
  for (const node of ['a', 'b']) register(node)
  const inService = (ServiceName = 'web', Connect = false) =>
    (cluster.call('Health.ServiceNodes', { ServiceName, Connect }).Nodes ?? [])
      .filter(({ Checks }) => Checks.every(({ Status }) => Status !== 'critical'))
      .map(({ Node, Service }) => `${Node.Node}/${Service.ID}`)
  return {
    cluster,
    register,
    inService,
    start: (fields: Partial<DrainOrder>, token?: Authorizer) => cluster.call('Drain.Start', order(fields), token),
    list: (token?: Authorizer) => cluster.call('Drain.List', ALL, token).Drains,
    checksOf: (Node: string) => cluster.call('Health.NodeChecks', { Node }).HealthChecks ?? [],
  }
}

function sidecar(ID: string, DestinationServiceID: string): Partial<NodeService> {
  const proxy = { ...NO_PROXY, DestinationServiceName: 'web', DestinationServiceID }
  return { ID, Service: 'web-proxy', Kind: 'connect-proxy', Port: 1, Proxy: proxy }
}

suite('a drain', () => {
  test('takes out an instance and its sidecars, and stopping it removes only its checks', () => {
    const { cluster, register, inService, start, list, checksOf } = setup()
    register('a', { ID: 'other' }, { Check: aCheck({ CheckID: 'own', ServiceID: 'web', Status: 'warning' }) })
    register('a', sidecar('proxy', 'web'))
    register('a', sidecar('other-proxy', 'other'))
    const before = checksOf('a')
    const [drain] = start({ ...WEB_A, ServiceID: 'web', Author: 'ann' }).Drains
    register('a', sidecar('later-proxy', ''))
    assert.deepEqual([inService(), inService('web', true)], [['a/other', 'b/web'], ['a/other-proxy']])
    assert.equal(checksOf('a')[0]!.Output, 'Drained by ann: bad disk')
    assert.deepEqual(list(), [drain])
    assert.deepEqual(cluster.call('Drain.Stop', { ID: drain!.ID }), { Found: true })
    assert.deepEqual([checksOf('a'), list()], [before, []])
    assert.deepEqual(cluster.call('Drain.Stop', { ID: drain!.ID }), { Found: false })
  })

  test('has a mirror that anti-entropy does not see, and that cannot be written back', () => {
    const { cluster, register, inService, start, checksOf } = setup()
    const { ID } = start(WEB_A).Drains[0]!
    const Checks = cluster.call('Health.ServiceChecks', { ServiceName: 'web' }).HealthChecks!
    const idsOf = (checks: typeof Checks) => checks.map(({ CheckID }) => CheckID)
    assert.deepEqual(idsOf(Checks), [drainCheckId(ID), '_service_maintenance:web'])
    assert.deepEqual(idsOf(checksOf('a')), [drainCheckId(ID)])
    register('a', {}, { Checks })
    const Ops = [{ ...NO_TXN_OP, Check: { Verb: 'set' as const, Check: Checks[1]! } }]
    assert.throws(() => cluster.call('Txn.Apply', { Ops }), /only shows a drain/)
    cluster.call('Drain.Stop', { ID })
    assert.deepEqual(inService(), ['a/web', 'b/web'])
  })

  test("wakes only the query of its own node's agent", () => {
    const { cluster, start } = setup()
    const woken: string[] = []
    for (const node of ['a', 'b']) {
      const traced = cluster.store.read((txn) => new TracingTxn(txn))
      nodeDrainsIndex(traced, node)
      cluster.store.watch(traced.watchSet, () => woken.push(node))
    }
    start(WEB_A)
    assert.deepEqual(woken, ['a'])
  })

  test('shows its token only to those who see it in the history', () => {
    const { start, list } = setup()
    const rules = 'node "a" { policy = "read" } service "web" { policy = "write" }'
    const writer = tokenWith(rules)
    start(WEB_A, { ...writer, allowed: writer.allowed.bind(writer), accessor: 'writer' })
    const shown = ['', 'acl = "read"', 'operator = "read"'].map(
      (more) => list(tokenWith(`${rules}\n${more}`))[0]!.AccessorID,
    )
    assert.deepEqual(shown, ['', 'writer', 'writer'])
  })

  test('is found by its ID without reading the others', (t) => {
    const { cluster, start } = setup()
    const ids = ['x', 'y', 'z"'].map((Node) => start({ Node, Force: true }).Drains[0]!.ID)
    cluster.store.read((txn) => {
      const scans = t.mock.method(txn, 'prefix')
      assert.equal(findDrain(txn, ids[2]!)?.Node, 'z"')
      assert.equal(findDrain(txn, ids[2]!, 'x'), undefined)
      assert.equal(scans.mock.callCount(), 0)
    })
  })

  test('of a tag selects the instances that have it now, and that of a node also later ones', () => {
    const { register, inService, start } = setup()
    register('c', { Tags: ['canary'] })
    start({ ServiceName: 'web', Tag: 'canary' })
    start({ Node: 'a' })
    register('d', { Tags: ['canary'] })
    register('a', { ID: 'later' })
    assert.deepEqual(inService(), ['b/web', 'd/web'])
  })

  for (const [title, target] of Object.entries({ 'an instance': WEB_A, 'a node': { Node: 'a' } })) {
    test(`of ${title} survives deregistration, a snapshot and the renaming of the node`, () => {
      const { cluster, register, inService, start, list } = setup()
      start(target)
      cluster.call('Catalog.Deregister', { Node: 'a', ServiceID: 'web' })
      register('a', { Tags: ['new'] })
      assert.deepEqual(inService(), ['b/web'])
      cluster.call('Catalog.Deregister', { Node: 'a' })
      assert.equal(list()[0]!.Registered, false)
      restore(cluster.store)
      register('A', { ID: 'WEB' }, { ID: NODE_ID })
      assert.deepEqual([inService(), list()[0]!.Registered], [['b/web'], true])
      const stop = cluster.propose('Drain.Stop', { ID: list()[0]!.ID })!
      register('renamed', {}, { ID: NODE_ID })
      assert.deepEqual([inService(), list()[0]!.Node], [['b/web'], 'renamed'])
      cluster.apply(fromLog(stop))
      assert.deepEqual(inService(), ['b/web', 'renamed/web'])
    })
  }

  test("is not inherited by another service with the same ID, or by a peer's instance", () => {
    const { cluster, register, inService, start } = setup()
    start(WEB_A)
    register('a', { Service: 'db' })
    assert.deepEqual(inService('db'), ['a/web'])
    start({ Node: 'a', Force: true })
    const body = aRegistration({ Node: 'a', PeerName: 'west', Service: aService({ ID: 'web', Service: 'web' }) })
    cluster.apply({ type: 'Register', body })
    assert.deepEqual(
      cluster.call('Health.ServiceNodes', { ServiceName: 'web', PeerName: 'west' }).Nodes![0]!.Checks,
      [],
    )
  })

  test('with Force waits for a target that is named in full', () => {
    const { register, inService, start } = setup()
    const absent = { Node: 'c', ServiceName: 'web', ServiceID: 'web' }
    assert.deepEqual([start(absent).Drains, start({ Node: 'c' }).Drains], [[], []])
    assert.deepEqual(start({ ...absent, ServiceID: '', Force: true }).Drains, [])
    assert.equal(start({ ...absent, Force: true }).Drains[0]!.Registered, false)
    register('c')
    assert.deepEqual(inService(), ['a/web', 'b/web'])
  })

  test('ends no session, and allows new ones', () => {
    const { cluster, register, start } = setup()
    register('a', {}, { Check: aCheck({ CheckID: 'own', ServiceID: 'web', Status: 'passing' }) })
    const create = () =>
      cluster.call('Session.Apply', { Op: 'create', Session: aSession({ Node: 'a', NodeChecks: ['own'] }) })
    create()
    for (const target of [WEB_A, { Node: 'a' }]) cluster.call('Drain.Stop', { ID: start(target).Drains[0]!.ID })
    start({ Node: 'a' })
    create()
    assert.equal(cluster.call('Session.List', {}).Sessions!.length, 2)
  })

  test('replaces only one with its author and reason, and shortens none', () => {
    const { start, list } = setup()
    const HOUR = 3600e9
    for (const Author of ['ann', 'root', '']) start({ ...WEB_A, Author })
    start({ ...WEB_A, Author: 'ann', Duration: HOUR })
    start({ ...WEB_A, Author: 'root', Reason: 'deployment' })
    start({ ...WEB_A, Duration: HOUR })
    start({ ...WEB_A, Duration: 2 * HOUR })
    start({ ...WEB_A, Author: 'root', Reason: 'deployment', Duration: HOUR })
    const shown = list().map(({ Author, Reason, EndsAt }) => `${Author}: ${Reason}${EndsAt ? ', ends' : ''}`)
    const expected = ['(2): bad disk, ends', ': bad disk', 'ann: bad disk', 'root (2): deployment', 'root: bad disk']
    assert.deepEqual(shown.sort(), expected)
  })

  test('that is renewed keeps the later end', () => {
    const { start, list } = setup()
    const hoursAfter = (hours: number) => {
      start({ ...WEB_A, Author: 'root', Duration: hours * 3600e9 })
      return list().map(({ StartedAt, EndsAt }) => EndsAt && Math.round((EndsAt - StartedAt) / 3600e3))
    }
    assert.deepEqual([2, 1, 3, 0, 1].map(hoursAfter), [[2], [2], [3], [0], [0]])
  })

  test('shows a narrow token whether it is its own', () => {
    const { start, list } = setup()
    const rules = 'service "web" { policy = "write" } node_prefix "" { policy = "read" }'
    const [own, other] = [tokenWith(rules), tokenWith(`${rules} `)]
    for (const token of [own, other]) start(WEB_A, token)
    assert.deepEqual(
      list(own)
        .map(({ AccessorID }) => AccessorID)
        .sort(),
      ['', rules],
    )
  })

  test('on the shared node survives a registration that replaces the checks', () => {
    const { cluster, inService, start } = setup()
    const register = (Tags: string[], ReplaceChecks: boolean) => {
      const Service = aService({ ID: 'web', Service: 'web', Address: '10.0.0.5', Tags })
      cluster.call('Agentless.RegisterService', { Node: SHARED_NODE_DEFAULT, Service, Checks: [], ReplaceChecks })
    }
    register([], false)
    const CheckID = drainCheckId(start({ Node: SHARED_NODE_DEFAULT, ServiceID: 'web' }).Drains[0]!.ID)
    register(['one'], false)
    register(['two'], true)
    cluster.call('Agentless.Deregister', { Node: SHARED_NODE_DEFAULT, ServiceID: '', CheckID })
    assert.deepEqual(inService(), ['a/web', 'b/web'])
  })
})

suite("a drain's check", () => {
  test('stays when it is deregistered, which succeeds without a log entry', () => {
    const { cluster, inService, start } = setup()
    const body = { Node: 'A', CheckID: drainCheckId(start(WEB_A).Drains[0]!.ID).toUpperCase() }
    assert.equal(cluster.propose('Catalog.Deregister', body), undefined)
    cluster.apply({ type: 'Deregister', body })
    assert.deepEqual(inService(), ['b/web'])
  })

  test('is not changed by a registration or a transaction', () => {
    const { cluster, register, start, checksOf } = setup()
    start(WEB_A)
    const before = checksOf('a')
    const Check = { ...before[0]!, Status: 'passing' }
    register('a', {}, { Check })
    for (const Verb of ['set', 'cas', 'delete', 'delete-cas'] as const) {
      const Ops = [{ ...NO_TXN_OP, Check: { Verb, Check } }]
      if (Verb.startsWith('delete')) assert.match(cluster.call('Txn.Apply', { Ops }).Errors![0]!.What, /to a drain/)
      else assert.throws(() => cluster.call('Txn.Apply', { Ops }), /reserved for drains/)
    }
    assert.deepEqual(checksOf('a'), before)
  })

  test('cannot be forged, and a look-alike from an older leader can be deleted', () => {
    const { cluster, register, start, list, checksOf } = setup()
    const [drain] = start(WEB_A).Drains
    const Check = aCheck({ Node: 'b', CheckID: drainCheckId(drain!.ID) })
    assert.throws(() => register('b', {}, { Check }), /reserved for drains/)
    cluster.apply({ type: 'Register', body: aRegistration({ Node: 'b', Check }) })
    cluster.call('Catalog.Deregister', { Node: 'b', CheckID: Check.CheckID })
    assert.deepEqual(checksOf('b'), [])
    cluster.call('Txn.Apply', { Ops: [], Drains: { Start: [], Force: true, Stop: [drain!] } })
    assert.equal(list().length, 1)
  })
})

suite('the last healthy instance', () => {
  test('needs Force, also when two drains were proposed against the same state', () => {
    const { cluster, inService, start, list } = setup()
    const commands = ['a', 'b'].map((Node) => cluster.propose('Drain.Start', order({ ServiceName: 'web', Node }))!)
    for (const command of commands) cluster.apply(fromLog(command))
    assert.deepEqual([inService(), list().length], [['b/web'], 1])
    assert.deepEqual(start({ Node: 'b' }), { Drains: [], LastHealthy: ['web'] })
    assert.deepEqual(start({ Node: 'b', DryRun: true, Force: true }).LastHealthy, ['web'])
    assert.deepEqual(inService(), ['b/web'])
    start({ Node: 'b', Force: true })
    assert.deepEqual(inService(), [])
  })

  test('is also the last passing one beside a warning, or the last sidecar, but never a failed one', () => {
    const { register, start } = setup()
    const setStatus = (node: string, Status: string) => register(node, {}, { Check: aCheck({ CheckID: 'c', Status }) })
    const endangered = () => start({ ...WEB_A, DryRun: true }).LastHealthy
    register('a', sidecar('proxy', 'web'))
    assert.deepEqual(endangered(), ['web-proxy'])
    setStatus('b', 'warning')
    assert.deepEqual(endangered(), ['web', 'web-proxy'])
    for (const node of ['a', 'b']) setStatus(node, 'critical')
    assert.deepEqual(endangered(), [])
  })
})

suite('permissions and limits of drains', () => {
  test('service:write drains instances, node:write a node, and neither reveals the other', () => {
    const { cluster, start, list } = setup()
    const service = tokenWith('service "web" { policy = "write" }')
    const node = tokenWith('node "b" { policy = "write" }')
    assert.throws(() => start({ Node: 'a' }, service), /Permission denied/)
    assert.throws(() => start({ Node: 'b', ServiceID: 'web' }, node), /Permission denied/)
    assert.deepEqual(
      start({ ServiceName: 'web', DryRun: true }, service).Drains.map(({ Node }) => Node),
      ['', ''],
    )
    const { ID } = start(WEB_A, service).Drains[0]!
    assert.deepEqual(start({ Node: 'b' }, node).LastHealthy, [''])
    start({ Node: 'b', Force: true }, node)
    assert.deepEqual([list(service).length, list(node).length, list().length], [0, 1, 2])
    assert.throws(() => cluster.call('Drain.Stop', { ID }, node), /Permission denied/)
    assert.equal(cluster.call('Drain.Stop', { ID }, service).Found, true)
  })

  test('bad orders are refused', () => {
    const { start } = setup()
    const cases: [Partial<DrainOrder>, RegExp][] = [
      [{ Node: '', ServiceName: '', ServiceID: 'web' }, /needs a service name or a node/],
      [{ ServiceName: '', Tag: 'v1' }, /only together with a service name/],
      [{ Reason: ' ' }, /needs a reason/],
      [{ Reason: 'x'.repeat(513) }, /limited to 512/],
      [{ Reason: 'a\nb' }, /one line/],
      [{ Author: '\u001b[2J' }, /one line/],
      [{ Duration: -1e9 }, /between 1s and/],
      [{ Duration: 1e18 }, /between 1s and/],
    ]
    for (const [fields, message] of cases) assert.throws(() => start({ ...WEB_A, ...fields }), message)
  })

  test('their number is limited, and a refused start changes nothing', () => {
    const { cluster, start, list } = setup()
    for (let n = 0; n < DRAINS_PER_TARGET_MAX; n++) start({ ...WEB_A, Author: `${n}` })
    assert.throws(() => start(WEB_A), /Too many drains: one instance/)
    const sample = list()[0]!
    const Start = Array.from({ length: DRAINS_MAX }, (_, n) => ({ ...sample, Node: `absent-${n}` }))
    const { result } = cluster.apply({ type: 'Txn', body: { Ops: null, Drains: { Start, Force: true, Stop: [] } } })
    assert.match(JSON.stringify(result), /Too many drains: a datacenter/)
    assert.equal(list().length, DRAINS_PER_TARGET_MAX)
  })
})
