/** `/v1/config…` and `/v1/discovery-chain/…` (agent/config_endpoint.go, agent/discovery_chain_endpoint.go). */
import { quoteGo } from '../../../../base/go/quote.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { MeshGatewayConfig } from '../../../../model/catalog/catalog.ts'
import { type ConfigEntry, isConfigKind, MESH_NAME } from '../../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../../model/errors.ts'
import type { DiscoveryChainResponse } from '../../../../model/mesh/discovery-chain.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import { DOCUMENT_LIMITS } from '../../../../model/request-limits.ts'
import { type Decode, untyped, untypedMap } from '../../../../wire/json/decode.ts'
import { inside, jsonObject } from '../../../../wire/json/json.ts'
import { chainJson, configEntryJson } from '../../../../wire/json/mesh.ts'
import { emptyEntry } from '../../../../wire/structs/config-entry.ts'
import {
  decodeEntry,
  decodeOverrides,
  emptyFindings,
  limitEntryValues,
  undecodable,
} from '../../decode/config-bodies.ts'
import { computeFromBody, readJson } from '../../decode/json-body.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { json, notFoundWithMeta, type RpcExchange, refuseNamespace } from '../../framework/exchange.ts'
import { documentWithMeta, listWithMeta } from '../../framework/lists.ts'
import { consistencyOf, readFilter, readOptions, requireUint64, token } from '../../framework/options.ts'
import { callCached, callCatalog, callRpc } from '../../framework/read.ts'

const MESH_GATEWAY_MODES = ['none', 'local', 'remote']

/** Ignores `?dc`: as in Consul, config entries are always written in the primary datacenter. */
export async function applyConfig(exchange: RpcExchange): Promise<HttpResponse> {
  const body = await readBody(exchange, untyped)
  const found = emptyFindings()
  const requested = await computeFromBody(exchange, () => decodeEntry(body, found))
  limitEntryValues(requested)
  refuseNamespace(exchange)
  const cas = readCas(exchange)
  const Entry = cas === undefined ? requested : ({ ...requested, ModifyIndex: cas } as ConfigEntry)
  const applied = await exchange.call('ConfigEntry.Apply', {
    Datacenter: exchange.backend.self.datacenter,
    Token: token(exchange),
    Op: cas === undefined ? 'upsert' : 'upsert-cas',
    Entry,
  })
  return json(exchange, String(applied))
}

/** Consul takes an empty `cas` for none, and writes unconditionally. */
function readCas({ params }: RpcExchange): number | undefined {
  if (!params.has('cas')) return undefined
  if (params.get('cas') === '') throw badRequest('Invalid cas: expected a ModifyIndex')
  return Number(requireUint64(params.get('cas')))
}

export function config(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  return exchange.method === 'DELETE' ? deleteConfig(exchange) : readConfig(exchange)
}

/** Splits the path into the kind and, after the first slash, the optional name. */
function pathParts({ rest }: RpcExchange): [kind: string, name: string | undefined] {
  const slash = rest.indexOf('/')
  return slash < 0 ? [rest, undefined] : [rest.slice(0, slash), rest.slice(slash + 1)]
}

function readConfig(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  const options = readOptions(exchange)
  const [Kind, Name] = pathParts(exchange)
  refuseNamespace(exchange)
  if (Name === undefined) {
    return callRpc(exchange, 'ConfigEntry.List', { ...options, ...readFilter(exchange), Kind }, (_, reply) =>
      listWithMeta(exchange, reply, reply.Entries, configEntryJson),
    )
  }
  return callRpc(exchange, 'ConfigEntry.Get', { ...options, Kind, Name }, (_, reply) => {
    const { Entry } = reply
    if (Entry === null) return notFoundWithMeta(reply, `Config entry not found for ${quoteGo(Kind)} / ${quoteGo(Name)}`)
    return documentWithMeta(exchange, reply, () => configEntryJson(Entry, exchange.depth))
  })
}

async function deleteConfig(exchange: RpcExchange): Promise<HttpResponse> {
  const [kind, name] = pathParts(exchange)
  if (name === undefined) throw new HttpError(404, 'Must provide both a kind and name to delete')
  // Normalization would turn these names into that of the kind's only entry.
  if (kind === 'proxy-defaults' && name === '') throw badRequest('Must provide both a kind and name to delete')
  if (kind === 'mesh' && name.toLowerCase() !== MESH_NAME)
    throw badRequest(`invalid name (${quoteGo(name)}), only "${MESH_NAME}" is supported`)
  refuseNamespace(exchange)
  const cas = readCas(exchange)
  const pending = exchange.call('ConfigEntry.Delete', {
    Datacenter: exchange.backend.self.datacenter,
    Token: token(exchange),
    Op: cas === undefined ? 'delete' : 'delete-cas',
    Entry: { ...emptyEntry(kind, name), ModifyIndex: cas ?? 0 },
  })
  const { Deleted } = await (isConfigKind(kind) ? pending : pending.catch(rethrowAsBadRequest))
  return json(exchange, cas === undefined ? '{}' : String(Deleted))
}

/**
 * A delete of an unknown kind is still sent to the servers, since only they know whether such entries exist. If they
 * reject it, the error becomes a 400.
 */
function rethrowAsBadRequest(error: unknown): never {
  throw error instanceof ConsulError && error.code === 'refused' ? new HttpError(400, error.message) : error
}

function readBody<T>(exchange: RpcExchange, decode: Decode<T>): Promise<T | undefined> {
  return readJson(exchange, decode, undecodable, DOCUMENT_LIMITS)
}

export async function discoveryChain(exchange: RpcExchange): Promise<HttpResponse> {
  const options = readOptions(exchange)
  const { rest: Name, params } = exchange
  if (Name === '') throw badRequest('Missing chain name')
  refuseNamespace(exchange)
  const overrides = exchange.method === 'POST' ? await chainOverrides(exchange) : {}
  const args = {
    ...options,
    Name,
    EvaluateInDatacenter: params.get('compile-dc'),
    EvaluateInNamespace: 'default',
    ...overrides,
  }
  const respond = (_: RpcExchange, reply: DiscoveryChainResponse, effective: QueryOptions = args) => {
    const { depth } = exchange
    const chain = () => (reply.Chain === null ? 'null' : chainJson(reply.Chain, inside(depth)))
    return documentWithMeta(exchange, reply, () => jsonObject(['Chain', chain()], depth), consistencyOf(effective))
  }
  const uncached = () => callCatalog(exchange, 'DiscoveryChain.Get', args, respond)
  return callCached(exchange, 'DiscoveryChain.Get', args, uncached, respond)
}

async function chainOverrides(exchange: RpcExchange) {
  const { OverrideMeshGateway, ...others } = decodeOverrides((await readBody(exchange, untypedMap)) ?? {})
  const none: MeshGatewayConfig = { Mode: '' }
  if (OverrideMeshGateway.Mode === '') return { ...others, OverrideMeshGateway: none }
  if (!MESH_GATEWAY_MODES.includes(OverrideMeshGateway.Mode)) {
    throw new HttpError(400, 'Invalid OverrideMeshGateway.Mode parameter')
  }
  return { ...others, OverrideMeshGateway }
}
