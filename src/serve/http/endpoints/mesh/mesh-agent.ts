/**
 * The agent endpoints that local proxies use: leaf certificates and connection authorization. Source: Consul's
 * agent/agent_endpoint.go (AgentConnectCALeafCert), agent/connect_auth.go.
 */

import { quoteGo } from '../../../../base/go/quote.ts'
import { NANOS_PER_MS } from '../../../../base/text/units.ts'
import { requirePermission } from '../../../../core/acl/denied.ts'
import { parseMeshId } from '../../../../core/mesh/ids.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { WILDCARD } from '../../../../model/config-entries/config-entry.ts'
import { kindOf } from '../../../../model/errors.ts'
import { describeIntention, type Intention } from '../../../../model/mesh/intention.ts'
import type { Reply } from '../../../../model/rpc.ts'
import { issuedCertJson } from '../../../../wire/json/connect-ca.ts'
import { struct, text } from '../../../../wire/json/decode.ts'
import { jsonText } from '../../../../wire/json/json.ts'
import { readJson } from '../../decode/json-body.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { contextOf, type Exchange, jsonCompact, refuseOtherNamespace } from '../../framework/exchange.ts'
import { readOptions, token } from '../../framework/options.ts'
import { authorizer } from '../../framework/permit.ts'
import { type AccessCheck, whileAuthorized } from '../../framework/revocation.ts'

/** Returns a service's leaf certificate. The path has the service's name, not an instance ID. */
export async function leaf(exchange: Exchange): Promise<HttpResponse> {
  refuseOtherNamespace(exchange)
  const { backend, rest: service } = exchange
  const { MinQueryIndex: index = 0, MaxQueryTime = 0, Token = '', Datacenter = '' } = readOptions(exchange)
  requireLeafName(service)
  // Check on every request, so that a cached certificate is not returned after the token has lost its permission.
  const check: AccessCheck = (authz) => requirePermission(authz, 'service', 'write', service)
  check(await authorizer(exchange))
  const waitMs = MaxQueryTime / NANOS_PER_MS
  const request = { service, datacenter: Datacenter, names: [], token: Token, index, waitMs }
  const { issued, hit } = await whileAuthorized(exchange, check, (signal) => backend.leaf(request, { signal }))
  const response = jsonCompact(exchange, issuedCertJson(issued))
  response.headers.push('X-Cache', hit ? 'HIT' : 'MISS', 'X-Consul-Index', String(issued.ModifyIndex))
  return response
}

/** The status and the first words are Consul's, which consul-template's tests match. */
function requireLeafName(service: string): void {
  if (service === '') throw new HttpError(500, 'URI must be either service, agent, server, or kind')
  if (service.includes('/'))
    throw new HttpError(
      500,
      `SPIFFE ID is not in the expected format: the service name ${quoteGo(service)} has a slash`,
    )
}

interface AuthorizeBody {
  Target: string
  ClientCertURI: string
  ClientCertSerial: string
}

const authorizeBody = struct<AuthorizeBody>(
  { Target: text, ClientCertURI: text, ClientCertSerial: text },
  { type: 'structs.ConnectAuthorizeRequest' },
)

/**
 * Checks whether intentions allow a connection. A matching L7 intention denies it, because such an intention decides
 * per request, not per connection.
 */
export async function authorize(exchange: Exchange): Promise<HttpResponse> {
  refuseOtherNamespace(exchange)
  const body = await readJson(exchange, authorizeBody, (reason) => badRequest(`Request decode failed: ${reason}`))
  const { Target = '', ClientCertURI = '' } = body ?? {}
  if (Target === '') throw badRequest('Target service must be specified')
  const source = serviceOf(ClientCertURI)
  requirePermission(await authorizer(exchange), 'service', 'write', Target)
  const peers = await peersOf(exchange, source, Target)
  if (peers?.length === 0) {
    return authorizeResponse(exchange, false, "The target is not exported to the peer of the client's trust domain")
  }
  if (peers === undefined && source.partition !== 'default') {
    return authorizeResponse(exchange, false, `Mismatched partitions: "${source.partition}" != "default"`)
  }
  const Match = { Type: 'destination', Entries: [{ Namespace: 'default', Name: Target }] } as const
  const { backend, context } = exchange
  const args = {
    Datacenter: backend.self.datacenter,
    Match: { ...Match, Entries: [...Match.Entries] },
    Token: token(exchange),
  }
  const respond = ({ Matches }: Reply<'Intention.Match'>) =>
    responseFor(exchange, decidingIntention(exchange, Matches?.[0] ?? [], source, peers))
  if (!context.useCache) return respond(await backend.call('Intention.Match', args, contextOf(exchange)))
  const { reply, hit, ageMs } = await backend.cached('Intention.Match', args, contextOf(exchange))
  const response = respond(reply)
  if (hit) response.headers.unshift('Age', (ageMs / 1000).toFixed(0))
  response.headers.push('X-Cache', hit ? 'HIT' : 'MISS')
  return response
}

function serviceOf(uri: string) {
  let id: ReturnType<typeof parseMeshId>
  try {
    id = parseMeshId(uri)
  } catch {
    throw badRequest('ClientCertURI not a valid Connect identifier')
  }
  if (id.kind !== 'service') throw badRequest('ClientCertURI not a valid Service identifier')
  return id
}

type Source = ReturnType<typeof serviceOf>

/**
 * Of the peers with the client's trust domain, those that the target is exported to. Undefined if no peer has that
 * trust domain: as in Consul, the client then counts as a local service, whatever its trust domain.
 */
async function peersOf(exchange: Exchange, source: Source, target: string): Promise<string[] | undefined> {
  const { backend } = exchange
  const domain = source.host.toLowerCase()
  const args = { Datacenter: backend.self.datacenter, Token: token(exchange) }
  const context = contextOf(exchange)
  // Without a CA, the servers are asked for the peers in any case.
  const roots = await (exchange.context.useCache
    ? backend.cached('ConnectCA.Roots', args, context).then(({ reply }) => reply)
    : backend.call('ConnectCA.Roots', args, context)
  ).catch(() => undefined)
  if (roots?.TrustDomain === domain) return undefined
  const bundles = async (Kind: string) => {
    const { Bundles } = await backend.call(
      'Peering.TrustBundleListByService',
      { ...args, ServiceName: target, Kind },
      context,
    )
    return Bundles.filter(({ TrustDomain }) => TrustDomain.toLowerCase() === domain)
  }
  try {
    // Servers that are older than peering refuse this method, whereas they drop the connection of a gRPC call.
    await backend.call('Internal.PeeredUpstreams', args, context)
    if ((await bundles('mesh-gateway')).length === 0) return undefined
  } catch (error) {
    if (kindOf(error) === 'peering-disabled' || kindOf(error) === 'unknown-method') return undefined
    throw error
  }
  return (await bundles(''))
    .filter(({ ExportedPartition }) => (ExportedPartition || 'default') === source.partition)
    .map(({ PeerName }) => PeerName.toLowerCase())
}

/** As in Envoy, a local wildcard that denies also denies the peers' services that no intention matches. */
function decidingIntention(
  { context }: Exchange,
  intentions: Intention[],
  { namespace, service }: Source,
  peers: string[] | undefined,
): Intention | undefined {
  const matches = (pattern: string, name: string) => pattern === WILDCARD || pattern === name
  const own = intentions.find(
    ({ SourceNS, SourceName, SourcePeer }) =>
      (peers ?? ['']).includes(SourcePeer.toLowerCase()) &&
      matches(SourceNS, namespace) &&
      matches(SourceName, service),
  )
  if (own !== undefined || peers === undefined || !allowsByDefault(context)) return own
  const wildcard = intentions.find(({ SourceName, SourcePeer }) => SourcePeer === '' && SourceName === WILDCARD)
  return wildcard?.Action === 'allow' ? undefined : wildcard
}

const intentionPolicy = ({ backend }: Exchange['context']) => backend.self.intentionPolicy?.()
const allowsByDefault = (context: Exchange['context']) =>
  (intentionPolicy(context) ?? context.acl.defaultPolicy) !== 'deny'

function responseFor(exchange: Exchange, match: Intention | undefined): HttpResponse {
  if (match === undefined) {
    return authorizeResponse(
      exchange,
      allowsByDefault(exchange.context),
      intentionPolicy(exchange.context) ? 'Default intention policy' : 'Default behavior configured by ACLs',
    )
  }
  const isL7 = (match.Permissions ?? []).length > 0
  const reason = `Matched ${isL7 ? 'L7' : 'L4'} intention: ${describeIntention(match)}`
  return authorizeResponse(exchange, !isL7 && match.Action === 'allow', reason)
}

function authorizeResponse(exchange: Exchange, allowed: boolean, reason: string): HttpResponse {
  return jsonCompact(exchange, `{"Authorized":${allowed},"Reason":${jsonText(reason)}}`)
}
