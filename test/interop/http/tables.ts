/**
 * The request tables that are sent to both Proconsul and Consul, each to a fresh pair of agents. A table's responses
 * are recorded under its name (recording.ts).
 */
import { GOLDEN_REQUESTS } from '../../support/http-requests.ts'
import type { Request } from '../harness/request-table.ts'
import { randomRequests } from './random-requests.ts'
import { randomRoutes } from './random-routes.ts'
import { randomWrites } from './random-writes.ts'
import { AGENT_REQUESTS } from './requests/agent.ts'
import { CACHE_REQUESTS } from './requests/cache.ts'
import { CATALOG_REQUESTS } from './requests/catalog.ts'
import { CONFIG_REQUESTS } from './requests/config.ts'
import { FILTER_REQUESTS, randomFilters } from './requests/filter.ts'
import { HEALTH_REQUESTS } from './requests/health.ts'
import { INTENTION_REQUESTS } from './requests/intention.ts'
import { KV_REQUESTS } from './requests/kv.ts'
import { LARGE_REQUESTS } from './requests/large.ts'
import { MALFORMED_REQUESTS } from './requests/malformed.ts'
import { OPERATOR_REQUESTS } from './requests/operator.ts'
import { OVERVIEW_REQUESTS } from './requests/overview.ts'
import { PROTOCOL_REQUESTS } from './requests/protocol.ts'
import { QUERY_REQUESTS } from './requests/query.ts'
import { SESSION_REQUESTS } from './requests/session.ts'
import { TXN_REQUESTS } from './requests/txn.ts'

/** Set INTEROP_SEED for different random requests. */
export const SEED = Number(process.env.INTEROP_SEED ?? 1)
const RANDOM_REQUESTS = 600
const RANDOM_FILTERS = 600
/** Random requests in addition to those that cover every route once. Set INTEROP_COUNT for more. */
const RANDOM_ROUTES = Number(process.env.INTEROP_COUNT ?? 1500)
export const ROUTE_REQUESTS: readonly Request[] = randomRoutes(SEED, RANDOM_ROUTES)

/** Consul redirects writes to such keys, which loses them. */
const LOST = '/v1/kv/a//b'

export const TABLES: Readonly<Record<string, readonly Request[]>> = {
  // Since 1.16, Consul requires a port for Connect-native services; Proconsul still accepts them without one.
  golden: GOLDEN_REQUESTS.filter(({ url }) => url !== LOST).map(({ save, body, ...rest }) => ({
    ...rest,
    saveId: save,
    body: body?.replace('"Connect":{"Native":true}', '"Port":4,$&'),
  })),
  kv: KV_REQUESTS,
  catalog: CATALOG_REQUESTS,
  health: HEALTH_REQUESTS,
  filter: FILTER_REQUESTS,
  session: SESSION_REQUESTS,
  config: CONFIG_REQUESTS,
  intention: INTENTION_REQUESTS,
  txn: TXN_REQUESTS,
  query: QUERY_REQUESTS,
  overview: OVERVIEW_REQUESTS,
  operator: OPERATOR_REQUESTS,
  cache: CACHE_REQUESTS,
  agent: AGENT_REQUESTS,
  malformed: MALFORMED_REQUESTS,
  large: LARGE_REQUESTS,
  protocol: PROTOCOL_REQUESTS,
}

/** Generated from the seed. */
export const RANDOM_TABLES: Readonly<Record<string, readonly Request[]>> = {
  'random-filter': randomFilters(SEED, RANDOM_FILTERS),
  'random-newer': randomWrites(SEED, RANDOM_REQUESTS),
  'random-requests': randomRequests(SEED, RANDOM_REQUESTS),
  'random-routes': ROUTE_REQUESTS,
}
