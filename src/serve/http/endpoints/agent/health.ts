/**
 * `/v1/agent/health/service/…`: the health of a local service, for load balancers that only check the status code: 200
 * passing, 429 warning, 503 critical or in maintenance, 404 unknown (agent/agent_endpoint.go).
 */

import { SliceCounter, type Slices } from '../../../../base/slices.ts'
import type { Authorizer } from '../../../../core/acl/authorizer.ts'
import { requirePermission } from '../../../../core/acl/denied.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { NodeService } from '../../../../model/catalog/catalog.ts'
import { type HealthCheck, NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from '../../../../model/catalog/health.ts'
import type { SharedInstance, SharedInstancesRequest } from '../../../../model/catalog/shared-node.ts'
import { atDepth, type Depth, jsonItems, jsonText } from '../../../../wire/json/json.ts'
import { agentHealthCheckJson, agentServiceJson } from '../../../../wire/json/rows.ts'
import type { Self } from '../../../backend.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, json, jsonCompact, refuseNamespace } from '../../framework/exchange.ts'
import { COLLECTION, compactDocument, withCollection } from '../../framework/lists.ts'
import { authorizer, mayRead, permit } from '../../framework/permit.ts'
import { runSlices } from '../../framework/slicer.ts'
import { recordLocalLookup } from '../../framework/uses.ts'
import { readShared, sharesService } from './shared-node.ts'

const STATUS_CODES: Record<string, number> = { passing: 200, warning: 429 }
const UNHEALTHY = 503
const NOT_FOUND = 404

interface ServiceHealth {
  service: NodeService
  code: number
  /** The aggregated status; "" if a check has an unknown status. */
  status: string
  json(): string
}

export async function serviceHealthById(exchange: Exchange): Promise<HttpResponse> {
  const { rest, backend } = exchange
  // Consul intends a 400 here, but its error handling does not recognise the error.
  if (rest === '') throw new HttpError(500, 'Missing serviceID')
  refuseNamespace(exchange)
  const can = await authorizer(exchange)
  const [shared] = sharesService(exchange, rest) ? await sharedInstances(exchange, { ServiceID: rest }) : []
  await backend.self.whenDrainsKnown?.()
  const found = shared ?? localInstances(backend.self, ({ ID }) => ID === rest)[0]
  if (found === undefined) {
    const reason = `ServiceId ${rest} not found`
    const unknown = '{"AggregatedStatus":"critical","Service":null,"Checks":null}'
    const response = wantsText(exchange) ? text(NOT_FOUND, reason) : jsonCompact(exchange, unknown, NOT_FOUND)
    return withReason(response, reason)
  }
  requirePermission(can, 'service', 'read', found.Service.Service)
  recordLocalLookup(exchange, found.Service.Service)
  const { code, status, json: encode } = healthOf(backend.self, can, found)
  return withReason(
    wantsText(exchange) ? text(code, status) : compactDocument(exchange, found.Service, encode, code),
    status,
  )
}

export async function serviceHealthByName(exchange: Exchange): Promise<HttpResponse> {
  const { rest, backend } = exchange
  if (rest === '') throw new HttpError(500, 'Missing service Name')
  refuseNamespace(exchange)
  const authorizer = await permit(exchange, 'service', 'read', rest)
  recordLocalLookup(exchange, rest)
  let code = NOT_FOUND
  let status = `ServiceName ${rest} Not Found`
  const shared = await sharedInstances(exchange, { ServiceName: rest })
  await backend.self.whenDrainsKnown?.()
  const found = localInstances(backend.self, ({ Service }) => Service === rest).concat(shared)
  const instances = await runSlices(exchange, healthOfAll(backend.self, authorizer, found))
  for (const health of instances) {
    // The worst instance wins; higher codes are worse.
    if (code === NOT_FOUND || code < health.code) {
      code = health.code
      status = health.status
    }
  }
  if (wantsText(exchange)) return withReason(text(code, status), status)
  const encode = (health: ServiceHealth, depth: Depth) => atDepth(health.json(), depth)
  const response = withCollection(
    () => COLLECTION,
    { brackets: '[]', items: instances, encode, depth: exchange.depth },
    (body) => ({ ...json(exchange, '', code), body }),
  )
  return withReason(response, status)
}

function* healthOfAll(self: Self, authorizer: Authorizer, instances: SharedInstance[]): Slices<ServiceHealth[]> {
  const found: ServiceHealth[] = []
  const slice = new SliceCounter()
  for (const instance of instances) {
    found.push(healthOf(self, authorizer, instance))
    if (slice.full()) yield
  }
  return found
}

/** Each has the node's checks too. */
function localInstances(self: Self, isSelected: (service: NodeService) => boolean): SharedInstance[] {
  const checks = self.shownChecks()
  const services = self.services().map(({ service }) => service)
  return services.filter(isSelected).map((Service) => ({
    Service,
    Checks: checks.filter(({ ServiceID }) => ServiceID === Service.ID || ServiceID === ''),
  }))
}

async function sharedInstances(
  exchange: Exchange,
  selection: Partial<SharedInstancesRequest>,
): Promise<SharedInstance[]> {
  if (exchange.context.sharedNode === undefined) return []
  return (await readShared(exchange, { ...selection, WithChecks: true })).Instances
}

function wantsText({ request, params }: Exchange): boolean {
  return request.header('accept')?.startsWith('text/plain') || params.get('format') === 'text'
}

function text(code: number, status: string): HttpResponse {
  return { status: code, headers: ['Content-Type', 'text/plain', 'Vary', 'Accept-Encoding'], body: status }
}

/** The reason contains request input, so control characters are removed before it goes into a header. */
function withReason(response: HttpResponse, reason: string): HttpResponse {
  if (reason === '') return response
  response.headers.push('X-Consul-Reason', reason.replace(/[\r\n]/g, ' ').replace(/[\0-\x1f\x7f]/g, '?'))
  return response
}

/**
 * Aggregates the service's checks and the node's. Node checks always affect the status but are listed only if readable.
 */
function healthOf(
  self: Self,
  authorizer: Authorizer,
  { Service: service, Checks: checks }: SharedInstance,
): ServiceHealth {
  const status = aggregate(checks)
  const code = STATUS_CODES[status] ?? UNHEALTHY
  const readable = checks.filter((check) => mayRead(authorizer, check, self.nodeName))
  const list = () => `[${jsonItems(readable, agentHealthCheckJson)}]`
  return {
    service,
    code,
    status,
    json: () =>
      `{"AggregatedStatus":${jsonText(status)},"Service":${agentServiceJson(service, self.datacenter)},"Checks":${list()}}`,
  }
}

/** The precedence is maintenance, critical, warning, passing. No checks means passing. */
function aggregate(checks: HealthCheck[]): string {
  let worst = 'passing'
  let maintenance = false
  for (const { CheckID, Status } of checks) {
    if (CheckID === NODE_MAINTENANCE || CheckID.startsWith(SERVICE_MAINTENANCE_PREFIX)) maintenance = true
    else if (Status === 'critical') worst = 'critical'
    else if (Status === 'warning') worst = worst === 'critical' ? worst : 'warning'
    else if (Status !== 'passing') return ''
  }
  return maintenance ? 'maintenance' : worst
}
