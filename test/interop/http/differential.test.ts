/**
 * Differential test of the HTTP API: Consul 1.16.4 and Proconsul run in dev mode with the same node name and get the
 * same requests in the same order. Any difference that is not listed in known-differences.ts fails.
 *
 * REAL_CONSUL_1_16 names Consul's binary; without it, recorded responses are used. When a table changes, record it
 * again by name:
 *
 *     REAL_CONSUL_1_16=/path/to/consul INTEROP_RECORD=kv,txn node --conditions=proconsul-source --test test/interop/http/differential.test.ts
 */

import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite, test } from 'node:test'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { SideBySide } from '../harness/differential.ts'
import { IGNORED_FIELDS, type IgnoredField } from '../harness/ignored-fields.ts'
import { CACHED_AGE, EARLY_HIT, KNOWN_DIFFERENCES, type KnownDifference } from '../harness/known-differences.ts'
import { ELSEWHERE, OpenApiChecker } from '../harness/openapi-check.ts'
import { Recording } from '../harness/recording.ts'
import { get, type Request } from '../harness/request-table.ts'
import { missing } from './random-routes.ts'
import { RANDOM_TABLES, ROUTE_REQUESTS, SEED, TABLES } from './tables.ts'

const real = process.env.REAL_CONSUL_1_16
/** The tables to record. If set, all others are skipped. */
const tablesToRecord = process.env.INTEROP_RECORD?.split(',')

const ARGS = ['-dev', '-node=x', '-log-level=err', '-hcl=enable_central_service_config = true']
// Fixed node IDs. An unknown node name is tried as an ID prefix, so a random ID might match `b2`.
const OUR_ID = '-node-id=77777777-7777-4777-8777-777777777777'
const REAL_ID = '-node-id=99999999-9999-4999-8999-999999999999'

/** Operations that no table gets a successful response from. The tests of their subjects cover them. */
const NEVER_SUCCESSFUL = [
  // Left out in random-routes.ts.
  'GET /v1/agent/metrics/certificates',
  'GET /v1/agent/metrics/stream',
  'GET /v1/agent/connect/ca/roots',
  'GET /v1/agent/connect/ca/leaf/{service}',
  'DELETE /v1/operator/autopilot/missing/{server}',
  'POST /v1/operator/raft/skip-entry',
  'POST /v1/operator/raft/transfer-leader',
  'GET /debug/pprof/trace',
  // They need a valid read, a mesh, a metrics backend or a peer.
  'GET /v1/follow',
  'GET /v1/internal/ui/service-topology/{service}',
  'GET /v1/internal/ui/metrics-proxy/{path}',
  'POST /v1/peering/token',
  'POST /v1/peering/establish',
]

/** It depends on the interval of metrics, so it does not occur in every run. */
const NAN_GAUGE: KnownDifference = {
  request: /^GET .*metrics/,
  reason: 'Consul cannot encode its metrics while a gauge is NaN',
  applies: (ours, theirs) => ours.status === 200 && theirs.body.includes('json: unsupported value: NaN'),
}

suite('HTTP API compared with Consul', () => {
  const described = new OpenApiChecker()
  const used = new Set<KnownDifference | IgnoredField>()

  for (const [table, requests] of Object.entries({ ...TABLES, ...RANDOM_TABLES })) {
    const isRecorded = Recording.exists(table) && !(table in RANDOM_TABLES && SEED !== 1)
    const other = !isRecorded && NO_CONSUL_1_16
    const skip = tablesToRecord !== undefined && !tablesToRecord.includes(table) ? 'not to be recorded' : other
    test(`${table}: ${requests.length} requests get the same responses`, { skip }, async () => {
      const found = await compare(table, requests)
      assert.equal(found.length, 0, `${found.length} differ:\n${found.join('\n')}`)
    })
  }

  async function compare(table: string, requests: readonly Request[]): Promise<string[]> {
    const starts = [startAgentProcess([...ARGS, OUR_ID])]
    if (real !== undefined) {
      starts.push(startAgentProcess([...ARGS, REAL_ID, '-hcl=ports { grpc_tls = -1 }'], { command: real }))
    }
    try {
      const [ours, live] = await Promise.all(starts)
      const theirs = live ?? Recording.of(table)
      assert.ok(theirs, `${table} was never recorded`)
      const both = new SideBySide(ours!, theirs, [...KNOWN_DIFFERENCES, NAN_GAUGE, CACHED_AGE, EARLY_HIT])
      both.onResponse = (side, request, response) => {
        if (side === 'ours') described.check(request, response)
      }
      await both.begin()
      const found = await both.differences(requests)
      both.close()
      for (const each of [...both.used, ...both.smoothed]) used.add(each)
      if (tablesToRecord?.includes(table)) both.record(table, requests)
      return found
    } finally {
      for (const start of await Promise.allSettled(starts)) if (start.status === 'fulfilled') await start.value.kill()
    }
  }

  test('every response matches the OpenAPI description', { skip: tablesToRecord !== undefined }, () => {
    const problems = described.violations()
    assert.equal(problems.length, 0, `${problems.length} faults:\n${problems.join('\n')}`)
  })

  const isFullRun = tablesToRecord === undefined && real !== undefined
  test('every described operation was requested', {
    skip: NO_CONSUL_1_16 || (!isFullRun && 'only some tables are compared'),
  }, () => {
    const uncovered = described.uncovered().filter((operation) => !ELSEWHERE.test(operation))
    assert.deepEqual(uncovered.sort(), NEVER_SUCCESSFUL.toSorted())
  })

  test('every known difference still occurs', {
    skip: NO_CONSUL_1_16 || (!isFullRun && 'only some tables are compared'),
  }, () => {
    assert.deepEqual(
      [...KNOWN_DIFFERENCES, ...IGNORED_FIELDS].filter((each) => !used.has(each)).map(({ reason }) => reason),
      [],
    )
  })
})

/** A server with a fixed status, header and body for each path. */
async function fake(responses: Record<string, { status?: number; header?: [string, string]; body?: string }>) {
  const server = createServer((request, response) => {
    const { status = 200, header = ['X-A', 'b'], body = '' } = responses[request.url!]!
    response.sendDate = false
    response.setHeader('X-Consul-Query-Backend', 'streaming')
    response.setHeader(...header).writeHead(status)
    response.end(body)
  })
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  const { port } = server.address() as AddressInfo
  const ports = { http: port, dns: 1, server: 1, serfLan: 1, serfWan: 1, grpc: 1, grpcTls: 1 }
  return { agent: { ports } as AgentProcess, close: () => server.close() }
}

test('the requests cover every route, method and described parameter', () => {
  assert.deepEqual(missing(ROUTE_REQUESTS), [])
  // Check that gaps are detected.
  const [first, ...others] = missing(ROUTE_REQUESTS.filter(({ url }) => !url.startsWith('/v1/status/')))
  assert.deepEqual([first, others.length], ['GET /v1/status/leader', 3])
})

test("a virtual IP that only one agent has synced yet is no difference in a local service's health", async () => {
  const path = '/v1/agent/health/service/id/'
  const health = (TaggedAddresses: object) => ({ body: JSON.stringify({ Service: { ID: 'p', TaggedAddresses } }) })
  const address = { Address: '240.0.0.2', Port: 1000 }
  const ours = await fake({ [`${path}virtual`]: health({}), [`${path}wan`]: health({}) })
  const theirs = await fake({
    [`${path}virtual`]: health({ 'consul-virtual': address }),
    [`${path}wan`]: health({ wan: address }),
  })
  const both = new SideBySide(ours.agent, theirs.agent, [])
  const found = await both.differences(get(path, ['virtual', 'wan']))
  for (const each of [both, ours, theirs]) each.close()
  assert.deepEqual(
    found.map((line) => line.split('\n')[0]),
    [`GET ${path}wan`],
  )
})

test('only the first request for a streamed result may be a cache hit in Consul alone', async () => {
  const url = '/v1/health/service/web?cached'
  const ours = await fake({ [url]: { header: ['X-Cache', 'MISS'] } })
  const theirs = await fake({ [url]: { header: ['X-Cache', 'HIT'] } })
  const both = new SideBySide(ours.agent, theirs.agent, [EARLY_HIT])
  const [first, second] = [await both.differences(get(url, [''])), await both.differences(get(url, ['']))]
  for (const each of [both, ours, theirs]) each.close()
  assert.deepEqual([first.length, second.length], [0, 1])
})

test('the comparison detects exactly the differences in status, headers, body, IDs and index order', async () => {
  const id = (digit: string) => `${digit.repeat(8)}-0000-0000-0000-000000000000`
  const row = (index: number, own: string) => ({ body: `{"ID": "${own}", "ModifyIndex": ${index}}` })
  const same = { '/same': { body: 'x' }, '/status': {}, '/header': {}, '/body': { body: 'x' } }
  const ours = await fake({
    ...same,
    '/1': row(5, id('a')),
    '/2': row(6, id('b')),
    '/3': row(7, id('a')),
    '/4': row(8, id('c')),
  })
  const theirs = await fake({
    '/same': { body: 'x' },
    '/status': { status: 201 },
    '/header': { header: ['x-a', 'b'] },
    '/body': { body: 'y' },
    '/1': row(50, id('d')),
    '/2': row(70, id('e')),
    '/3': row(71, id('e')),
    '/4': row(60, id('f')),
  })
  const both = new SideBySide(ours.agent, theirs.agent, [])
  const found = await both.differences(get('', ['/same', '/status', '/header', '/body', '/1', '/2', '/3', '/4', '/1']))
  both.close()
  ours.close()
  theirs.close()
  assert.deepEqual(
    found.map((line) => line.split('\n')[0]),
    ['GET /status', 'GET /header', 'GET /body', 'GET /3', 'GET /4'],
  )
})
