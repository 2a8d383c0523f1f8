/** `/v1/health/…`: checks, and service instances with their checks (agent/health_endpoint.go). */

import type { HttpResponse } from '../../../../host/host.ts'
import type { ServiceSpecificRequest } from '../../../../model/catalog/catalog.ts'
import { withMirrors } from '../../../../model/catalog/drain-mirrors.ts'
import type {
  CheckServiceNode,
  IndexedCheckServiceNodes,
  IndexedHealthChecks,
} from '../../../../model/catalog/health-methods.ts'
import { ConsulError } from '../../../../model/errors.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import { isOverage, UNLESS_PASSING } from '../../../../model/sites/failover.ts'
import { checkListEncoder } from '../../../../wire/json/rows.ts'
import { HttpError } from '../../framework/errors.ts'
import { bodyWithMeta, type RpcExchange, refuseNamespace } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import {
  consistencyOf,
  readFilter,
  readMerging,
  readMetaFilter,
  readOptions,
  readPeer,
  readSource,
  wantsPassing,
} from '../../framework/options.ts'
import { NO_PARAMS } from '../../framework/params.ts'
import { callCached, callCatalog } from '../../framework/read.ts'
import { translateInstances } from '../../framework/translate.ts'
import { setInstancesBody } from './instances-body.ts'

export function nodeChecks(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  const args = { ...readOptions(exchange), Node: exchange.rest, ...readFilter(exchange), ...readPeer(exchange) }
  requireRest(exchange, 'Missing node name')
  return callCatalog(exchange, 'Health.NodeChecks', args, args.Filter ? checkList : mirroredCheckList)
}

export function serviceChecks(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...filteredOptions(exchange), ServiceName: exchange.rest }
  requireRest(exchange, 'Missing service name')
  return callCatalog(exchange, 'Health.ServiceChecks', args, checkList)
}

export function checksInState(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...filteredOptions(exchange), State: exchange.rest }
  requireRest(exchange, 'Missing check state')
  return callCatalog(exchange, 'Health.ChecksInState', args, checkList)
}

export function serviceHealth(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  return instances(exchange, {})
}

export function connectHealth(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  return instances(exchange, { Connect: true })
}

export function ingressHealth(exchange: RpcExchange): HttpResponse | Promise<HttpResponse> {
  return instances(exchange, { Ingress: true })
}

function instances(
  exchange: RpcExchange,
  kind: { Connect?: boolean; Ingress?: boolean },
): HttpResponse | Promise<HttpResponse> {
  const { params, rest } = exchange
  const tagged = params !== NO_PARAMS && params.has('tag')
  const args = {
    ...filteredOptions(exchange),
    ServiceName: rest,
    ServiceTags: tagged ? params.all('tag') : null,
    TagFilter: tagged,
    ...readMerging(exchange),
    ...kind,
  }
  requireRest(exchange, 'Missing service name')
  if (isPlainLookup(exchange, args)) (args as ServiceSpecificRequest).Failover = UNLESS_PASSING
  const blocksOrCached = args.UseCache || (args.MinQueryIndex ?? 0) > 0
  const streams =
    exchange.context.streams &&
    blocksOrCached &&
    !args.Ingress &&
    !args.MergeCentralConfig &&
    args.Source.Node === undefined
  const respond = (_: RpcExchange, reply: IndexedCheckServiceNodes, options: QueryOptions = args) => {
    const passingOnly = wantsPassing(params)
    if (passingOnly === undefined) {
      exchange.metaOnFailure = false
      throw new HttpError(400, 'Invalid value for ?passing')
    }
    if (isOverage(reply)) throw new ConsulError('no-leader')
    const rows = translateInstances(exchange, reply.Datacenter ?? args.Datacenter, reply.Nodes ?? [])
    const found = passingOnly ? onlyPassing(rows) : rows
    const response = bodyWithMeta(reply, '', consistencyOf(options))
    setInstancesBody(response, found, exchange.depth)
    if (reply.streamed || streams) markStreamed(response)
    return response
  }
  const uncached = () => callCatalog(exchange, 'Health.ServiceNodes', args, respond)
  return callCached(exchange, 'Health.ServiceNodes', args, uncached, respond)
}

/** Whether it may fail over. A request that names a datacenter, even this one, gets that datacenter's instances. */
function isPlainLookup({ params }: RpcExchange, args: ServiceSpecificRequest): boolean {
  if (wantsPassing(params) !== true || params.get('dc') || params.get('datacenter')) return false
  return !(
    args.Connect ||
    args.Ingress ||
    args.PeerName ||
    args.Filter ||
    args.NodeMetaFilters ||
    args.MergeCentralConfig
  )
}

/** Consul serves some queries from its streaming backend and reports that in a header. */
function markStreamed({ headers }: HttpResponse): void {
  headers[headers.indexOf('X-Consul-Query-Backend') + 1] = 'streaming'
}

function filteredOptions(exchange: RpcExchange) {
  refuseNamespace(exchange)
  return {
    ...readOptions(exchange),
    NodeMetaFilters: readMetaFilter(exchange),
    Source: readSource(exchange),
    ...readFilter(exchange),
    ...readPeer(exchange),
  }
}

function requireRest({ rest }: RpcExchange, message: string): void {
  if (rest === '') throw new HttpError(400, message)
}

function mirroredCheckList(exchange: RpcExchange, reply: IndexedHealthChecks, options: QueryOptions): HttpResponse {
  const HealthChecks = reply.HealthChecks && withMirrors(reply.HealthChecks)
  return checkList(exchange, HealthChecks === reply.HealthChecks ? reply : { ...reply, HealthChecks }, options)
}

function checkList(exchange: RpcExchange, reply: IndexedHealthChecks, options: QueryOptions): HttpResponse {
  const checks = reply.HealthChecks ?? []
  return listWithMeta(exchange, reply, checks, checkListEncoder(checks.length), consistencyOf(options))
}

/**
 * Keeps the instances whose checks are all passing. Like Consul, it fills the gap of a dropped instance with the last
 * one, so the order is not stable.
 */
function onlyPassing(rows: readonly CheckServiceNode[]): CheckServiceNode[] {
  const passing = rows.slice()
  let length = passing.length
  for (let i = 0; i < length;) {
    if (passing[i]!.Checks.every((check) => check.Status === 'passing')) i += 1
    else passing[i] = passing[--length]!
  }
  return passing.slice(0, length)
}
