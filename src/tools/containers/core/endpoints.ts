/** Decides at which address and port others reach each port of a container. */
import { joinHostPort } from '../../../base/net/host-port.ts'
import { type Binding, type Container, type ContainerPort, type Protocol, SWARM_LABEL } from './container.ts'
import type { ServiceLabels } from './labels.ts'
import { type Network, portsOf } from './networks.ts'

export interface Addressing {
  /** The address of the host: that of the agent's node, unless the operator has given one. */
  hostAddress: string
  /** Whether containers are registered with their own addresses, instead of their published ports. */
  internal: boolean
  /** The network of that address, for containers that are on several. */
  network: string
  /** Whether a program forwards all published ports, as under a rootless engine. */
  forwardsPorts?: boolean
}

export interface Endpoint {
  /** The port within the container. */
  containerPort: number
  protocol: Protocol
  /** Whether these are a published port, one on the host's network, or the container's own address and port. */
  kind: 'published' | 'host' | 'own'
  host: string
  port: number
}

export interface Endpoints {
  /** By port, TCP first. */
  reachable: Endpoint[]
  /** The other ports, each with the reason as a sentence. */
  unreachable: { containerPort: number; protocol: Protocol; reason: string }[]
}

type Place = Pick<Endpoint, 'kind' | 'host' | 'port'>
type OwnAddress = { host: string } | { reason: string }

/** Swarm attaches a task to this network, which only its routing mesh reaches. */
const INGRESS_NETWORK = 'ingress'
export const SWARM_HINT = "Swarm's ingress ports belong to no container, so publish with mode=host"

/**
 * @param preferredNetwork where to take its own address from, if it is on that network and nothing names another
 * @throws LabelError if its ports cannot be told from those of other containers
 */
export function endpointsOf(
  container: Container,
  network: Network,
  labels: ServiceLabels,
  addressing: Addressing,
  preferredNetwork: string,
): Endpoints {
  const { owner } = network
  const ownAddresses = new Map<string, OwnAddress>()
  const names = Object.keys(owner.addresses).sort()
  function placeOf(port: ContainerPort): Place | string {
    if (owner.networkMode === 'host') return { kind: 'host', host: addressing.hostAddress, port: port.port }
    const labelled = labels.of(port.port).get('network')
    if (!addressing.internal && labelled === undefined) return publishedPlace(port, owner, addressing.hostAddress)
    const name = labelled ?? addressing.network
    const own = ownAddresses.get(name) ?? ownAddress(owner, names, name, preferredNetwork)
    ownAddresses.set(name, own)
    return 'host' in own ? { kind: 'own', host: own.host, port: port.port } : own.reason
  }
  const found: Endpoints = { reachable: [], unreachable: [] }
  for (const each of portsOf(container, network, labels)) {
    const { port: containerPort, protocol } = each
    const place = placeOf(each)
    if (typeof place === 'string') found.unreachable.push({ containerPort, protocol, reason: place })
    else found.reachable.push({ containerPort, protocol, ...place })
  }
  return found
}

export const isSwarmTask = ({ labels }: Container): boolean => Object.hasOwn(labels, SWARM_LABEL)

/** Only a rootless Podman has these networks, which shows even if a filtering proxy hides what the engine is. */
const ROOTLESS_NETWORK = /^(pasta|slirp4netns)\b/

/** @returns the value of `FORWARDED_META` for the endpoint; "" if the kernel passes its connections on */
export function forwardingOf(
  { kind, host, containerPort }: Endpoint,
  owner: Container,
  addressing: Addressing,
): string {
  if (kind !== 'published') return ''
  if (addressing.forwardsPorts || ROOTLESS_NETWORK.test(owner.networkMode)) return 'true'
  // Docker's proxy. The published port leads to one of several addresses, so only a single one can confirm a failure.
  const [own, ...others] = Object.values(owner.addresses)
  return isLoopback(host) && own !== undefined && others.length === 0 ? joinHostPort(own, containerPort) : ''
}

/** @returns the address and port, or why there is none */
function publishedPlace({ port, bindings }: ContainerPort, owner: Container, hostAddress: string): Place | string {
  if (bindings.length === 0)
    return isSwarmTask(owner)
      ? `port ${port} is not published by this task: ${SWARM_HINT}`
      : `port ${port} is not published`
  const usable = usableBinding(bindings, hostAddress)
  if (usable !== undefined)
    return { kind: 'published', host: isWildcard(usable) ? hostAddress : usable.address, port: usable.port }
  return `port ${port} is published only on ${bindings[0]!.address}, so other hosts cannot reach it at ${hostAddress}`
}

/** @param names its networks, sorted @param required "" for any */
function ownAddress(owner: Container, names: readonly string[], required: string, preferred: string): OwnAddress {
  const { addresses, networkMode } = owner
  if (required !== '') {
    if (Object.hasOwn(addresses, required)) return { host: addresses[required]! }
    const others = names.length > 0 ? `, only on ${names.slice(0, 16).join(', ')}` : ''
    return { reason: `it has no address on the network ${JSON.stringify(required.slice(0, 80))}${others}` }
  }
  const usable = isSwarmTask(owner) ? names.filter((name) => name !== INGRESS_NETWORK) : names
  const name = [preferred, networkMode].find((each) => usable.includes(each)) ?? usable[0] ?? names[0]
  return name === undefined ? { reason: 'it has no address of its own' } : { host: addresses[name]! }
}

const isWildcard = ({ address }: Binding) => address === '' || address === '0.0.0.0' || address === '::'
const isLoopback = (address: string) => address.startsWith('127.') || address === '::1'

/** Docker can choose different ports for IPv4 and IPv6. */
function usableBinding(bindings: readonly Binding[], hostAddress: string): Binding | undefined {
  const wildcard = hostAddress.includes(':') ? '::' : '0.0.0.0'
  return (
    bindings.find(({ address }) => address === hostAddress || address === wildcard || address === '') ??
    bindings.find((binding) => !isWildcard(binding) && (!isLoopback(binding.address) || isLoopback(hostAddress)))
  )
}
