/**
 * JSON encoding of store and agent rows, with the field order, omissions (`json:",omitempty"`) and nulls of Consul
 * 1.16.4 (agent/structs/structs.go, api/agent.go, serf's Member). All functions are pure. The encodings of store rows
 * are cached by row identity.
 */

import type { Node, NodeService, ServiceNode } from '../../model/catalog/catalog.ts'
import { apiHealthCheck, type HealthCheck, healthCheck, NO_CHECK } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { node } from '../../model/catalog/node.ts'
import { apiService, nodeService, serviceNode } from '../../model/catalog/service.ts'
import { isProxyOrGateway } from '../../model/catalog/service-rules.ts'
import { omit } from '../../model/field-tables.ts'
import { list, plainStruct, pointer } from '../../model/fields.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import type { Session } from '../../model/kv/session.ts'
import { apiProxyConfig, apiUpstream } from '../../model/mesh/proxy.ts'
import { jsonOf } from './fields.ts'
import {
  atDepth,
  COMPACT,
  type Depth,
  FRAGMENTS_MAX,
  fragments,
  jsonBytes,
  jsonText,
  jsonTextMap,
  jsonTexts,
  lineBreak,
} from './json.ts'

const NO_TEXTS: readonly string[] = []

/**
 * Encodes a KV entry. The compact and the pretty-printed layout are both written by hand, because this is the most
 * frequent response.
 */
export function kvJson(entry: DirEntry, depth: Depth): string {
  const session = entry.Session === '' ? '' : jsonText(entry.Session)
  const { ExpiresAt } = entry
  if (depth === 1 && ExpiresAt === undefined) {
    return `{
        "LockIndex": ${entry.LockIndex},
        "Key": ${jsonText(entry.Key)},
        "Flags": ${entry.Flags},
        "Value": ${jsonBytes(entry.Value)},${session === '' ? '' : `\n        "Session": ${session},`}
        "CreateIndex": ${entry.CreateIndex},
        "ModifyIndex": ${entry.ModifyIndex}
    }`
  }
  const expiry = ExpiresAt === undefined ? '' : `,"ExpiresAt":"${new Date(ExpiresAt).toISOString()}"`
  const compact = `{"LockIndex":${entry.LockIndex},"Key":${jsonText(entry.Key)},"Flags":${entry.Flags},"Value":${jsonBytes(
    entry.Value,
  )}${session === '' ? '' : `,"Session":${session}`},"CreateIndex":${entry.CreateIndex},"ModifyIndex":${entry.ModifyIndex}${expiry}}`
  return atDepth(compact, depth)
}

/** Unlike config entries, catalog rows do not expose the unknown fields that they preserve. */
const KNOWN_FIELDS = { others: false }

const tagsJson = (tags: readonly string[] | null): string => jsonTexts(tags ?? NO_TEXTS)
const metaJson = (meta: Record<string, string> | null): string => jsonTextMap(meta ?? {})

export const nodeJson = fragments<Node>(jsonOf(node, KNOWN_FIELDS))

/** Encodes a service instance. Null tags are written as `[]`, as nearly all endpoints do. */
export const nodeServiceJson = fragments<NodeService>(
  jsonOf(nodeService, { ...KNOWN_FIELDS, overrides: { Tags: tagsJson } }),
)

/** A service instance as stored, compact: null tags stay `null`. */
export const bareServiceJson: (service: NodeService) => string = jsonOf(nodeService, KNOWN_FIELDS)

const compactServiceNode = jsonOf(serviceNode, {
  ...KNOWN_FIELDS,
  overrides: { ServiceTags: tagsJson, ServiceMeta: metaJson },
})

/** An instance joined with its node, as the catalog lists a service. */
export function serviceNodeJson(row: ServiceNode, depth: Depth): string {
  return atDepth(compactServiceNode(row), depth)
}

const compactCheck = jsonOf(healthCheck, { ...KNOWN_FIELDS, overrides: { ServiceTags: tagsJson } })
export const healthCheckJson = fragments<HealthCheck>(compactCheck)
const uncachedCheckJson = (check: HealthCheck, depth: Depth): string => atDepth(compactCheck(check), depth)

/** The encoder for a list of so many checks. One that is longer than the cache would only flush it. */
export function checkListEncoder(count: number): (check: HealthCheck, depth: Depth) => string {
  return count > FRAGMENTS_MAX ? uncachedCheckJson : healthCheckJson
}

/** A check as stored, compact: null tags stay `null`. */
export const bareCheckJson: (check: HealthCheck) => string = jsonOf(healthCheck, KNOWN_FIELDS)

/** An instance as stored, compact: an empty check list is `null`. */
export function bareInstanceJson({ Node, Service, Checks }: CheckServiceNode): string {
  const checks = Checks.length === 0 ? 'null' : `[${Checks.map(bareCheckJson).join(',')}]`
  return `{"Node":${nodeJson(Node, COMPACT)},"Service":${bareServiceJson(Service)},"Checks":${checks}}`
}

/**
 * Instances with their nodes and checks. Joining the cached fragments and separators in one pass measured three times
 * as fast as composing them level by level.
 */
export function checkServiceNodesJson(rows: readonly CheckServiceNode[], depth: Depth): string {
  if (rows.length === 0) return '[]'
  const pretty = depth >= 0
  const colon = pretty ? ': ' : ':'
  const field = pretty ? lineBreak(depth + 2) : ''
  const check = pretty ? lineBreak(depth + 3) : ''
  const element = pretty ? lineBreak(depth + 1) : ''
  const innerDepth = pretty ? depth + 2 : depth
  const pieces: string[] = ['[']
  const open = `${element}{${field}"Node"${colon}`
  const service = `,${field}"Service"${colon}`
  const checks = `,${field}"Checks"${colon}[`
  const close = `]${element}}`
  for (const row of rows) {
    pieces.push(pieces.length === 1 ? open : `,${open}`, nodeJson(row.Node, innerDepth))
    pieces.push(service, nodeServiceJson(row.Service, innerDepth), checks)
    for (let i = 0; i < row.Checks.length; i++) {
      pieces.push(i === 0 ? check : `,${check}`, healthCheckJson(row.Checks[i]!, pretty ? innerDepth + 1 : innerDepth))
    }
    if (row.Checks.length > 0) pieces.push(field)
    pieces.push(close)
  }
  pieces.push(pretty ? `${lineBreak(depth)}]` : ']')
  return pieces.join('')
}

export function sessionJson(session: Session, depth: Depth): string {
  const serviceChecks =
    session.ServiceChecks === null
      ? 'null'
      : `[${session.ServiceChecks.map(({ ID, Namespace }) => `{"ID":${jsonText(ID)},"Namespace":${jsonText(Namespace)}}`)}]`
  const checks = session.Checks === null || session.Checks.length === 0 ? '' : `,"Checks":${jsonTexts(session.Checks)}`
  const compact = `{"ID":${jsonText(session.ID)},"Name":${jsonText(session.Name)},"Node":${jsonText(
    session.Node,
  )},"LockDelay":${session.LockDelay},"Behavior":${jsonText(session.Behavior)},"TTL":${jsonText(
    session.TTL,
  )},"NodeChecks":${jsonTexts(session.NodeChecks)},"ServiceChecks":${serviceChecks}${checks},"CreateIndex":${
    session.CreateIndex
  },"ModifyIndex":${session.ModifyIndex}}`
  return atDepth(compact, depth)
}

/**
 * The agent endpoints omit the proxy fields that come from config entries (`CentrallyConfigured`, `EnvoyExtensions`),
 * and put an upstream's namespace before its partition, as the catalog does.
 */
const { DestinationType, DestinationNamespace, ...UPSTREAM_REST } = omit(apiUpstream.fields, 'CentrallyConfigured')
const agentUpstream = plainStruct(apiUpstream.name, { DestinationType, DestinationNamespace, ...UPSTREAM_REST })
const agentProxy = plainStruct(apiProxyConfig.name, {
  ...omit(apiProxyConfig.fields, 'EnvoyExtensions'),
  Upstreams: list(agentUpstream),
})

const compactAgentService = jsonOf(
  plainStruct(apiService.name, {
    ...omit(apiService.fields, 'PeerName'),
    Proxy: pointer(agentProxy),
    Locality: nodeService.fields.Locality,
  }),
  { ...KNOWN_FIELDS, overrides: { Tags: tagsJson, Meta: metaJson } },
)

/** A local service, as the agent endpoints return it (`api.AgentService`). */
export function agentServiceJson(service: NodeService, Datacenter: string, ContentHash = ''): string {
  const { Passing, Warning } = service.Weights ?? { Passing: 1, Warning: 1 }
  return compactAgentService({
    ...service,
    Weights: { Passing: Passing > 0 ? Passing : 1, Warning },
    Proxy: isProxyOrGateway(service.Kind) ? service.Proxy : null,
    Connect: service.Connect.Native ? service.Connect : null,
    ContentHash,
    Datacenter,
  })
}

const compactApiCheck = jsonOf(apiHealthCheck, KNOWN_FIELDS)

/** A local check, as the agent's health endpoints return it: Consul fills in its identity and status only. */
export function agentHealthCheckJson(check: HealthCheck): string {
  const { Node, CheckID, Name, Status, Notes, Output, ServiceID, ServiceName, ServiceTags } = check
  return compactApiCheck({
    ...NO_CHECK,
    Node,
    CheckID,
    Name,
    Status,
    Notes,
    Output,
    ServiceID,
    ServiceName,
    ServiceTags,
  })
}
