/** Reads an agent's services and checks, and what the catalog and its history say about them and about the nodes. */
import type { Consul, NodeService, ReadOptions } from '../../api/index.ts'
import { SERF_HEALTH } from '../../model/catalog/health.ts'
import { TOP_LIMIT_MAX } from '../../model/cluster/top.ts'
import { marksOf } from '../containers/core/marks.ts'
import { type AgentSelf, type Facts, RECENT_MINUTES, type Registrations, type Upstream } from './facts.ts'
import type { Reads } from './status/read.ts'

const PERMISSION = 'node:read and service:read'
const EVENTS_MAX = 500
/** Each takes up to three requests. */
const UPSTREAMS_MAX = 20

export async function readRegistered(
  { agent }: Consul,
  reads: Reads,
  options: ReadOptions,
): Promise<Registrations | undefined> {
  const both = Promise.all([agent.services(options), agent.checks(options)])
  const found = await reads.attempt("the agent's services", PERMISSION, both)
  return found && { services: Object.values(found[0]), checks: Object.values(found[1]) }
}

/** A sync that reaches its engine keeps a blocking query open on one of its instances (containers/agent.ts). */
export async function readContainerSync(
  { agent }: Consul,
  registered: Registrations | undefined,
  reads: Reads,
  { signal }: ReadOptions,
): Promise<Pick<Facts, 'unsyncedContainers' | 'syncs'>> {
  const marked = registered?.services.filter((service) => marksOf(service).owner !== '')
  if (!marked?.length) return {}
  const top = agent.top({ signal, groupBy: ['method'], limit: TOP_LIMIT_MAX })
  const callers = (await reads.attempt('the sync of containers', 'operator:read', top))?.Callers
  if (callers === undefined) return {}
  const connected = callers.find(({ Method }) => Method === 'GET /v1/agent/service/')?.Watches ?? 0
  const owners = [...new Set(marked.map((service) => marksOf(service).owner))].sort()
  return connected < owners.length
    ? { unsyncedContainers: marked.map(({ ID }) => ID), syncs: { owners, connected } }
    : {}
}

/** Asks the leader, since a follower may be behind. */
export async function readCatalog(
  { catalog, health }: Consul,
  self: AgentSelf | undefined,
  reads: Reads,
  { signal }: ReadOptions,
): Promise<Pick<Facts, 'nodes' | 'listed'>> {
  if (self === undefined) return {}
  const all = Promise.all([
    catalog.nodes({ signal }),
    health.state('any', { signal, filter: `CheckID == "${SERF_HEALTH}"` }),
    catalog.nodeServices(self.Config.NodeName, { signal }),
    health.node(self.Config.NodeName, { signal }),
  ])
  const found = await reads.attempt('the catalog', PERMISSION, all)
  if (found === undefined) return {}
  const [nodes, liveness, services, checks] = found
  const healthOf = new Map(liveness.value.map(({ Node, Status }) => [Node.toLowerCase(), Status]))
  return {
    nodes: nodes.value.map(({ ID, Node, Address }) => ({
      ID,
      Node,
      Address,
      health: healthOf.get(Node.toLowerCase()),
    })),
    listed: { services: services.value?.Services ?? [], checks: checks.value },
  }
}

export async function readEvents(
  consul: Consul,
  reads: Reads,
  options: ReadOptions,
): Promise<Pick<Facts, 'events' | 'serviceNames'>> {
  const filter = `Type == "instance-deregistered" or Type == "leader" or CheckID == "${SERF_HEALTH}"`
  const page = consul.history.list({ ...options, filter, since: `${RECENT_MINUTES}m`, limit: EVENTS_MAX })
  const events = (await reads.attempt('recent changes', PERMISSION, page))?.value.Events
  if (!events?.some(({ Type }) => Type === 'instance-deregistered')) return { events }
  const names = await reads.attempt('the names of services', PERMISSION, consul.catalog.services(options))
  return { events, serviceNames: names && Object.keys(names.value) }
}

export async function readIntentions(
  { intention, catalog }: Consul,
  reads: Reads,
  options: ReadOptions,
): Promise<Pick<Facts, 'intentions'>> {
  const listed = await reads.attempt('intentions', 'service:read', intention.list(options))
  const pairs = listed?.value
    .filter(({ SourcePeer }) => !SourcePeer)
    .map(({ SourceName, DestinationName }) => ({ source: SourceName, destination: DestinationName }))
  if (!pairs?.length) return {}
  const names = await reads.attempt('the services of intentions', PERMISSION, catalog.services(options))
  return { intentions: names && { pairs, services: Object.keys(names.value) } }
}

export async function readUpstreams(
  consul: Consul,
  services: readonly NodeService[],
  reads: Reads,
  options: ReadOptions,
): Promise<Pick<Facts, 'upstreams'>> {
  const all = services.flatMap(({ Proxy: proxy }) =>
    (proxy?.Upstreams ?? [])
      .filter((each) => each.DestinationType !== 'prepared_query' && !each.Datacenter && !each.DestinationPeer)
      .filter(({ DestinationName, LocalBindPort }) => DestinationName !== '*' && LocalBindPort)
      .map(({ DestinationName }) => ({ source: proxy?.DestinationServiceName ?? '', destination: DestinationName })),
  )
  if (all.length > UPSTREAMS_MAX)
    reads.skipped(`${all.length - UPSTREAMS_MAX} upstreams`, 'there are too many to read in time')
  const examined = all
    .slice(0, UPSTREAMS_MAX)
    .map(async (each) => ({ ...each, problem: await problemOf(consul, each, options) }))
  return { upstreams: await reads.attempt('upstreams', 'service:read', Promise.all(examined)) }
}

async function problemOf(
  consul: Consul,
  { source, destination }: Omit<Upstream, 'problem'>,
  options: ReadOptions,
): Promise<Upstream['problem']> {
  const chain = (await consul.discoveryChain.get(destination, options)).value
  // Routes and redirects lead elsewhere, and the intentions of HTTP services depend on the request.
  if (!chain.Default) return undefined
  if ((await consul.catalog.connect(destination, options)).value.length === 0) return 'absent'
  return chain.Protocol !== 'tcp' || (await consul.intention.check(source, destination, options)) ? undefined : 'denied'
}
