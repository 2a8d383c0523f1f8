/**
 * `/v1/internal/federation-state…`: the federation states, which list each datacenter's mesh gateways
 * (agent/federation_state_endpoint.go).
 */
import type { HttpResponse } from '../../../../host/host.ts'
import type { CheckServiceNode } from '../../../../model/catalog/health-methods.ts'
import type { FederationState } from '../../../../model/mesh/federation-state.ts'
import { timeJson } from '../../../../wire/json/fields.ts'
import { atDepth, type Depth, jsonMap, jsonText } from '../../../../wire/json/json.ts'
import { bareInstanceJson } from '../../../../wire/json/rows.ts'
import { badRequest } from '../../framework/errors.ts'
import { type Exchange, jsonWithMeta, metaFields, notFoundWithMeta } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { readOptions } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

export function federationStates(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = readOptions(exchange)
  exchange.metaOnFailure = true
  return callRpc(exchange, 'FederationState.List', args, (_, reply) =>
    listWithMeta(exchange, reply, reply.States ?? [], stateJson),
  )
}

export function federationMeshGateways(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = readOptions(exchange)
  exchange.metaOnFailure = true
  return callRpc(exchange, 'FederationState.ListMeshGateways', args, (_, reply) => {
    const text = jsonMap(reply.DatacenterNodes ?? {}, (nodes) => instancesJson(nodes ?? []))
    return jsonWithMeta(exchange, reply, atDepth(text, exchange.depth))
  })
}

export function federationState(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const { rest } = exchange
  if (rest === '') throw badRequest('Missing datacenter name')
  const { Datacenter: TargetDatacenter = '', ...options } = readOptions(exchange)
  exchange.metaOnFailure = true
  const args = { ...options, TargetDatacenter, Datacenter: rest }
  return callRpc(exchange, 'FederationState.Get', args, (_, reply) => {
    if (reply.State === null) return notFoundWithMeta(reply)
    const text = `{"State":${stateJson(reply.State, -1)},${metaFields(reply, '')}}`
    return jsonWithMeta(exchange, reply, atDepth(text, exchange.depth))
  })
}

function stateJson(state: FederationState, depth: Depth): string {
  const { Datacenter, MeshGateways, UpdatedAt, PrimaryModifyIndex, CreateIndex, ModifyIndex } = state
  const gateways = MeshGateways?.length ? `"MeshGateways":${instancesJson(MeshGateways)},` : ''
  const indexes = `"PrimaryModifyIndex":${PrimaryModifyIndex},"CreateIndex":${CreateIndex},"ModifyIndex":${ModifyIndex}`
  const text = `{"Datacenter":${jsonText(Datacenter)},${gateways}"UpdatedAt":${timeJson(UpdatedAt)},${indexes}}`
  return atDepth(text, depth)
}

function instancesJson(instances: readonly CheckServiceNode[]): string {
  return `[${instances.map(bareInstanceJson).join(',')}]`
}
