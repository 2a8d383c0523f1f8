/**
 * `/v1/agent/dns/explain`, a Proconsul extension: why a DNS name has its answer on this agent. It performs the reads
 * that core/dns/explain asks for, and is loaded with the first request.
 */
import { serveRequests } from '../../../../base/requests.ts'
import { type Authorizer, denyAll } from '../../../../core/acl/authorizer.ts'
import { explain } from '../../../../core/dns/explain/explain.ts'
import type { Reader, Scene } from '../../../../core/dns/explain/scene.ts'
import { DEFAULT_ZONE } from '../../../../core/dns/zone.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { DNS_EXPLAINED_TYPES, DNS_LISTED_DEFAULT, DNS_LISTED_MAX } from '../../../../model/catalog/dns-explanation.ts'
import { ConsulError } from '../../../../model/errors.ts'
import { measureMessage } from '../../../../wire/dns/dns.ts'
import { dnsTokenKind } from '../../../dns-log.ts'
import { DnsReads } from '../../../dns-reads.ts'
import { badRequest } from '../../framework/errors.ts'
import { type Exchange, jsonCompact } from '../../framework/exchange.ts'
import { quoteGo, token } from '../../framework/options.ts'
import { permitAgent } from '../../framework/permit.ts'

/** Four times what DNS allows, so that a name that is too long is still explained. */
const NAME_CHARS_MAX = 1024

export async function explainDns(exchange: Exchange): Promise<HttpResponse> {
  const { backend, context, params } = exchange
  const caller = await permitAgent(exchange, 'read')
  const { name, type, listedMax } = readParameters(exchange)
  const { addresses, ...options } = context.dns ?? { zone: DEFAULT_ZONE, addresses: [] }
  const { zone } = options
  const dns = context.acl.enabled ? await dnsAuthorizer(exchange, zone.token) : undefined
  const scene: Scene = {
    zone,
    env: { random: backend.random, measure: measureMessage, unixTime: 0, keepsSource: true },
    agent: { Node: zone.nodeName, Datacenter: zone.datacenter, Domain: zone.domain, Addresses: addresses },
    caller: { ...readerOf(caller), secret: token(exchange) },
    dns: dns && readerOf(dns),
    local: backend.self.services().map(({ service }) => service),
    listedMax,
  }
  if (dns !== undefined) scene.agent.Token = dnsTokenKind(backend)
  if (dns?.accessor) scene.agent.AccessorID = dns.accessor
  // Without recursors, which do not affect which instances an answer has.
  const reads = new DnsReads(backend, options)
  const explaining = explain(params.has('relative') ? `${name}.${zone.domain}` : name, scene, type)
  const explanation = await serveRequests(explaining, (request) => {
    if (request === undefined) return backend.scheduler.turn('requests')
    if (request.method === 'Resolve') return reads.resolve(request.query, zone, scene.env)
    return exchange.call(request.method, request.args)
  })
  return jsonCompact(exchange, JSON.stringify(explanation))
}

function readParameters({ params }: Exchange) {
  const name = params.get('name')
  if (name === '' || name.length > NAME_CHARS_MAX) {
    throw badRequest(`Invalid name: must have from 1 to ${NAME_CHARS_MAX} characters`)
  }
  const typeText = params.get('type')
  const type = DNS_EXPLAINED_TYPES.find((each) => each === typeText.toUpperCase())
  if (type === undefined && typeText !== '') {
    throw badRequest(`Invalid type ${quoteGo(typeText)}: must be one of ${DNS_EXPLAINED_TYPES.join(', ')}`)
  }
  const limit = params.get('limit') || String(DNS_LISTED_DEFAULT)
  if (!/^[1-9]\d*$/.test(limit) || Number(limit) > DNS_LISTED_MAX) {
    throw badRequest(`Invalid limit ${quoteGo(limit)}: must be from 1 to ${DNS_LISTED_MAX}`)
  }
  return { name, type, listedMax: Number(limit) }
}

async function dnsAuthorizer({ backend }: Exchange, secret: string): Promise<Authorizer> {
  try {
    return await backend.authorize(secret)
  } catch (error) {
    if (!(error instanceof ConsulError)) throw error
    // The lookup fails in the same way, and reports it.
    return denyAll
  }
}

function readerOf(authorizer: Authorizer): Reader {
  return {
    mayRead: (resource, name) => authorizer.allowed(resource, 'read', name),
    readsAll: (resource) => authorizer.allowed(resource, 'read-all', ''),
  }
}
