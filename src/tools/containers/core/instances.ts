/** What a running container is to be registered as: one instance for each reachable port that a label names. */
import type { CheckDefinition } from '../../../api/endpoints/agent.ts'
import { CONTAINER_PORTS_MAX, CONTAINER_TAG_CHARS_MAX } from '../../../base/limits/table.ts'
import { type Container, NOMAD_LABEL, ONE_OFF_LABEL, type Protocol } from './container.ts'
import { urlHoldsCredential } from './credentials.ts'
import {
  type Addressing,
  type Endpoint,
  type Endpoints,
  endpointsOf,
  forwardingOf,
  isSwarmTask,
  SWARM_HINT,
} from './endpoints.ts'
import {
  isKnownKey,
  isTrue,
  LabelError,
  labelOf,
  matching,
  type PortLabels,
  type ServiceLabels,
  serviceLabels,
  TOO_MANY_TAGS,
  tagsOf,
} from './labels.ts'
import { META_PREFIX } from './marks.ts'
import type { Network } from './networks.ts'
import { type ProbeDefaults, probeOf } from './probe.ts'
import { type Ports, routingOf } from './traefik.ts'
import { isForTraefik, NETWORK_LABEL, traefikLabels } from './traefik-labels.ts'

export interface Naming extends Addressing {
  /** The first part of instance IDs. */
  hostname: string
  readsEnvironment: boolean
}

export interface Instance {
  id: string
  name: string
  endpoint: Endpoint
  tags: string[]
  meta: Record<string, string>
  /** The mark `forwarded` for its default TCP check. */
  forwarded: string
  /** The check that the agent runs, if any. */
  probe(defaults: ProbeDefaults): CheckDefinition | undefined
}

export interface Wanted {
  instances: Instance[]
  /** Why the container or a part of it is left out. */
  notes: string[]
}

const NAME = /^[A-Za-z0-9][\w.-]{0,127}$/
const ID = /^\w[\w.:@-]{0,255}$/
/** The agent's rules for metadata. Source: Consul's agent/structs/structs.go. */
const META_KEY = /^[\w-]{1,128}$/
const META_VALUE_BYTES_MAX = 512
/** Of the agent's 64, the rest is left for the sync's own. */
const META_PAIRS_MAX = 56

/** @returns why the container is none of the sync's business, if so */
export function reasonToSkip(container: Container, readsEnvironment: boolean): string | undefined {
  if (!serviceLabels(container, readsEnvironment).namesService) {
    const isInEnvironment = serviceLabels(container, true).namesService
    return `no label names a service${isInEnvironment ? ', and variables are read only with -env' : ''}`
  }
  if (Object.hasOwn(container.labels, NOMAD_LABEL)) return 'Nomad registers its own containers'
  if (container.labels[ONE_OFF_LABEL]?.toLowerCase() === 'true') return 'it is a one-off container of "compose run"'
  return undefined
}

export function wantedFor(container: Container, network: Network, naming: Naming): Wanted {
  try {
    return instancesOf(container, network, serviceLabels(container, naming.readsEnvironment), naming)
  } catch (error) {
    if (!(error instanceof LabelError)) throw error
    return { instances: [], notes: [error.message] }
  }
}

function instancesOf(container: Container, network: Network, labels: ServiceLabels, naming: Naming): Wanted {
  const traefik = traefikLabels(container.labels)
  const isRouted = traefik !== undefined && traefik.enable !== 'false'
  const traefikNetwork = isRouted ? network.traefikNetwork || traefik.network : ''
  const found = endpointsOf(container, network, labels, naming, traefikNetwork)
  const { reachable, unreachable } = found
  const isNamed = ({ containerPort }: Pick<Endpoint, 'containerPort'>) => namesPort(labels.of(containerPort))
  const endpoints = reachable.filter(isNamed)
  if (endpoints.length > CONTAINER_PORTS_MAX)
    throw new LabelError(
      `it has over ${CONTAINER_PORTS_MAX} ports: name only those that are needed, as SERVICE_80_NAME`,
    )
  // An image often exposes ports that nobody means to publish.
  const missed = unreachable.filter(
    (each) => isNamed(each) && (endpoints.length === 0 || labels.of(each.containerPort).hasOwnName),
  )
  const notes = new Set(missed.slice(0, CONTAINER_PORTS_MAX).map(({ reason }) => reason))
  if (endpoints.length === 0) {
    const hasPorts = reachable.length + unreachable.length > 0
    const remedy = isSwarmTask(container) ? SWARM_HINT : 'publish one, or name it, as SERVICE_80_NAME'
    if (notes.size === 0) notes.add(hasPorts ? 'SERVICE_IGNORE is set' : `it has no port: ${remedy}`)
    if (traefikNetwork !== '' && !naming.internal) notes.add(`${NETWORK_LABEL} counts only with -internal`)
    return { instances: [], notes: [...notes] }
  }
  const routing = traefik && routingOf(traefik, portsForTraefik(endpoints, found, labels))
  for (const note of routing?.notes ?? []) notes.add(note)
  for (const note of notesOnNetwork(traefikNetwork, network.owner, endpoints)) notes.add(note)
  const instances = endpoints.map((endpoint): Instance => {
    const own = labels.of(endpoint.containerPort)
    const suffix = reachable.length > 1 && !own.hasOwnName ? `-${endpoint.containerPort}` : ''
    const name = `${matching(own, 'name', NAME, 'a name of letters, digits and dashes')}${suffix}`
    if (name.toLowerCase() === 'consul') throw new LabelError('the name "consul" belongs to the servers')
    const isUdp = endpoint.protocol === 'udp'
    const usualId = `${naming.hostname}:${container.name}:${endpoint.containerPort}${isUdp ? ':udp' : ''}`
    const id = matching(own, 'id', ID, 'an ID of letters, digits and _.:@-') ?? usualId
    const ownTags = [...tagsOf(own), ...(isUdp ? ['udp'] : [])]
    const tags = routing?.tagsOf(endpoint, ownTags) ?? ownTags
    if (tags.join().length > CONTAINER_TAG_CHARS_MAX) throw new LabelError(TOO_MANY_TAGS)
    const probe = (defaults: ProbeDefaults) => probeOf(own, endpoint, defaults)
    // A bad check label must fail here, and not in the planner.
    const url = probe({ interval: '', failuresMax: 1, checksTcp: true })?.HTTP
    if (url !== undefined && urlHoldsCredential(url))
      notes.add("the path of its check holds a credential, which the check's output shows to all: use HEALTHCHECK")
    const forwarded = isTrue(own, 'check_tcp') ? '' : forwardingOf(endpoint, network.owner, naming)
    return { id, name, endpoint, tags, meta: metaOf(own, notes), forwarded, probe }
  })
  return { instances, notes: [...notes] }
}

const namesPort = (labels: PortLabels) => labels.get('name') !== undefined && !isTrue(labels, 'ignore')

function portsForTraefik(
  registered: readonly Endpoint[],
  { reachable, unreachable }: Endpoints,
  labels: ServiceLabels,
): Ports {
  const lowest = (protocol: Protocol) => {
    const first = registered.find((each) => each.protocol === protocol)?.containerPort ?? Number.POSITIVE_INFINITY
    // Tags for Traefik are meant for their own instance, whichever ports are lower.
    if (tagsOf(labels.of(first)).some(isForTraefik)) return first
    const missed = unreachable.find((each) => each.protocol === protocol && namesPort(labels.of(each.containerPort)))
    return Math.min(first, missed?.containerPort ?? first)
  }
  const untranslated = reachable.filter(
    ({ protocol, port, containerPort }) => protocol === 'tcp' && port === containerPort,
  )
  const ports = new Set(untranslated.map(({ port }) => port))
  return { registered, untranslated: ports, lowest: { tcp: lowest('tcp'), udp: lowest('udp') } }
}

/** Says why an instance with the container's own address is not on the network that Traefik's label names. */
function notesOnNetwork(name: string, { addresses }: Container, endpoints: readonly Endpoint[]): string[] {
  if (name === '' || !endpoints.some(({ kind, host }) => kind === 'own' && host !== addresses[name])) return []
  const reason = Object.hasOwn(addresses, name)
    ? 'SERVICE_NETWORK or -network names another'
    : `it has no address on ${JSON.stringify(name.slice(0, 80))}`
  return [`${NETWORK_LABEL} is ignored, because ${reason}`]
}

/** Labels with other keys become metadata. @param notes receives those that are left out */
function metaOf(labels: PortLabels, notes: Set<string>): Record<string, string> {
  const others = labels.all().filter(([key]) => !isKnownKey(key))
  if (others.length > META_PAIRS_MAX) throw new LabelError(`it has over ${META_PAIRS_MAX} labels for metadata`)
  const pairs = others.filter(([key, value]) => {
    const reason = reasonToIgnore(key, value)
    if (reason !== undefined) notes.add(`${labelOf(key).slice(0, 80)} is ignored, because ${reason}`)
    return reason === undefined
  })
  return Object.fromEntries(pairs)
}

function reasonToIgnore(key: string, value: string): string | undefined {
  if (key === 'check_script' || key === 'check_cmd') return 'a label cannot run a command: use HEALTHCHECK'
  if (key === 'check_deregister_after') return 'an instance is removed with its container'
  if (key.startsWith('check_')) return 'there is no such option of a check'
  if (!META_KEY.test(key) || key.startsWith('consul-') || key.startsWith(META_PREFIX) || key === '__proto__')
    return 'it is not allowed as a key of metadata'
  const isTooLong = value.length > META_VALUE_BYTES_MAX || new TextEncoder().encode(value).length > META_VALUE_BYTES_MAX
  if (isTooLong) return `metadata has at most ${META_VALUE_BYTES_MAX} bytes`
  return urlHoldsCredential(value) ? 'it holds a credential, which metadata would show to all' : undefined
}
