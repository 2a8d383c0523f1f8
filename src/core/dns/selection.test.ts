/** Instance selection in DNS lookups and prepared queries, over a real catalog. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aCheck, aRegistration, aService, makeCluster, type TestCluster } from '../../../test/support/cluster.ts'
import fc from '../../../test/support/fast-check.ts'
import { formatIp } from '../../base/net/ip.ts'
import { seededRandom } from '../../base/random.ts'
import { drain } from '../../base/slices.ts'
import type { Locality, NodeService } from '../../model/catalog/catalog.ts'
import { NO_QUERY, type ServiceQuery } from '../../model/catalog/prepared-query.ts'
import type { InstanceSelection, SelectionPolicy } from '../../model/catalog/selection.ts'
import { ConsulError } from '../../model/errors.ts'
import { healthyCandidates } from './candidates.ts'
import { FLAG, RCODE, rcodeOf, TYPE } from './message.ts'
import { type Answer, DEFAULT_ZONE, type DnsReply, resolve, type Zone } from './resolve.ts'
import { FIRST_INSTANCES_MIN } from './service.ts'
import { withoutWeights } from './zone.ts'

type Policy = Omit<SelectionPolicy, 'Service'>

/** The agent is in `east/a`. */
interface Instance extends Partial<NodeService> {
  at?: string
  status?: string
}

function localityOf(at: string): Locality {
  const [Region = '', Zone = ''] = at.split('/')
  return { Region, Zone }
}

/** Registers instance `i` of `web` on the node `n{i}` at 10.0.0.`i`, and the prepared query `q`. */
function catalog(instances: Instance[], query: Partial<ServiceQuery> = {}): TestCluster {
  const cluster = makeCluster()
  for (const [i, { at, status = 'passing', ...service }] of instances.entries()) {
    const check = {
      node: { CheckID: '_node_maintenance', Status: 'critical' },
      service: { CheckID: '_service_maintenance:web', Status: 'critical', ServiceID: 'web' },
    }[status] ?? { CheckID: 'alive', Status: status, ServiceID: 'web' }
    const node = { Node: `n${i}`, Address: `10.0.0.${i}`, ...(at && { Locality: localityOf(at) }) }
    const Service = aService({ ID: 'web', Service: 'web', ...service })
    cluster.call('Catalog.Register', aRegistration({ ...node, Service, Check: aCheck(check) }))
  }
  const Query = { ...NO_QUERY, Name: 'q', Service: { ...NO_QUERY.Service, Service: 'web', ...query } }
  cluster.call('PreparedQuery.Apply', { Op: 'create', Query })
  return cluster
}

const selectionOf = (policy: Policy, at = 'east/a'): InstanceSelection => ({
  ...localityOf(at),
  Policies: [{ Service: 'web', ...policy }],
})

function zoneOf(policy: Policy, more: Partial<Zone> = {}, at?: string): Zone {
  const selection = selectionOf(policy, at)
  return { ...DEFAULT_ZONE, selection, srvSelection: withoutWeights(selection), ...more }
}

const random = seededRandom(1)

function lookUp(cluster: TestCluster, zone: Zone, name = 'web.service', type: number = TYPE.A, udp = false): Answer {
  const question = { name: `${name}.consul.`, type, class: 1 }
  const query = { question, network: udp ? 'udp' : 'tcp', udpSize: 512, ednsBytes: 0 } as const
  const resolution = resolve(query, zone, { random, measure: () => 100, unixTime: 0 })
  for (let step = resolution.next(); ;) {
    if (step.done === true) return step.value
    assert.ok(step.value && step.value.method !== 'Recurse')
    step = resolution.next(cluster.call(step.value.method, step.value.args) as DnsReply)
  }
}

/** The numbers of the instances, in the order of the answer. */
function orderOf({ answers }: Answer): number[] {
  return answers.map((record) => {
    if (record.type === 'SRV') return Number(/^n(\d+)/.exec(record.target)![1])
    assert.ok(record.type === 'A' || record.type === 'AAAA')
    return Number(/\d+$/.exec(formatIp(record.address))![0])
  })
}

const setOf = (answer: Answer) => orderOf(answer).sort((a, b) => a - b)

/** Asserts the result of both a service lookup and a prepared query. */
function selects(instances: Instance[], policy: Policy, expected: number[], onlyPassing = false, at?: string): void {
  const cluster = catalog(instances, { OnlyPassing: onlyPassing })
  for (const name of ['web.service', 'q.query']) {
    const answer = lookUp(cluster, zoneOf(policy, { onlyPassing }, at), name)
    assert.deepEqual(setOf(answer), expected, name)
    assert.equal(rcodeOf(answer.flags), expected.length === 0 ? RCODE.nameError : RCODE.success)
  }
}

const ZONE: Policy = { Prefer: 'zone' }
const weights = (Passing: number, Warning = 1) => ({ Weights: { Passing, Warning } })
/** Two in the agent's zone, one more in its region, one in a zone of the same name elsewhere, and one nowhere. */
const spread = (...statuses: string[]): Instance[] =>
  ['east/a', 'east/a', 'east/b', 'west/a', ''].map((at, i) => ({ at, status: statuses[i] ?? 'passing' }))

suite('near instances', () => {
  test('come from the zone, then the region, then everywhere', () => {
    selects(spread(), ZONE, [0, 1])
    selects(spread('critical'), ZONE, [1])
    selects(spread('critical', 'node'), ZONE, [2])
    selects(spread('critical', 'critical', 'critical'), ZONE, [3, 4])
    selects(spread(), { Prefer: 'region' }, [0, 1, 2])
    selects(spread(), {}, [0, 1, 2, 3, 4])
  })

  test('need both the count and the share', () => {
    selects(spread(), { ...ZONE, MinHealthy: 2 }, [0, 1])
    selects(spread('critical'), { ...ZONE, MinHealthy: 2 }, [1, 2])
    selects(spread('critical'), { ...ZONE, MinHealthy: 9 }, [1, 2, 3, 4])
    selects(spread('critical'), { ...ZONE, MinHealthyPercent: 50 }, [1])
    selects(spread('service'), { ...ZONE, MinHealthyPercent: 51 }, [1, 2])
    selects(spread('critical'), { ...ZONE, MinHealthyPercent: 67 }, [1, 2, 3, 4])
    selects(spread('warning', 'warning'), ZONE, [0, 1])
    selects(spread('warning', 'warning'), ZONE, [2], true)
  })

  test("a service's locality overrides its node's, and an agent skips what it lacks", () => {
    const moved = [
      { at: 'east/a', Locality: localityOf('east/b') },
      { at: 'west/a', Locality: localityOf('east/a') },
    ]
    selects(moved, ZONE, [1])
    selects(spread(), ZONE, [0, 1, 2], false, 'east/')
    selects(spread(), ZONE, [0, 1, 2, 3, 4], false, '/')
    selects([{ at: '/a' }, { at: '/b' }, {}], ZONE, [0], false, '/a')
  })

  test('are chosen among those with the tag, the port and the address family', () => {
    const Ports = [{ Name: 'admin', Port: 81, Default: true }]
    const cluster = catalog([{ at: 'east/a' }, { at: 'east/b', Address: 'fd00::1' }, { Tags: ['blue'] }])
    const Service = aService({ ID: 'web', Service: 'web', Ports })
    cluster.store.apply(99, { type: 'Register', body: { Node: 'n3', Address: '10.0.0.3', Service } })
    const zone = zoneOf(ZONE)
    assert.deepEqual(setOf(lookUp(cluster, zone)), [0])
    assert.deepEqual(setOf(lookUp(cluster, zone, 'web.service', TYPE.SRV)), [0])
    assert.deepEqual(setOf(lookUp(cluster, zone, 'web.service', TYPE.AAAA)), [1])
    assert.deepEqual(setOf(lookUp(cluster, zone, 'blue.web.service')), [2])
    assert.deepEqual(setOf(lookUp(cluster, zone, 'web.service.admin.port')), [3])
  })

  test('are truncated only if they do not fit themselves', () => {
    const truncated = (policy: Policy) =>
      lookUp(catalog(spread()), zoneOf(policy, { enableTruncate: true }), 'web.service', TYPE.A, true).flags &
      FLAG.truncated
    assert.deepEqual([truncated(ZONE), truncated({})], [0, FLAG.truncated])
  })

  test('are derived once per result and policy', () => {
    const instances = catalog(spread()).call('Health.ServiceNodes', { ServiceName: 'web' }).Nodes!
    const zone = zoneOf({ ...ZONE, Weighted: true })
    const lookup = { zone, type: TYPE.A, datacenter: 'dc1', tag: '', policy: zone.selection!.Policies![0] }
    const first = drain(healthyCandidates(instances, lookup))
    // One gateway can be the result for several services.
    assert.equal(drain(healthyCandidates(instances, { ...lookup, policy: undefined })).list.length, 5)
    assert.equal(drain(healthyCandidates([...instances], lookup)), first)
  })
})

suite('weights', () => {
  const instances = [weights(1), weights(6), { ...weights(50, 3), status: 'warning' }]

  function assertShares(draw: () => Answer, expected: number[]): void {
    const firsts = Array.from({ length: 2000 }, () => orderOf(draw())[0])
    for (const [i, probability] of expected.entries()) {
      const share = firsts.filter((first) => first === i).length / firsts.length
      assert.ok(Math.abs(share - probability) < 0.04, `instance ${i}: ${share}`)
    }
  }

  for (const name of ['web.service', 'q.query']) {
    test(`decide the first address of ${name}, but not the first SRV record`, () => {
      const [cluster, zone] = [catalog(instances), zoneOf({ Weighted: true }, { aRecordLimit: 1 })]
      assertShares(() => lookUp(cluster, zone, name), [0.1, 0.6, 0.3])
      assertShares(() => lookUp(cluster, zone, name, TYPE.SRV), [1 / 3, 1 / 3, 1 / 3])
    })
  }

  test('add up for a shared address, and count only if enabled', () => {
    const cluster = catalog([weights(2), weights(1), { ...weights(5), Address: '10.0.0.1' }])
    const [weighted, plain] = [zoneOf({ Weighted: true }), zoneOf({})]
    assertShares(() => lookUp(cluster, weighted), [0.25, 0.75])
    assertShares(() => lookUp(cluster, plain), [1 / 3, 2 / 3])
  })

  test('of 0 exclude an instance while there are others', () => {
    const drained = { ...weights(1, 0), status: 'warning', at: 'east/a' }
    selects([drained, {}], { ...ZONE, Weighted: true }, [1])
    selects([drained, {}], ZONE, [0])
    selects([drained, drained], { Weighted: true }, [0, 1])
  })
})

suite('failing open', () => {
  const OPEN: Policy = { ...ZONE, FailOpen: true }

  test('returns the instances of all zones that are not in maintenance', () => {
    const down = spread('critical', 'node', 'service', 'critical', 'critical')
    selects(down, OPEN, [0, 3, 4])
    selects(down, ZONE, [])
    selects([{ status: 'node' }, { status: 'service' }], OPEN, [])
    selects([], OPEN, [])
  })

  test('prefers warnings to critical instances', () => {
    selects([{ status: 'critical' }, { status: 'warning' }], OPEN, [1], true)
  })

  test('does not start while an instance of another address family is healthy', () => {
    const cluster = catalog([{}, { status: 'critical', Address: 'fd00::1' }])
    const { flags, answers } = lookUp(cluster, zoneOf(OPEN), 'web.service', TYPE.AAAA)
    assert.deepEqual([rcodeOf(flags), answers], [RCODE.success, []])
  })

  suite('with strict tags', () => {
    const STRICT: Policy = { FailOpenExcept: ['writer'] }
    const roles = (status: string): Instance[] => [
      { Tags: ['Writer', 'blue'], status },
      { Tags: ['Writer'], status: 'critical' },
      { Tags: ['replica'], status: 'critical', ...weights(7) },
    ]

    test('leaves out only the lookups by such a tag, in any form and case', () => {
      const [down, up] = [catalog(roles('critical')), catalog(roles('passing'))]
      for (const [name, type] of [
        ['writer.web.service', TYPE.A],
        ['WRITER.web.service.dc1', TYPE.SRV],
        ['_web._writer.service', TYPE.SRV],
      ] as const) {
        assert.equal(rcodeOf(lookUp(down, zoneOf(STRICT), name, type).flags), RCODE.nameError, name)
        assert.deepEqual(setOf(lookUp(down, zoneOf(OPEN), name, type)), [0, 1], name)
        assert.deepEqual(setOf(lookUp(up, zoneOf(STRICT), name, type)), [0], name)
      }
      assert.deepEqual(setOf(lookUp(down, zoneOf(STRICT), 'blue.web.service')), [0])
      selects(roles('critical'), STRICT, [0, 1, 2])
      const [record] = lookUp(down, zoneOf(STRICT), 'replica.web.service', TYPE.SRV).answers
      assert.equal(record?.type === 'SRV' && record.weight, 7)
    })

    test('always leaves out the common roles', () => {
      const down = catalog([{ Tags: ['Primary', 'active'], status: 'critical' }], { Tags: ['primary'] })
      for (const policy of [OPEN, STRICT])
        for (const name of ['primary.web.service', 'ACTIVE.web.service', 'q.query'])
          assert.deepEqual(setOf(lookUp(down, zoneOf(policy), name)), [], name)
    })

    test('leaves out the prepared queries that require or exclude one', () => {
      const found = (...Tags: string[]) =>
        setOf(lookUp(catalog(roles('critical'), { Tags }), zoneOf(STRICT), 'q.query'))
      assert.deepEqual([found('WRITER'), found('blue', 'writer'), found('!writer')], [[], [], []])
      assert.deepEqual([found('blue'), found('!blue')], [[0], [1, 2]])
    })

    test('looks at the tags of a template after they are rendered', () => {
      const cluster = catalog(roles('critical'))
      const Template = { ...NO_QUERY.Template, Type: 'name_prefix_match' }
      const Service = { ...NO_QUERY.Service, Service: 'web', Tags: [`\${name.suffix}`] }
      cluster.call('PreparedQuery.Apply', { Op: 'create', Query: { ...NO_QUERY, Name: 'web-', Template, Service } })
      const found = (name: string) => setOf(lookUp(cluster, zoneOf(STRICT), name))
      assert.deepEqual([found('web-writer.query'), found('web-blue.query')], [[], [0]])
    })
  })

  test('gives SRV records the passing weight', () => {
    const cluster = catalog([{ ...weights(7), status: 'critical' }])
    for (const name of ['web.service', 'q.query']) {
      const [record] = lookUp(cluster, zoneOf(OPEN), name, TYPE.SRV).answers
      assert.equal(record?.type === 'SRV' && record.weight, 7)
    }
  })
})

suite('prepared queries', () => {
  function execute(cluster: TestCluster, policy: Policy, more: object = {}) {
    const args = { QueryIDOrName: 'q', Selection: selectionOf(policy), ...more }
    const { Nodes, Datacenter, Failovers } = cluster.call('PreparedQuery.Execute', args)
    return { nodes: Nodes!.map(({ Node }) => Node.Node), Datacenter, Failovers }
  }

  test('select before they sort by distance and apply the limit', () => {
    const cluster = catalog([{ at: 'east/a', ...weights(60_000) }, { at: 'east/a' }, { at: 'east/b' }])
    const policy = { ...ZONE, Weighted: true }
    assert.deepEqual(execute(cluster, policy, { Limit: 1, Source: { Node: 'n1', Datacenter: 'dc1' } }).nodes, ['n1'])
    assert.deepEqual(execute(cluster, policy, { Limit: 1, Source: { Node: 'n2', Datacenter: 'dc1' } }).nodes, ['n0'])
  })

  test('send only the first instances for a UDP response, unless these give too few records', () => {
    const count = FIRST_INSTANCES_MIN + 20
    function transfers(instances: Instance[], type: number, udp = true) {
      const cluster = catalog(instances)
      const sizes: number[] = []
      const call = (method: 'PreparedQuery.Execute', args: never) => {
        const reply = cluster.call(method, args)
        sizes.push(reply.Nodes!.length)
        return reply
      }
      const { answers } = lookUp({ ...cluster, call } as TestCluster, zoneOf({ Weighted: true }), 'q.query', type, udp)
      return [answers.length, sizes]
    }
    const distinct = Array<Instance>(count).fill({})
    for (const type of [TYPE.A, TYPE.SRV]) assert.deepEqual(transfers(distinct, type), [3, [FIRST_INSTANCES_MIN]])
    assert.deepEqual(transfers(distinct, TYPE.A, false), [count, [count]])
    const shared = Array<Instance>(count - 1).fill({ Address: '10.0.1.1', ...weights(60_000) })
    assert.deepEqual(transfers([...shared, {}], TYPE.A), [2, [FIRST_INSTANCES_MIN, count]])
  })

  test('drop the preference if no near instance has the address family or the named port', () => {
    const far = { at: 'west/a', Ports: [{ Name: 'admin', Port: 9000, Default: true }] }
    const cluster = catalog([{ at: 'east/a', Address: 'fd00::1' }, far, { ...far, Address: 'fd00::2' }])
    const count = (name: string, type: number) => lookUp(cluster, zoneOf(ZONE), name, type).answers.length
    assert.deepEqual([count('q.query', TYPE.A), count('q.query', TYPE.AAAA)], [1, 1])
    assert.equal(count('q.query.admin.port', TYPE.SRV), 2)
  })

  test('count an instance as healthy despite an ignored check', () => {
    const cluster = catalog([{ at: 'east/a', status: 'critical' }, {}], { IgnoreCheckIDs: ['alive'] })
    assert.deepEqual(execute(cluster, { ...ZONE, Weighted: true }).nodes, ['n0'])
  })

  test('fail over before they fail open', () => {
    const down = { status: 'critical' }
    const cluster = catalog([down, down, { ...down, Tags: ['old'] }], {
      Tags: ['!old'],
      Failover: { NearestN: 1, Datacenters: null },
    })
    cluster.others = ['dc2']
    const failOverTo = (remote: TestCluster | undefined, more = {}) => {
      cluster.remote = (method, args) => {
        if (remote === undefined) throw new ConsulError('no-path-to-datacenter')
        return { ...(remote.call(method, args as never) as object), Datacenter: 'dc2' }
      }
      const result = execute(cluster, { ...ZONE, FailOpen: true }, more)
      return { ...result, nodes: result.nodes.sort() }
    }
    const local = { nodes: ['n0', 'n1'], Datacenter: 'dc1', Failovers: 1 }
    assert.deepEqual(failOverTo(catalog([{}, {}, { at: 'east/b' }])), {
      nodes: ['n2'],
      Datacenter: 'dc2',
      Failovers: 1,
    })
    assert.deepEqual(failOverTo(catalog([down])), local)
    assert.deepEqual(failOverTo(undefined), local)
    assert.equal(failOverTo(undefined, { Limit: 1 }).nodes.length, 1)
  })
})

test('no policy empties an answer, returns an instance in maintenance, or prefers an unhealthy one', async () => {
  const instance = fc.record({
    at: fc.constantFrom('east/a', 'east/b', 'west/a', '/a', ''),
    status: fc.constantFrom('passing', 'warning', 'critical', 'node', 'service'),
    Weights: fc.record({ Passing: fc.integer({ min: 1, max: 9 }), Warning: fc.nat(1) }),
  })
  const policies = fc.record(
    {
      Prefer: fc.constantFrom('zone' as const, 'region' as const),
      MinHealthy: fc.integer({ min: 1, max: 3 }),
      MinHealthyPercent: fc.nat(100),
      Weighted: fc.boolean(),
      FailOpen: fc.boolean(),
    },
    { requiredKeys: [] },
  )
  await fc.assert(
    fc.property(fc.array(instance, { maxLength: 8 }), policies, fc.boolean(), (instances, policy, onlyPassing) => {
      const cluster = catalog(instances, { OnlyPassing: onlyPassing })
      const healthy = setOf(lookUp(cluster, { ...DEFAULT_ZONE, onlyPassing }))
      const inService = instances.flatMap(({ status }, i) => (status === 'node' || status === 'service' ? [] : [i]))
      const allowed = healthy.length === 0 && policy.FailOpen ? inService : healthy
      const zone = zoneOf(policy, { onlyPassing })
      const selected = setOf(lookUp(cluster, zone))
      assert.ok(selected.every((i) => allowed.includes(i)))
      assert.equal(selected.length > 0, allowed.length > 0)
      if (!policy.Weighted) assert.ok(selected.length >= Math.min(policy.MinHealthy ?? 1, healthy.length))
      assert.deepEqual(setOf(lookUp(cluster, zone, 'q.query')), selected)
    }),
    { numRuns: 200 },
  )
})
