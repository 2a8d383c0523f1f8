/** `/v1/agent/…`: this agent, its members, and its local services and checks (agent/agent_endpoint.go). */

import { quoteGo } from '../../../../base/go/quote.ts'
import { CHECKS_MAX, COPIED_TAG_BYTES_MAX } from '../../../../base/limits/table.ts'
import { messageOf } from '../../../../base/message-of.ts'
import {
  AGENT_SERVICE_FIELDS,
  compileFilter,
  HEALTH_CHECK_FIELDS,
  MEMBER_FIELDS,
  selectLazily,
} from '../../../../core/filter/filter.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { allOf, oneOf } from '../../../../model/acl/denial-sink.ts'
import type { NodeService } from '../../../../model/catalog/catalog.ts'
import { drainIdOf } from '../../../../model/catalog/drain-check.ts'
import { type CheckStatus, type HealthCheck, serviceCheckId } from '../../../../model/catalog/health.ts'
import { requestOrigin } from '../../../../model/catalog/origin.ts'
import { agentView } from '../../../../model/catalog/service-rules.ts'
import { ConsulError } from '../../../../model/errors.ts'
import { CHECKS_PROBLEM, COPIED_TAGS_PROBLEM, LONG_TEXT_LIMITS, tagBytes } from '../../../../model/request-limits.ts'
import { type Decode, struct, text } from '../../../../wire/json/decode.ts'
import { atDepth, type Depth, jsonMap, jsonText, jsonTextMap, jsonValue } from '../../../../wire/json/json.ts'
import { agentServiceJson, healthCheckJson } from '../../../../wire/json/rows.ts'
import type { Member, Self } from '../../../backend.ts'
import { decodeBody } from '../../decode/bodies.ts'
import {
  checkDefinitionBody,
  serviceDefinitionBody,
  serviceRegistrations,
  standaloneCheckRegistration,
} from '../../decode/definitions.ts'
import { recordIfEmptied } from '../../framework/denials.ts'
import { HttpError } from '../../framework/errors.ts'
import {
  done,
  type Exchange,
  json,
  jsonCompact,
  markFiltered,
  refuseNamespace,
  refusePartition,
} from '../../framework/exchange.ts'
import { COLLECTION, compactDocument, withCollection } from '../../framework/lists.ts'
import { isSwitchedOn, token } from '../../framework/options.ts'
import {
  authorizer,
  mayRead,
  permit,
  permitAgent,
  unknownCheck,
  vetCheckUpdate,
  vetServiceUpdate,
} from '../../framework/permit.ts'
import { runSlices } from '../../framework/slicer.ts'
import { refuseOtherNode } from './if-node.ts'
import { authorizeCheckRegistration, authorizeLocalOverrides, authorizeServiceRegistration } from './permit-local.ts'
import { listWithShared } from './shared-lists.ts'
import { sharesCheck, sharesService } from './shared-node.ts'
import { deregisterShared, registerSharedCheck, registerSharedService, renewShared } from './shared-writes.ts'

/** Sections of the response that are Go structs and keep their field order. The others are maps with sorted keys. */
const STRUCT_SECTIONS = new Set(['Config', 'Coord', 'Member'])

export async function self(exchange: Exchange): Promise<HttpResponse> {
  await permitAgent(exchange, 'read')
  const parts = Object.entries(exchange.backend.self.describe()).map(([name, part]) => {
    const body = name === 'Member' && part ? memberJson(part as Member) : jsonValue(part, STRUCT_SECTIONS.has(name))
    return `${jsonText(name)}:${body}`
  })
  return jsonCompact(exchange, `{${parts.join(',')}}`)
}

export async function members(exchange: Exchange): Promise<HttpResponse> {
  refusePartition(exchange)
  const can = await authorizer(exchange)
  const { params, backend } = exchange
  const wan = params.get('wan') !== ''
  const segment = params.get('segment')
  if (segment !== '' && segment !== '_all') {
    if (wan) throw new HttpError(400, 'Cannot provide a segment with wan=true')
    throw new HttpError(500, backend.self.noSegment(segment))
  }
  if (wan && !backend.self.inWan) return jsonCompact(exchange, 'null')
  const filter = compileFilter(params.get('filter'), MEMBER_FIELDS)
  const all = backend.self.members(wan ? 'wan' : 'lan')
  const readable = all.filter((member) => can.allowed('node', 'read', member.Name))
  recordIfEmptied(exchange, all, readable, allOf('node'))
  const shown = filter === undefined ? readable : await runSlices(exchange, filter.select(readable))
  const encode = (member: Member, depth: Depth) => atDepth(memberJson(member), depth)
  const list = { brackets: '[]', items: shown, encode, depth: exchange.depth } as const
  const response = withCollection(
    () => COLLECTION,
    list,
    (body) => ({ ...json(exchange, ''), body }),
  )
  return markFiltered(response, readable.length < all.length, token(exchange))
}

function memberJson(member: Member): string {
  return `{"Name":${jsonText(member.Name)},"Addr":${jsonText(member.Addr)},"Port":${member.Port},"Tags":${jsonTextMap(
    member.Tags,
  )},"Status":${member.Status},"ProtocolMin":${member.ProtocolMin},"ProtocolMax":${member.ProtocolMax},"ProtocolCur":${
    member.ProtocolCur
  },"DelegateMin":${member.DelegateMin},"DelegateMax":${member.DelegateMax},"DelegateCur":${member.DelegateCur}}`
}

export async function localServices(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const can = await authorizer(exchange)
  const filter = compileFilter(exchange.params.get('filter'), AGENT_SERVICE_FIELDS)
  const all = exchange.backend.self.services().map(({ service }) => service)
  const readable = all.filter(({ Service }) => can.allowed('service', 'read', Service))
  if (exchange.context.sharedNode !== undefined) {
    return listWithShared(exchange, {
      local: readable,
      hidesLocal: readable.length < all.length,
      withChecks: false,
      rowsOf: ({ Service }) => [Service],
      idOf: ({ ID }) => ID,
      *select(rows) {
        return filter === undefined ? rows : yield* filter.select(rows, agentView)
      },
      json: (service) => agentServiceJson(service, exchange.backend.self.datacenter),
    })
  }
  recordIfEmptied(exchange, all, readable, allOf('service'))
  const shown = filter === undefined ? readable : await runSlices(exchange, filter.select(readable, agentView))
  const byId = Object.fromEntries(shown.map((service) => [service.ID, service]))
  const response = compactDocument(exchange, shown, () =>
    jsonMap(byId, (service) => agentServiceJson(service, exchange.backend.self.datacenter)),
  )
  return markFiltered(response, readable.length < all.length, token(exchange))
}

export async function checks(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const can = await authorizer(exchange)
  const { self } = exchange.backend
  // Consul's `maint` would list a drain twice, so this list has only its mirror.
  const all = self.shownChecks().filter(({ CheckID }) => drainIdOf(CheckID) === undefined)
  const readable = all.filter((check) => mayRead(can, check, self.nodeName))
  const select = (rows: readonly HealthCheck[]) =>
    selectLazily(exchange.params.get('filter'), HEALTH_CHECK_FIELDS, rows)
  if (exchange.context.sharedNode !== undefined) {
    return listWithShared(exchange, {
      local: readable,
      hidesLocal: readable.length < all.length,
      withChecks: true,
      rowsOf: ({ Checks }) => Checks,
      idOf: ({ CheckID }) => CheckID,
      select,
      json: (check) => healthCheckJson(check, -1),
    })
  }
  const hasServiceChecks = all.some(({ ServiceName }) => ServiceName !== '')
  recordIfEmptied(exchange, all, readable, hasServiceChecks ? allOf('service') : oneOf('node', self.nodeName))
  const shown = await runSlices(exchange, select(readable))
  const byId = Object.fromEntries(shown.map((check) => [check.CheckID, check]))
  const response = compactDocument(exchange, shown, () => jsonMap(byId, (check) => healthCheckJson(check, -1)))
  return markFiltered(response, readable.length < all.length, token(exchange))
}

export async function join(exchange: Exchange): Promise<HttpResponse> {
  refusePartition(exchange)
  const { rest, params, backend } = exchange
  await permitAgent(exchange, 'write')
  await backend.self.join(rest, params.get('wan') !== '' && isSwitchedOn(params, 'wan') ? 'wan' : 'lan')
  return done()
}

export async function forceLeave(exchange: Exchange): Promise<HttpResponse> {
  refusePartition(exchange)
  const { rest, params, backend } = exchange
  await permit(exchange, 'operator', 'write')
  await backend.self.forceLeave(rest, isSwitchedOn(params, 'prune'), isSwitchedOn(params, 'wan') ? 'wan' : undefined)
  return done()
}

/** Returns the version. No permission is required. */
export function version(exchange: Exchange): HttpResponse {
  const { Revision, BuildDate, Version } = exchange.backend.self.describe('Config').Config as Record<string, string>
  return jsonCompact(
    exchange,
    `{"SHA":${jsonText(Revision ?? '')},"BuildDate":${jsonText(BuildDate ?? '')},` +
      `"HumanVersion":${jsonText(Version ?? '')},"FIPS":""}`,
  )
}

export async function leave(exchange: Exchange): Promise<HttpResponse> {
  await permitAgent(exchange, 'write')
  await exchange.backend.self.leave()
  return done()
}

export async function serviceRegister(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const { params, backend, context } = exchange
  const definition = (await decodeBody(exchange, serviceDefinitionBody))!
  const replace = params.get('replace-existing-checks')
  const replaceExistingChecks = params.has('replace-existing-checks') && (replace === '' || replace === 'true')
  if (context.sharedNode !== undefined) return registerSharedService(exchange, definition, replaceExistingChecks)
  const expand = () =>
    serviceRegistrations(definition, token(exchange), {
      replaceExistingChecks,
      scriptsAllowed: context.scriptsAllowed,
      services: backend.self.services().map(({ service }) => service),
      sidecarPorts: backend.self.sidecarPorts,
    })
  const registrations = expand()
  const [registration, sidecar] = registrations
  const caller = await authorizer(exchange)
  // A `sidecar_service` may have a token of its own.
  const sidecarOwner =
    sidecar === undefined || sidecar.token === registration!.token ? caller : await backend.authorize(sidecar.token)
  const authorize = () => {
    for (const each of registrations) {
      const can = each === sidecar ? sidecarOwner : caller
      authorizeServiceRegistration(can, backend.self, each)
      if (!context.acl.envoyOverridesUnrestricted) authorizeLocalOverrides(can, backend.self, each.service)
      const { service, checks, conditionalTags = [] } = each
      const tags = [...(service.Tags ?? []), ...conditionalTags.map(({ tag }) => tag)]
      const id = service.ID || service.Service
      const checkIds = checks.map(({ check }, at) => serviceCheckId(id, check.CheckID, at, checks.length))
      limitChecks(tags, replaceExistingChecks ? checkIds : [...checkIds, ...checkIdsOf(backend.self, id)])
    }
  }
  authorize()
  await backend.self.registerService(registration!, sidecar, () => {
    authorize()
    // A concurrent registration may have taken the sidecar's port meanwhile.
    return sidecar && expand()[1]
  })
  return done()
}

export async function serviceDeregister(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  if (exchange.rest === '') throw new HttpError(404, 'ServiceID missing')
  refuseOtherNode(exchange)
  const shared = sharesService(exchange, exchange.rest) && (await deregisterShared(exchange, exchange.rest, ''))
  if (shared) return shared
  const caller = await authorizer(exchange)
  vetServiceUpdate(caller, exchange, exchange.rest)
  const origin = requestOrigin(exchange.request.remote.host, caller.accessor)
  await ignoreNotFound(exchange.backend.self.deregisterService(exchange.rest, origin))
  return done()
}

export async function checkRegister(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const definition = (await decodeBody(exchange, checkDefinitionBody))!
  const shared = sharesService(exchange, definition.serviceId) && (await registerSharedCheck(exchange, definition))
  if (shared) return shared
  const { scriptsAllowed } = exchange.context
  const registration = standaloneCheckRegistration(definition, token(exchange), { scriptsAllowed })
  const { self } = exchange.backend
  const { ServiceID, CheckID } = registration.check
  const owner = () => self.services().find(({ service }) => service.ID === ServiceID)?.service
  const hasOwner = () => ServiceID === '' || owner() !== undefined
  const can = await authorizer(exchange)
  // Otherwise a service's token would be told that it lacks `node:write`.
  if (!can.all && !hasOwner()) throw new HttpError(404, `ServiceID ${quoteGo(ServiceID)} does not exist`)
  authorizeCheckRegistration(can, self, registration.check)
  if (ServiceID !== '') limitChecks(owner()?.Tags, [CheckID, ...checkIdsOf(self, ServiceID)])
  await self.registerCheck(registration).catch((error: unknown) => {
    throw hasOwner() ? error : new HttpError(404, messageOf(error))
  })
  return done()
}

/** A service is synced with all its checks, so the servers would refuse every sync. */
function limitChecks(tags: NodeService['Tags'] | undefined, checkIds: string[]): void {
  const { size } = new Set(checkIds)
  if (size > CHECKS_MAX) throw new HttpError(413, `Registration too large: ${CHECKS_PROBLEM}`)
  if (tagBytes(tags) * size > COPIED_TAG_BYTES_MAX)
    throw new HttpError(413, `Registration too large: ${COPIED_TAGS_PROBLEM}`)
}

function checkIdsOf(self: Self, serviceId: string): string[] {
  return self.checks().flatMap(({ check }) => (check.ServiceID === serviceId ? check.CheckID : []))
}

export async function checkDeregister(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  if (exchange.rest === '') throw new HttpError(404, 'CheckID missing')
  const shared = sharesCheck(exchange, exchange.rest) && (await deregisterShared(exchange, '', exchange.rest))
  if (shared) return shared
  const caller = await authorizer(exchange)
  vetCheckUpdate(caller, exchange, exchange.rest)
  const origin = requestOrigin(exchange.request.remote.host, caller.accessor)
  await ignoreNotFound(exchange.backend.self.deregisterCheck(exchange.rest, origin))
  return done()
}

/** Deregistering something that does not exist succeeds, as in Consul 1.8. Consul 1.16 responds with 404. */
async function ignoreNotFound(removal: Promise<void>): Promise<void> {
  try {
    await removal
  } catch (error) {
    if (!(error instanceof ConsulError) || error.code !== 'not-found') throw error
  }
}

export function checkPass(exchange: Exchange): Promise<HttpResponse> {
  return reportCheck(exchange, 'passing', exchange.params.get('note'))
}

export function checkWarn(exchange: Exchange): Promise<HttpResponse> {
  return reportCheck(exchange, 'warning', exchange.params.get('note'))
}

export function checkFail(exchange: Exchange): Promise<HttpResponse> {
  return reportCheck(exchange, 'critical', exchange.params.get('note'))
}

const checkReport: Decode<Partial<{ Status: string; Output: string }>> = struct<{ Status: string; Output: string }>(
  { Status: text, Output: text },
  { type: 'agent.checkUpdate' },
)

export async function checkUpdate(exchange: Exchange): Promise<HttpResponse> {
  const { Status = '', Output = '' } = (await decodeBody(exchange, checkReport, LONG_TEXT_LIMITS)) ?? {}
  if (Status !== 'passing' && Status !== 'warning' && Status !== 'critical') {
    throw new HttpError(400, `Invalid check status: '${Status}'`)
  }
  return reportCheck(exchange, Status, Output)
}

async function reportCheck(exchange: Exchange, status: CheckStatus, output: string): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const shared = sharesCheck(exchange, exchange.rest) && (await renewShared(exchange, status, output))
  if (shared) return shared
  const { rest: id, backend } = exchange
  const resolving = authorizer(exchange)
  const endDelay = resolving instanceof Promise ? backend.self.delayExpiry(id) : undefined
  let updating: Promise<void>
  try {
    vetCheckUpdate(await resolving, exchange, id)
    updating = backend.self.updateCheck(id, status, output, token(exchange))
  } finally {
    endDelay?.()
  }
  await updating.catch((error: unknown) => {
    throw backend.self.checks().some(({ check }) => check.CheckID === id) ? error : unknownCheck(id)
  })
  return done()
}

/** Returns information about the agent's host. */
export async function hostInfo(exchange: Exchange): Promise<HttpResponse> {
  await permit(exchange, 'operator', 'read')
  return jsonCompact(exchange, jsonValue(await exchange.backend.self.hostInfo(), true))
}

export async function diagnostics(exchange: Exchange): Promise<HttpResponse> {
  const query = { Token: token(exchange), Brief: exchange.params.has('brief') }
  return jsonCompact(exchange, JSON.stringify(await exchange.backend.self.diagnostics.withServers(query)))
}
