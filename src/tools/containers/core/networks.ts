/** Decides which ports are a container's, also if it shares a network namespace with others, as in a pod. */
import { type Container, type ContainerPort, networkOwner } from './container.ts'
import { LabelError, type ServiceLabels, serviceLabels } from './labels.ts'
import { traefikLabels } from './traefik-labels.ts'

/** A network namespace. */
export interface Network {
  /** The container that has its addresses and publishes its ports. */
  owner: Container
  /** What the owner's `traefik.docker.network` says, which Traefik lets win over a member's. */
  traefikNetwork: string
  /** The owner's ports, by a name such as `80/tcp`. */
  offered: ReadonlyMap<string, ContainerPort>
  /** Those that no member exposes or has labels for. Stopped members count, so that a restart renames no other. */
  unclaimed: readonly ContainerPort[]
  /** How many services may listen on one of those. One can have several members, as during `compose run`. */
  claimantCount: number
}

type Port = Pick<ContainerPort, 'port' | 'protocol'>

const nameOf = ({ port, protocol }: Port) => `${port}/${protocol}`
const byPort = (a: Port, b: Port) => a.port - b.port || (a.protocol === 'tcp' ? -1 : 1)

/** @param members the containers that have joined the owner's network */
export function networkOf(owner: Container, members: readonly Container[] = [], readsEnvironment = false): Network {
  const offered = new Map(owner.ports.map((each) => [nameOf(each), each]))
  if (members.length === 0) return { owner, traefikNetwork: '', offered, unclaimed: [], claimantCount: 0 }
  const claimed = new Set<number>()
  const claimants = new Set<string>()
  for (const member of members) {
    const labels = serviceLabels(member, readsEnvironment)
    for (const { port } of ownPorts(member, labels)) claimed.add(port)
    // Such a member has no labels for single ports, so any port shows its name.
    const name = mayUseOtherPorts(member, labels, offered) ? labels.of(0).get('name') : undefined
    if (name !== undefined) claimants.add(name.toLowerCase())
  }
  const traefikNetwork = traefikLabels(owner.labels)?.network ?? ''
  return {
    owner,
    traefikNetwork,
    offered,
    unclaimed: owner.ports.filter(({ port }) => !claimed.has(port)).sort(byPort),
    claimantCount: claimants.size,
  }
}

/** @returns the network of each container that has joined another's */
export function joinedNetworks(containers: readonly Container[], readsEnvironment: boolean): Map<Container, Network> {
  const byReference = new Map(containers.flatMap((each) => [[each.name, each] as const, [each.id, each] as const]))
  const joined = new Map<Container, Network>()
  const joiners = containers.filter((each) => networkOwner(each) !== undefined)
  for (const [owner, members] of Map.groupBy(joiners, (each) => byReference.get(networkOwner(each)!))) {
    if (owner === undefined) continue
    const network = networkOf(owner, members, readsEnvironment)
    for (const member of members) joined.set(member, network)
  }
  return joined
}

/**
 * The ports that the container exposes, publishes or has labels for, or else the unclaimed ones of its network.
 * @returns them by port, TCP first @throws LabelError if another member would get the same ports
 */
export function portsOf(container: Container, network: Network, labels: ServiceLabels): readonly ContainerPort[] {
  const { offered, unclaimed, claimantCount } = network
  const own = ownPorts(container, labels)
    .map((each) => ({ ...each, bindings: offered.get(nameOf(each))?.bindings ?? [] }))
    .sort(byPort)
  if (unclaimed.length === 0 || !mayUseOtherPorts(container, labels, offered)) return own
  if (claimantCount <= 1) return unclaimed
  if (own.length > 0) return own
  if (unclaimed[0]!.port === unclaimed.at(-1)!.port) return unclaimed
  throw new LabelError('it shares its network, and exposes none of the ports: name its own, as SERVICE_80_NAME')
}

/** A pod's ports are for its members, so one that exposes none of them may listen on another port than its image says. */
function mayUseOtherPorts(
  { ports, isPodMember }: Container,
  labels: ServiceLabels,
  offered: Network['offered'],
): boolean {
  if (labels.ports.length > 0) return false
  return isPodMember ? !ports.some((each) => offered.has(nameOf(each))) : ports.length === 0
}

function ownPorts({ ports }: Container, labels: ServiceLabels): Port[] {
  const known = new Set(ports.map(({ port }) => port))
  const labelled = labels.ports.filter((port) => !known.has(port)).map((port) => ({ port, protocol: 'tcp' as const }))
  return [...ports, ...labelled]
}
