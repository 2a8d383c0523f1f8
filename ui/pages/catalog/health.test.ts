import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HealthCheck, NodeService, UiService } from '../../../src/api/index.ts'
import { availabilityOfService, rankOfService } from '../../../src/api/overview/availability.ts'
import { type FailingCheck, Failures, proxyFinder } from '../../../src/api/overview/failures.ts'
import { healthOfNode } from '../../../src/api/overview/health.ts'
import { SERVICE_SEARCH, searcher } from './filters.ts'

const check = (CheckID: string, Status: string, ServiceID = '') => ({ CheckID, Status, ServiceID }) as HealthCheck

test('a dead node ranks before a failing one, and that before any number of failing services', () => {
  const nodes = [
    [check('serfHealth', 'critical')],
    [check('serfHealth', 'passing'), check('disk', 'critical')],
    [check('serfHealth', 'passing'), ...['a', 'b', 'c'].map((id) => check(id, 'critical', id))],
    [check('a', 'warning', 'web'), check('b', 'warning', 'web')],
    [check('_node_maintenance', 'critical'), check('a', 'critical', 'web')],
    [check('serfHealth', 'passing')],
  ].map((Checks) => healthOfNode({ Checks, Services: [] }))
  assert.deepEqual(
    nodes.toReversed().sort((a, b) => a.rank - b.rank),
    nodes,
  )
  assert.deepEqual(
    nodes.map(({ condition, failingServices }) => `${condition} ${failingServices}`),
    ['unreachable 0', 'critical 0', 'passing 3', 'none 1', 'maintenance 0', 'passing 0'],
  )
})

test('an instance and its sidecar count as one service', () => {
  const Services = [
    { ID: 'web' },
    { ID: 'proxy', Proxy: { DestinationServiceID: 'web' } },
    { ID: 'db' },
  ] as NodeService[]
  const found = healthOfNode({ Services, Checks: [check('a', 'critical', 'web'), check('b', 'critical', 'proxy')] })
  assert.deepEqual([found.failingServices, found.serviceCount], [1, 2])
})

test('services rank by availability, and by their checks if the agent counts no instances', () => {
  const service = (Passing: number, Warning: number, Critical: number, Maintenance: number) =>
    ({ ChecksPassing: 1, InstanceHealth: { Passing, Warning, Critical, Maintenance } }) as UiService
  const byChecks = (ChecksCritical: number, ChecksWarning: number) =>
    ({ ChecksPassing: 1, ChecksWarning, ChecksCritical }) as UiService
  const counted = [service(0, 0, 1, 1), service(1, 0, 9, 0), service(2, 0, 1, 0), service(0, 1, 0, 0)]
  const planned = [service(0, 0, 0, 2), service(1, 0, 0, 1), service(2, 0, 0, 0)]
  for (const [services, expected] of [
    [[...counted, ...planned], 'down degraded degraded warning maintenance passing passing'],
    [[byChecks(2, 0), byChecks(1, 5), byChecks(0, 1), byChecks(0, 0)], 'critical critical warning passing'],
  ] as const) {
    assert.equal(services.map(availabilityOfService).join(' '), expected)
    assert.deepEqual(
      services.toReversed().sort((a, b) => rankOfService(a) - rankOfService(b)),
      services,
    )
  }
})

const failing = (ServiceName: string, Time: string, fields: Partial<FailingCheck> = {}): FailingCheck => ({
  Node: 'n1',
  CheckID: Time,
  Name: '',
  ServiceID: ServiceName,
  ServiceName,
  PeerName: '',
  Output: '',
  Status: 'critical',
  Time,
  Exact: true,
  ...fields,
})

test("a service fails by its own checks, its proxies' and their nodes', and not by a peer's", () => {
  const web = { Name: 'web', Nodes: ['n1'] } as UiService
  const proxy = { Name: 'proxy', Nodes: ['n2'], ProxyFor: ['web'] } as UiService
  const failures = new Failures([
    ...[failing('web', '3'), failing('proxy', '4'), failing('', '5', { Node: 'N2' })],
    ...[failing('web', '1', { PeerName: 'east' }), failing('db', '2'), failing('', '2', { Node: 'n3' })],
  ])
  const found = failures.ofService(web, proxyFinder([web, proxy])(web))
  assert.deepEqual(
    found.map(({ Time }) => Time),
    ['3', '4', '5'],
  )
})

test('the onset is that of the worst status, and is exact only if nothing could be older', () => {
  const checks = [failing('a', '1', { Status: 'warning', Exact: false }), failing('a', '3'), failing('a', '2')]
  assert.deepEqual(new Failures(checks).onset(checks), { Time: '2', Exact: true })
  assert.deepEqual(new Failures(checks, false).onset(checks), { Time: '2', Exact: false })
  assert.deepEqual(new Failures([]).onset([...checks, failing('a', '4', { Exact: false })]), {
    Time: '2',
    Exact: false,
  })
  assert.equal(new Failures([]).onset([failing('a', '1', { Time: undefined })]), undefined)
})

test('a search is plain text, in the named properties or else in all', () => {
  const service = { Name: 'web', Tags: ['V1.*'] } as UiService
  const finds = (text: string, ...properties: string[]) => searcher(SERVICE_SEARCH, text, properties)(service)
  assert.deepEqual(
    [finds('v1.*'), finds('w.b'), finds('v1', 'Name'), finds('v1', 'Partition', 'constructor')],
    [true, false, false, true],
  )
})
