/**
 * `/v1/agent/health/service/…`: the health of a local service, for load balancers that only check the status code: 200
 * passing, 429 warning, 503 critical or in maintenance, 404 unknown (agent/agent_endpoint.go).
 */

import type { Authorizer } from '../../../../core/acl/authorizer.ts'
import { requirePermission } from '../../../../core/acl/denied.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { NodeService } from '../../../../model/catalog/catalog.ts'
import { type HealthCheck, NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from '../../../../model/catalog/health.ts'
import { jsonItems, jsonText } from '../../../../wire/json/json.ts'
import { agentHealthCheckJson, agentServiceJson } from '../../../../wire/json/rows.ts'
import type { Self } from '../../../backend.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, jsonCompact, refuseNamespace } from '../../framework/exchange.ts'
import { compactDocument } from '../../framework/lists.ts'
import { authorizer, mayRead, permit } from '../../framework/permit.ts'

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
  const found = backend.self.services().find(({ service }) => service.ID === rest)
  if (found === undefined) {
    const reason = `ServiceId ${rest} not found`
    const unknown = '{"AggregatedStatus":"critical","Service":null,"Checks":null}'
    const response = wantsText(exchange) ? text(NOT_FOUND, reason) : jsonCompact(exchange, unknown, NOT_FOUND)
    return withReason(response, reason)
  }
  requirePermission(can, 'service', 'read', found.service.Service)
  const { code, status, json } = healthOf(backend.self, can, found.service)
  return withReason(
    wantsText(exchange) ? text(code, status) : compactDocument(exchange, found.service, json, code),
    status,
  )
}

export async function serviceHealthByName(exchange: Exchange): Promise<HttpResponse> {
  const { rest, backend } = exchange
  if (rest === '') throw new HttpError(500, 'Missing service Name')
  refuseNamespace(exchange)
  const authorizer = await permit(exchange, 'service', 'read', rest)
  let code = NOT_FOUND
  let status = `ServiceName ${rest} Not Found`
  const instances: ServiceHealth[] = []
  for (const { service } of backend.self.services()) {
    if (service.Service !== rest) continue
    const health = healthOf(backend.self, authorizer, service)
    instances.push(health)
    // The worst instance wins; higher codes are worse.
    if (code === NOT_FOUND || code < health.code) {
      code = health.code
      status = health.status
    }
  }
  const encode = () => `[${instances.map(({ json }) => json()).join(',')}]`
  return withReason(
    wantsText(exchange) ? text(code, status) : compactDocument(exchange, instances, encode, code),
    status,
  )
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
function healthOf(self: Self, authorizer: Authorizer, service: NodeService): ServiceHealth {
  const checks = self
    .checks()
    .map(({ check }) => check)
    .filter(({ ServiceID }) => ServiceID === service.ID || ServiceID === '')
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
