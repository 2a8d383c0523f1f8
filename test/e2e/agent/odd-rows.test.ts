/**
 * Whatever row or request is accepted, every output that combines rows stays valid and still has all the others. Each
 * run adds one odd instance to two ordinary ones, and reads DNS, metrics, Envoy's endpoints, the listings and a peer's
 * copy.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { RecordType } from 'dns-packet'
import { hostnameEndpoints, loadAssignment } from '../../../src/core/xds/common/endpoints.ts'
import type { CheckServiceNode } from '../../../src/model/catalog/health-methods.ts'
import { queryDns } from '../../support/dns-client.ts'
import fc from '../../support/fast-check.ts'
import { MANAGEMENT } from '../../support/secured.ts'
import { clusters, type Node, until } from '../peering/clusters.ts'

const TEXTS = [
  ...['x'.repeat(64), 'é'.repeat(40), 'abcdefg.'.repeat(30), 'y'.repeat(300), 'z'.repeat(70_000)],
  ...['', '.a..b', 'a\\', 'a"b\n#', 'a\0b', '\ud800', '__proto__', '10.0.0.256', '10.0.0.9:80'],
]
const NUMBERS = [-1, 0, 70_000, 2 ** 31, 2 ** 53 - 1]
const ORDINARY = {
  node: 'odd',
  nodeAddress: '10.0.0.9',
  metaValue: 'v',
  id: 'odd',
  address: '',
  tag: 't',
  checkId: 'c',
  checkName: 'c',
  output: '',
  port: 80,
  weight: 1,
}
type Row = typeof ORDINARY
const oddValuesOf = (value: unknown): unknown[] => (typeof value === 'string' ? TEXTS : NUMBERS)
/** Each odd value in each field by itself. */
const SINGLES = Object.entries(ORDINARY).flatMap(([field, value]) =>
  oddValuesOf(value).map((odd) => ({ [field]: odd })),
)

const GOOD = [1, 2].map((n) => ({ ...ORDINARY, node: `good${n}`, id: `good${n}`, nodeAddress: `10.0.0.${n}` }))
const LISTINGS = [
  ...['catalog/nodes', 'catalog/service/web', 'health/service/web', 'health/checks/web', 'health/state/any'],
  ...['internal/ui/nodes', 'query/web/execute'],
]

const all = clusters()
let east: Node
let west: Node
after(() => all.stop())
before(async () => {
  const telemetry = { prometheus_retention_time: '1h' }
  const config = { telemetry, proconsul: { health_metrics: { enabled: true, per_instance: true } } }
  const tokens = { initial_management: MANAGEMENT, agent: MANAGEMENT, default: MANAGEMENT }
  const acl = { enabled: true, default_policy: 'deny', tokens }
  const dns_config = { udp_answer_limit: 8 }
  const started = await Promise.all([
    all.start('east', { dns: true, config: { ...config, acl, dns_config } }),
    all.start('west'),
  ])
  ;[east, west] = [started[0].leader, started[1].leader]
  const PeeringToken = await east.consul.peering.generateToken({ PeerName: 'west' })
  await west.consul.peering.establish({ PeerName: 'east', PeeringToken })
  const Services = [{ Name: 'web', Consumers: [{ Peer: 'west' }] }]
  assert.ok((await send('PUT', 'config', { Kind: 'exported-services', Name: 'default', Services })).ok)
  assert.ok((await send('POST', 'query', { Name: 'web', Service: { Service: 'web' } })).ok)
  for (const row of GOOD) assert.ok(await register(row))
})

async function send(method: string, path: string, body?: object, { agent }: Node = east) {
  const headers = { 'X-Consul-Token': MANAGEMENT }
  const response = await fetch(`${agent.http}/v1/${path}`, {
    method,
    headers,
    ...(body && { body: JSON.stringify(body) }),
  })
  return { ok: response.ok, text: new TextDecoder('utf-8', { fatal: true }).decode(await response.arrayBuffer()) }
}

/** @returns whether it was accepted */
async function register(row: Row): Promise<boolean> {
  const Meta = { k: row.metaValue }
  const { ok } = await send('PUT', 'catalog/register', {
    Node: row.node,
    Address: row.nodeAddress,
    NodeMeta: Meta,
    Service: {
      Service: 'web',
      ID: row.id,
      Address: row.address,
      Port: row.port,
      Tags: [row.tag],
      Weights: { Passing: row.weight, Warning: 1 },
    },
    Check: { CheckID: row.checkId, Name: row.checkName, Output: row.output, ServiceID: row.id, Status: 'passing' },
  })
  return ok
}

function assertHasGood(what: string, text: string, textOf = (row: Row) => `"${row.node}"`): void {
  for (const row of GOOD) assert.ok(text.includes(textOf(row)), `${what} lacks ${row.node}: ${text.slice(0, 200)}`)
}

/** Prometheus rejects a scrape with a malformed line, or with a series or a type twice. */
async function scrape(): Promise<string> {
  const { text } = await send('GET', 'agent/metrics?format=prometheus')
  const seen = new Set<string>()
  for (const line of text.trimEnd().split('\n')) {
    const [, id] =
      /^(# \w+ [\w:]+) /.exec(line) ?? /^([\w:]+(?:\{(?:\w+="(?:[^"\\\0]|\\[\\"n])*",?)+\})?) \S+$/.exec(line) ?? []
    assert.ok(id !== undefined && !seen.has(id), `malformed or repeated: ${line}`)
    seen.add(id)
  }
  return text
}

const HOST_NAME = /^(?![\d.]+$)[\w.-]+$/
let generation = 0
const OUTPUTS: Record<string, () => Promise<void>> = {
  async dns() {
    const QUESTIONS = [
      ['web.service', 'A'],
      ['web.service', 'SRV'],
      ['web.query', 'SRV'],
    ] as [string, RecordType][]
    for (const [name, type] of QUESTIONS) {
      const { answers, additionals } = await queryDns(east.ports.dns, `${name}.consul`, type, undefined, 65_000)
      assertHasGood(`${name} ${type}`, JSON.stringify([answers, additionals]), (row) => `"${row.nodeAddress}"`)
      for (const answer of answers ?? []) if (answer.type === 'SRV') assert.match(answer.data.target, HOST_NAME)
    }
  },
  async listings() {
    for (const path of LISTINGS) assertHasGood(path, JSON.stringify(JSON.parse((await send('GET', path)).text)))
    assert.match((await send('GET', 'internal/ui/services')).text, /"web"/)
  },
  async metrics() {
    assertHasGood('metrics', await scrape(), (row) => `consul_service_tag{node="${row.node}"`)
  },
  async envoy() {
    const instances = JSON.parse((await send('GET', 'health/service/web')).text) as CheckServiceNode[]
    // A gateway's cluster has either host names, or all IP addresses.
    const named = hostnameEndpoints(instances, { wan: false })
    const assignment = loadAssignment({ warn() {} }, 'web', instances, { wan: false })
    const text = JSON.stringify(named.length > 0 ? named : assignment)
    if (named.length === 0) assertHasGood('the load assignment', text, (row) => `"${row.nodeAddress}"`)
    for (const { endpoint } of named) assert.match(endpoint!.address!.socket_address!.address!, HOST_NAME)
    for (const [, address, port] of text.matchAll(/"address":"(.*?)","port_value":(-?\d+)/g))
      assert.ok(
        /^(?:[\w-]{1,63}\.)+$/.test(`${address}.`.replace(/\.\.$/, '.')) && Number(port) >= 0 && Number(port) < 2 ** 16,
        text.slice(0, 200),
      )
  },
  async peering() {
    // A later change of an ordinary instance must still arrive.
    const tag = `generation-${++generation}`
    assert.ok(await register({ ...GOOD[0]!, tag }))
    const imported = async () => (await send('GET', 'health/service/web?peer=east', undefined, west)).text
    await until('the peer has the change', async () => (await imported()).includes(`"${tag}"`))
    assertHasGood('the peer', await imported())
  },
}

/** @returns the outputs that the row spoils */
async function spoiledBy(odd: Partial<Row>): Promise<string[]> {
  const row = { ...ORDINARY, ...odd }
  if (!(await register(row))) return []
  const spoiled: string[] = []
  for (const [name, check] of Object.entries(OUTPUTS))
    await check().catch((error: Error) =>
      spoiled.push(`${JSON.stringify(odd).slice(0, 60)} spoils ${name}: ${error.message}`),
    )
  assert.ok((await send('PUT', 'catalog/deregister', { Node: row.node })).ok)
  return spoiled
}

test('an instance with one odd field spoils no output', async () => {
  const spoiled: string[] = []
  for (const odd of SINGLES) spoiled.push(...(await spoiledBy(odd)))
  assert.deepEqual(spoiled, [])
})

test('nor does one with several', async () => {
  const rows = fc
    .array(fc.constantFrom(...SINGLES), { minLength: 2, maxLength: 5 })
    .map((odd) => Object.assign({}, ...odd))
  const property = fc.property(rows, async (odd) => assert.deepEqual(await spoiledBy(odd), []))
  await fc.assert(property, { numRuns: 10, endOnFailure: true })
})

test('a node whose name is no DNS name spoils neither PTR nor NS records', async () => {
  const odd = { Node: 'a'.repeat(64), Address: '10.0.0.1', Service: { Service: 'consul' } }
  assert.ok((await send('PUT', 'catalog/register', odd)).ok)
  const answer = async (name: string, type: RecordType) =>
    JSON.stringify((await queryDns(east.ports.dns, name, type)).answers)
  assert.match(await answer('1.0.0.10.in-addr.arpa', 'PTR'), /good1\.node/)
  assert.match(await answer('consul', 'NS'), /east-1\.node/)
})

test('a PTR query finds a node however its address is spelled', async () => {
  const nibbles = [...'20010db80000000000000000000000ab'].reverse().join('.')
  for (const [Address, name] of [
    ['2001:DB8:0::AB', `${nibbles}.ip6.arpa`],
    ['2001:db8::ab', `${nibbles}.ip6.arpa`],
    ['::ffff:10.7.0.1', '1.0.7.10.in-addr.arpa'],
  ] as const) {
    assert.ok((await send('PUT', 'catalog/register', { Node: 'spelled', Address })).ok)
    assert.match(JSON.stringify((await queryDns(east.ports.dns, name, 'PTR')).answers), /spelled\.node/, Address)
  }
})

test('names in requests that Prometheus cannot tell apart are one series', async () => {
  for (const name of ['x%ff', 'x%fe']) await send('GET', `health/service/${name}`)
  for (const name of ['a-b', 'a.a', 'a_b']) assert.ok((await send('PUT', `event/fire/${name}`)).ok)
  const text = await scrape()
  assert.match(text, /^consul_health_service_query\{service="x\ufffd"\} 2$/m)
  assert.match(text, /^consul_serf_events_consul:event:a_b\S* 2$/m)
})
