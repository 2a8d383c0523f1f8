/** Explains a DNS name from ordinary API reads, for an agent of Consul, which cannot explain it itself. */

import { ApiError, type Consul, type DnsExplanation, type Reply } from '../../../api/index.ts'
import { seededRandom } from '../../../base/random.ts'
import { serveRequests } from '../../../base/requests.ts'
import { NANOS_PER_MS } from '../../../base/text/units.ts'
import { errorOfResponse } from '../../../cli/response-error.ts'
import { toFqdn } from '../../../core/dns/answer.ts'
import { explain } from '../../../core/dns/explain/explain.ts'
import type { Explaining, ExplainRequest, Reader, Resource, Scene } from '../../../core/dns/explain/scene.ts'
import { type Answer, DEFAULT_ZONE, resolve, type Zone } from '../../../core/dns/resolve.ts'
import { DNS_LISTED_DEFAULT } from '../../../model/catalog/dns-explanation.ts'
import { ConsulError } from '../../../model/errors.ts'
import { hasHealthy } from '../../../model/sites/failover.ts'
import { measureMessage } from '../../../wire/dns/dns.ts'
import type { Finding, Unchecked } from '../finding.ts'
import { differenceFinding, findingsOf } from './findings.ts'
import { queryDns, reachable } from './host.ts'

/** Stand for the two tokens in the arguments of reads. A request without a token uses the agent's default token. */
const CALLER = 'caller'
const AGENT_DEFAULT = ''

/** The fields of `DebugConfig` that are used. */
interface Settings {
  ACLsEnabled?: boolean
  ACLTokens?: object
  AdvertiseAddrLAN?: string
  Datacenter?: string
  NodeName?: string
  DNSAddrs?: string[]
  DNSAltDomain?: string
  DNSARecordLimit?: number
  DNSDomain?: string
  DNSOnlyPassing?: boolean
  DNSUDPAnswerLimit?: number
}

export async function explainWithPlainApi(
  consul: Consul,
  name: string,
  { signal, type }: { signal: AbortSignal; type?: DnsExplanation['Type'] },
): Promise<{ Findings: Finding[]; Unchecked: Unchecked[]; Explanation: DnsExplanation }> {
  const [self, features, local] = await Promise.all([
    consul.agent.self({ signal }).catch(ifForbidden),
    consul.features({ signal }),
    consul.agent.services({ signal }).catch(ifForbidden),
  ])
  const settings: Settings | undefined = self?.DebugConfig
  const hasAcls = settings?.ACLsEnabled !== false
  const hasDnsToken = features.length > 0 || settings?.ACLTokens === undefined || 'ACLDNSToken' in settings.ACLTokens
  const knowsToken = !hasAcls || !hasDnsToken
  const Datacenter = settings?.Datacenter ?? (await consul.catalog.datacenters({ signal }))[0]
  const zone = zoneOf({ ...settings, Datacenter }, knowsToken && hasAcls ? AGENT_DEFAULT : CALLER)
  const Addresses = settings?.DNSAddrs?.flatMap((url) => (url.startsWith('udp://') ? url.slice('udp://'.length) : []))
  const caller = new KnownPermissions(hasAcls)
  const dns = new KnownPermissions(hasAcls)
  const scene: Scene = {
    zone,
    env: { random: seededRandom(1), measure: measureMessage, unixTime: 0, keepsSource: true },
    agent: { Node: zone.nodeName, Datacenter: zone.datacenter, Domain: zone.domain, Addresses: Addresses ?? [] },
    caller: { secret: CALLER, mayRead: caller.mayRead, readsAll: caller.readsAll },
    dns: hasAcls && knowsToken ? dns : undefined,
    local: settings === undefined ? [] : Object.values(local ?? {}),
    listedMax: DNS_LISTED_DEFAULT,
  }
  if (scene.dns !== undefined) scene.agent.Token = 'default'

  async function perform(request: ExplainRequest | undefined): Promise<unknown> {
    if (request === undefined) return
    if (request.method !== 'Resolve') return read(consul, request, signal).catch(asRpcError)
    const answer = await serveRequests(resolve(request.query, zone, scene.env) as Explaining<Answer>, perform)
    const target = answer.source?.name ?? ''
    await Promise.all([caller.learn(consul, target, { signal }), dns.learn(consul, target, { signal, token: '' })])
    return answer
  }
  const Explanation = await serveRequests(explain(name, scene, type), perform)

  const Findings = findingsOf(Explanation, { hasTemplatedPolicies: hasDnsToken, hasDnsToken }, settings !== undefined)
  if (settings === undefined) {
    const Reason = 'the token may not read this agent, so the default settings and this token were assumed'
    const Subject = "the agent's DNS settings and token, and its real answer"
    delete Explanation.Answer
    return { Findings, Unchecked: [{ Subject, Reason, Permission: 'agent:read' }], Explanation }
  }
  const Unchecked: Unchecked[] = []
  if (!knowsToken) Unchecked.push({ Subject: 'the DNS token', Reason: 'the agent cannot explain DNS answers' })
  const server = reachable(Explanation.Agent.Addresses, settings.AdvertiseAddrLAN ?? '')
  if (server === undefined) {
    Unchecked.push({ Subject: "the agent's real answer", Reason: 'its DNS port cannot be reached from this host' })
  } else if (Explanation.Problem !== 'inexpressible-name') {
    const real = await queryDns(Explanation.Name, Explanation.Type, [server], signal)
    const difference = differenceFinding(Explanation, real, !knowsToken)
    if (difference !== undefined) Findings.unshift(difference)
    if (real.code !== Explanation.Answer?.Code) delete Explanation.Answer
  }
  return { Findings, Unchecked, Explanation }
}

function zoneOf(settings: Settings, token: string): Zone {
  const domainOf = (text: string | undefined) => text && toFqdn(text.toLowerCase())
  return {
    ...DEFAULT_ZONE,
    token,
    domain: domainOf(settings.DNSDomain) || DEFAULT_ZONE.domain,
    altDomain: domainOf(settings.DNSAltDomain) ?? '',
    datacenter: settings.Datacenter ?? DEFAULT_ZONE.datacenter,
    nodeName: settings.NodeName ?? '',
    onlyPassing: settings.DNSOnlyPassing ?? false,
    aRecordLimit: settings.DNSARecordLimit ?? 0,
    udpAnswerLimit: settings.DNSUDPAnswerLimit ?? DEFAULT_ZONE.udpAnswerLimit,
  }
}

/**
 * What the API tells of a token: whether it may read the name that is looked up, and the empty name, as prefix rules
 * do.
 */
class KnownPermissions implements Reader {
  readonly #hasAcls: boolean
  #allowed: { Resource: string; Segment?: string }[] | undefined

  constructor(hasAcls: boolean) {
    this.#hasAcls = hasAcls
  }

  async learn(consul: Consul, name: string, options: { signal: AbortSignal; token?: string }): Promise<void> {
    if (!this.#hasAcls || this.#allowed !== undefined) return
    const checks = ['service', 'node'].flatMap((Resource) =>
      [name, ''].map((Segment) => ({ Resource, Access: 'read', Segment })),
    )
    const results = await consul.acl.authorize(checks, { ...options, stale: true }).catch(() => [])
    this.#allowed = results.filter(({ Allow }) => Allow)
  }

  readonly mayRead = (resource: Resource, name: string): boolean =>
    !this.#hasAcls ||
    this.#allowed?.some(({ Resource, Segment }) => Resource === resource && (Segment || name) === name) === true

  readonly readsAll = (resource: Resource): boolean => this.mayRead(resource, '')
}

/** Performs an RPC of the resolver or the explanation with the HTTP API. */
async function read(
  { health, catalog, query }: Consul,
  { method, args }: Exclude<ExplainRequest, { method: 'Resolve' }>,
  signal: AbortSignal,
): Promise<unknown> {
  const { Token, Datacenter, PeerName } = args as { Token?: string; Datacenter?: string; PeerName?: string }
  const options = { signal, stale: true, datacenter: Datacenter, token: Token === CALLER ? undefined : Token }
  const reply = async (field: string, pending: Promise<Reply<unknown>>) => {
    const { value, meta } = await pending
    return { [field]: value, KnownLeader: meta.knownLeader, LastContact: meta.lastContactMs * NANOS_PER_MS }
  }
  if (method === 'Health.ServiceNodes' && !args.APIGateway) {
    const list = args.Connect ? health.connect : args.Ingress ? health.ingress : health.service
    const tags = args.TagFilter ? (args.ServiceTags ?? []) : undefined
    const local = await reply('Nodes', list(args.ServiceName, { ...options, tags, peer: PeerName }))
    if (!args.Failover || hasHealthy(local.Nodes as never, args.Failover)) return local
    const plain = { ...options, datacenter: undefined, tags, passing: true }
    const { value: Nodes } = await health.service(args.ServiceName, plain)
    const found = Nodes[0]?.Node.Datacenter
    return found && found !== Datacenter ? { ...local, Nodes, Datacenter: found } : local
  }
  if (method === 'Catalog.NodeServices' && !PeerName) return reply('NodeServices', catalog.node(args.Node, options))
  if (method === 'Catalog.ListNodes') return reply('Nodes', catalog.nodes(options))
  if (method === 'Catalog.ListServices') return reply('Services', catalog.services(options))
  if (method === 'Catalog.ListDatacenters') return catalog.datacenters({ signal })
  if (method === 'PreparedQuery.List') return reply('Queries', query.list(options))
  if (method === 'PreparedQuery.Explain') return { Query: await query.explain(args.QueryIDOrName, options) }
  if (method !== 'PreparedQuery.Execute') throw new ConsulError('not-built', 'this agent cannot explain such a name')
  const result = await query.execute(args.QueryIDOrName, options)
  if (result === null) throw new ConsulError('query-not-found')
  return { ...result, KnownLeader: true, LastContact: 0 }
}

function asRpcError(error: unknown): never {
  throw errorOfResponse(error) ?? error
}

function ifForbidden(error: unknown): undefined {
  if (!(error instanceof ApiError && error.status === 403)) throw error
}
