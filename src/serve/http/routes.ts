/** The route table: Consul's endpoints (agent/http_register.go) and a few of our own, from their declarations. */

import { ACL_ENDPOINTS, INTERNAL_ACL_ENDPOINTS } from './endpoints/acl/routes.ts'
import {
  FEATURES_ENDPOINT,
  followEndpoint,
  openApiEndpoint,
  PROFILER_ENDPOINTS,
} from './endpoints/agent/meta-routes.ts'
import { AGENT_ENDPOINTS, EVENT_ENDPOINTS } from './endpoints/agent/routes.ts'
import {
  CATALOG_ENDPOINTS,
  COORDINATE_ENDPOINTS,
  HEALTH_ENDPOINTS,
  QUERY_ENDPOINTS,
} from './endpoints/catalog/routes.ts'
import { KV_ENDPOINTS, SESSION_ENDPOINTS, TXN_ENDPOINTS } from './endpoints/kv/routes.ts'
import {
  CONFIG_ENDPOINTS,
  CONNECT_ENDPOINTS,
  DISCOVERY_CHAIN_ENDPOINTS,
  FEDERATION_ENDPOINTS,
  PEERING_ENDPOINTS,
  VIRTUAL_IP_ENDPOINTS,
} from './endpoints/mesh/routes.ts'
import { USE_ENDPOINTS } from './endpoints/operator/callers.ts'
import { OPERATOR_ENDPOINTS, SNAPSHOT_ENDPOINTS, STATUS_ENDPOINTS } from './endpoints/operator/routes.ts'
import { UI_ENDPOINTS } from './endpoints/ui/routes.ts'
import { type Route, toRoute } from './framework/endpoint.ts'

/**
 * Routing does not depend on the order of this list, but the recorded interop tests do: they generate their requests
 * from it with a fixed random seed.
 */
export const ROUTES: readonly Route[] = [
  ...ACL_ENDPOINTS,
  ...AGENT_ENDPOINTS,
  ...CATALOG_ENDPOINTS,
  ...CONFIG_ENDPOINTS,
  ...CONNECT_ENDPOINTS,
  ...COORDINATE_ENDPOINTS,
  ...FEDERATION_ENDPOINTS,
  ...DISCOVERY_CHAIN_ENDPOINTS,
  ...EVENT_ENDPOINTS,
  followEndpoint(() => ROUTES),
  ...HEALTH_ENDPOINTS,
  ...UI_ENDPOINTS,
  ...VIRTUAL_IP_ENDPOINTS,
  ...INTERNAL_ACL_ENDPOINTS,
  ...KV_ENDPOINTS,
  ...OPERATOR_ENDPOINTS,
  ...PEERING_ENDPOINTS,
  ...QUERY_ENDPOINTS,
  ...SESSION_ENDPOINTS,
  ...STATUS_ENDPOINTS,
  ...SNAPSHOT_ENDPOINTS,
  ...PROFILER_ENDPOINTS,
  FEATURES_ENDPOINT,
  openApiEndpoint(() => ROUTES),
  ...TXN_ENDPOINTS,
  ...USE_ENDPOINTS,
].map(toRoute)
