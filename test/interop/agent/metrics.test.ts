/**
 * Compares metric names and labels with Consul's: both agents get the same requests, and then their Prometheus output
 * is compared. Values are compared only where the requests alone determine them.
 */

import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { AgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { type Pair, startPair } from '../clients/differential.ts'
import { SideBySide } from '../harness/differential.ts'
import { KNOWN_DIFFERENCES } from '../harness/known-differences.ts'
import { ask, get, put, type Request } from '../harness/request-table.ts'
import { QUERY_REQUESTS } from '../http/requests/query.ts'
import { TXN_REQUESTS } from '../http/requests/txn.ts'

const real = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16

const SETTLE_MS = 20_000
const POLL_MS = 200

/** The metric of the last request in `SideBySide.begin`. */
const LAST_OF_BEGIN = 'consul_api_http_count{method="DELETE",path="v1_kv_"}'

const ARGS = [
  ...['-dev', '-node=x', '-log-level=err'],
  '-hcl=telemetry { prometheus_retention_time = "1h" disable_hostname = true }',
]

const BODY = { Node: 'm', Address: '10.0.0.1', Service: { Service: 'web', Tags: ['a', 'b'] } }
const REQUESTS: Request[] = [
  put('/v1/catalog/register', BODY),
  put('/v1/catalog/register', { Node: '' }),
  ...['health', 'catalog'].flatMap((group) =>
    get(`/v1/${group}/`, [
      ...['service/web', 'service/none', 'service/web?tag=b&tag=a', 'service/web?stale', 'connect/web', 'connect/none'],
      ...['service/web?consistent', 'service/web?dc=none', 'service/', 'service/web?filter=((', 'service/web?wait=x'],
    ]),
  ),
  ...get('/v1/health/', ['ingress/none', 'node/m', 'state/any', 'checks/web']),
  ...get('/v1/catalog/', ['nodes', 'nodes?dc=none', 'services', 'datacenters']),
  ...get('/v1/catalog/', ['node/m', 'node/', 'node-services/m', 'gateway-services/m']),
  put('/v1/session/create', { TTL: '1h' }, { saveId: 's' }),
  put('/v1/session/renew/{s}'),
  put('/v1/kv/m?acquire={s}', 'v'),
  ...get('/v1/kv/', ['m', 'm?consistent', '?recurse', 'none']),
  put('/v1/config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' }),
  ...get('/v1/config/', ['service-defaults/web', 'service-defaults']),
  ...get('/v1/discovery-chain/', ['web']),
  ask('DELETE', '/v1/config/service-defaults/web'),
  // Omits invalid operations, which Consul rejects before counting them.
  ...TXN_REQUESTS.filter(({ body }) => !/"(Intention|Unknown)"/i.test(String(body))),
  ...QUERY_REQUESTS.filter(({ body }) => body !== 'null '),
  put('/v1/catalog/register', BODY),
  // Last, because cached results are refreshed in the background after every change.
  ...['', ''].flatMap(() =>
    get('/v1/', [
      ...['health/service/web?cached', 'health/service/none?cached', 'health/service/web?cached&tag=a'],
      ...['catalog/service/web?cached', 'catalog/services?cached', 'catalog/datacenters?cached'],
      ...['discovery-chain/web?cached', 'query/none/execute?cached'],
    ]),
  ),
]

/** Determined by the requests alone, so the values must match. */
const NUMBERS =
  /^consul_((client_api|catalog_(service|connect)_|health_(connect|ingress)_|txn_|session_(renew|apply|ttl_active)|kvs_apply|prepared_query_apply|discovery_chain|consul_cache_\w+_(hit|miss_new))|config_entry_(get|list|delete)_|api_http)/
/** Only the names must match. */
const NAMES =
  /^consul_(client_rpc|prepared_query|config_entry|consul_cache|health_|dns|raft_(state|barrier|verify)|leader_)/
/** Metrics that are not compared, and why. */
const NOT_COMPARED: readonly [RegExp, why: string][] = [
  [/^consul_consul_cache_connect_ca/, 'the agents cache CA roots differently'],
  [
    /^consul_(consul_cache_health_services|health_service_query)/,
    'Consul serves cached health from the streaming backend',
  ],
  [
    /^consul_client_rpc_error_catalog_nodes/,
    'Consul counts invalid parameters but not failures; Proconsul does the reverse, as for other endpoints',
  ],
  [/^consul_api_http_count.*"v1_agent_metrics"/, 'Proconsul’s response already counts the request that it answers'],
]

async function readMetrics(agent: AgentProcess): Promise<Map<string, number>> {
  const { body } = await agent.http('GET', '/v1/agent/metrics?format=prometheus')
  const found = new Map<string, number>()
  for (const line of body.split('\n')) {
    const [, name, labels = '', value] = /^(\w[\w:]*)(\{.*\})? (\S+)$/.exec(line) ?? []
    if (name === undefined || labels.includes('quantile=') || name.endsWith('_sum')) continue
    // Proconsul also exports metrics that are still 0.
    if (value !== '0' && !NOT_COMPARED.some(([pattern]) => pattern.test(name + labels)))
      found.set(name + labels, Number(value))
  }
  return found
}

suite('metrics side by side', { skip }, () => {
  let pair: Pair
  before(async () => {
    pair = await startPair(ARGS, real)
  })
  after(() => pair?.stop())

  test('the same requests produce the same metrics', async () => {
    const both = new SideBySide(pair.ours, pair.theirs!, KNOWN_DIFFERENCES)
    await both.begin()
    // Some metrics are recorded just after their response; wait for that of the last setup request.
    const deadline = Date.now() + SETTLE_MS
    let before = await Promise.all(pair.all().map(readMetrics))
    while (!before.every((each) => each.has(LAST_OF_BEGIN)) && Date.now() < deadline) {
      await delay(POLL_MS)
      before = await Promise.all(pair.all().map(readMetrics))
    }
    // The responses are compared in other tests.
    await both.differences(REQUESTS.map((each) => ({ ...each, loose: true })))
    both.close()
    for (const end = Date.now() + SETTLE_MS; ; await delay(POLL_MS)) {
      const after = await Promise.all(pair.all().map(readMetrics))
      const [ours, theirs] = after.map((each, i) => comparable(each, before[i]!))
      if (JSON.stringify(ours) === JSON.stringify(theirs)) break
      if (Date.now() > end) assert.deepEqual(ours, theirs)
    }
  })
})

/** The metric names, with their increase where the requests alone determine it. */
function comparable(after: Map<string, number>, before: Map<string, number>): [string, number | null][] {
  return [...after]
    .filter(([name]) => NAMES.test(name) || NUMBERS.test(name))
    .map(([name, count]): [string, number | null] => [
      name,
      NUMBERS.test(name) ? count - (before.get(name) ?? 0) : null,
    ])
    .filter(([, count]) => count !== 0)
    .sort(([a], [b]) => (a < b ? -1 : 1))
}
