/** Decides what `consul dns setup` changes on a host, or why it cannot help. It has no effects. */
import { attempt } from '../../base/attempt.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import type { Facts, HostFacts, Plan, Request, Resolver } from './facts.ts'
import {
  ADDRESS,
  type Admitted,
  admittedBy,
  DNSMASQ_FILE,
  type DnsmasqAccess,
  dnsmasqFiles,
  LINK,
  ownFiles,
  resolvedFiles,
  UNIT_FILE,
} from './texts.ts'
import { dnsmasqZones, resolvedZones, sharedDomains } from './zones.ts'

const STUB = '127.0.0.53'
/** The first version with both ports in server addresses and `DNSStubListenerExtra`. */
const SYSTEMD_VERSION_MIN = 247
/** The bridges of Docker and Podman. */
const ENGINE_BRIDGES = ['docker+', 'br-+', 'podman+', 'cni-podman+']
const DOCKER_NETWORK = /^br-[0-9a-f]{12}$/
export const DOCKER_FILE = '/etc/docker/daemon.json'
export const MANUAL_STEP = 'The recipes for doing it by hand: consul help dns-forwarding'

/** These checks keep other syntax out of the files, which root runs. */
export const isDomain = (text: string) => text.length <= 253 && /^\w[\w-]{0,62}(\.\w[\w-]{0,62})*$/.test(text)
export const isInterfaceName = (text: string) => /^\w[\w.-]{0,14}$/.test(text)
export const normalDomain = (text: string) => text.toLowerCase().replace(/\.$/, '')
export const isLoopback = (ip: string) => ip.startsWith('127.') || ip === '::1'

type Refusal = [obstacle: string, ...steps: string[]]

export function planSetup(facts: Facts, request: Request): Plan {
  const { agent } = facts
  const own = ownFiles(facts.files)
  const earlier = admittedBy(own)
  const hasContainers = request.containers ?? earlier.length > 0
  const bridges = request.containers ? request.bridges : earlier
  const subject = { Agent: joinHostPort(agent.host, agent.port), Domains: agent.domains }
  const refuse = (refusal: Refusal) => ({ ...subject, ...refused(facts, refusal) })

  const Resolver = resolverOf(facts)
  if (agent.failure !== undefined) return refuse(silentAgent(subject.Agent, agent.failure))
  if (Resolver === undefined) return refuse(missingResolver(facts))

  const admitted = hasContainers ? admittedInterfaces(facts, bridges) : undefined
  const containers = admitted && { admitted, access: accessTo(facts.dnsmasqLines), nameserver: facts.nameservers[0]! }
  const Files =
    Resolver === 'dnsmasq'
      ? dnsmasqFiles(agent, dnsmasqZones(facts), containers)
      : resolvedFiles(agent, resolvedZones(facts), admitted)
  const refusal =
    resolverObstacle(facts, Resolver) ??
    (DNSMASQ_FILE in Files || DNSMASQ_FILE in own ? brokenDnsmasq(facts) : undefined) ??
    hostObstacle(facts, Object.keys(Files), hasContainers)
  if (refusal !== undefined) return refuse(refusal)
  return {
    Resolver,
    ...subject,
    ...(hasContainers && { ContainerAddress: ADDRESS }),
    Files,
    Remove: Object.keys(own).filter((path) => !(path in Files)),
    Steps: hasContainers ? engineSteps(facts) : engineUndoSteps(facts),
    Warnings: [...warningsOf(facts), ...(Resolver === 'dnsmasq' ? sharingWarnings(facts) : [])],
  }
}

export function planUndo(facts: HostFacts): Plan {
  const own = ownFiles(facts.files)
  const refusal = DNSMASQ_FILE in own ? brokenDnsmasq(facts) : undefined
  if (refusal !== undefined) return refused(facts, refusal)
  return { Files: {}, Remove: Object.keys(own), Steps: engineUndoSteps(facts), Warnings: [] }
}

function refused({ files }: HostFacts, [Obstacle, ...Steps]: Refusal): Plan {
  return { Files: ownFiles(files), Remove: [], Obstacle, Steps, Warnings: [] }
}

/** The resolver that programs ask first. */
function resolverOf(facts: Facts): Resolver | undefined {
  const [first = ''] = facts.nameservers
  const resolver = first === STUB ? 'systemd-resolved' : 'dnsmasq'
  return isOwnAddress(facts, first) && facts.running.includes(resolver) ? resolver : undefined
}

const isOwnAddress = ({ addresses }: Facts, ip: string) => isLoopback(ip) || addresses.includes(ip)

function silentAgent(address: string, { domain, outcome }: { domain: string; outcome: string }): Refusal {
  const remedy = outcome.startsWith('no response')
    ? 'Start the agent. If it serves DNS at another address or port, pass that as -dns-addr.'
    : 'If the agent has another domain, pass that as -domain.'
  return [`A query for the domain ${domain} to the agent at ${address} got ${outcome}.`, remedy]
}

function missingResolver({ running, nameservers, agent }: Facts): Refusal {
  const named = `/etc/resolv.conf names ${nameservers[0] ?? 'no server'}`
  const again = 'Run this command again.'
  if (running.includes('systemd-resolved')) {
    const link = 'sudo ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf'
    return [
      `systemd-resolved runs, but ${named}.`,
      `Check that "resolvectl dns" lists your servers, and run: ${link}`,
      again,
    ]
  }
  if (running.includes('dnsmasq')) {
    const edit = 'Give dnsmasq your servers, and make "nameserver 127.0.0.1" the only server in /etc/resolv.conf.'
    return [`dnsmasq runs, but ${named}.`, edit, again]
  }
  return [
    `Neither systemd-resolved nor dnsmasq runs as a systemd service here, and ${named}.`,
    'Install one of them, let /etc/resolv.conf name it, and run this command again.',
    `Or make your own resolver forward ${agent.domains.join(' and ')} to ${agent.host}, port ${agent.port}.`,
    MANUAL_STEP,
  ]
}

function resolverObstacle(facts: Facts, resolver: Resolver): Refusal | undefined {
  const { agent, systemdVersion } = facts
  if (agent.port === 53 && agent.host === facts.nameservers[0])
    return [`${resolver} would forward to its own address.`, "Pass the agent's address as -dns-addr."]
  if (resolver === 'dnsmasq') return undefined
  if (systemdVersion < SYSTEMD_VERSION_MIN)
    return [`This needs systemd ${SYSTEMD_VERSION_MIN} or newer, not ${systemdVersion}.`, 'Use dnsmasq.', MANUAL_STEP]
  // The verification would miss this, since it stays with a fallback server that it has chosen before.
  if (facts.usesFallback) {
    const obstacle = 'systemd-resolved has only fallback servers, which it may drop once a link has a server.'
    return [obstacle, 'Name your servers as DNS= in /etc/systemd/resolved.conf, and restart it.']
  }
  if (isOwnAddress(facts, agent.host)) return undefined
  // It would send the queries out on our link.
  return [`With systemd-resolved, the agent must have an address of this host, not ${agent.host}.`, MANUAL_STEP]
}

function brokenDnsmasq({ dnsmasqError }: HostFacts): Refusal | undefined {
  if (dnsmasqError === undefined) return undefined
  return [`dnsmasq would not start again: ${dnsmasqError}.`, 'Correct its configuration.']
}

function hostObstacle(facts: Facts, paths: string[], hasContainers: boolean): Refusal | undefined {
  const own = ownFiles(facts.files)
  const foreign = paths.find((path) => path in facts.files && !(path in own))
  if (foreign !== undefined) return [`${foreign} exists, and was not written by this command.`, 'Rename it.']
  if (!paths.includes(UNIT_FILE)) return undefined
  if (facts.interfaces.includes(LINK) && !(UNIT_FILE in own))
    return [`The interface ${LINK} exists, and was not made by this command.`, 'Rename or delete it.']
  const missing = ['ip', ...(hasContainers ? ['iptables'] : [])].find((name) => !facts.programs.includes(name))
  return missing === undefined ? undefined : [`The program ${missing} is missing.`, 'Install it.']
}

function admittedInterfaces({ interfaces }: Facts, bridges: readonly string[]): Admitted {
  // A bridge such as br-lan leads to the network.
  const isLookalike = (name: string) => name.startsWith('br-') && !DOCKER_NETWORK.test(name) && !bridges.includes(name)
  return {
    interfaces: [...new Set(['lo', ...ENGINE_BRIDGES, ...bridges])],
    except: interfaces.filter((name) => isLookalike(name) && isInterfaceName(name)).sort(),
  }
}

function accessTo(dnsmasqLines: readonly string[]): DnsmasqAccess {
  const has = (option: RegExp) => dnsmasqLines.some((line) => option.test(line.trim()))
  if (has(/^(interface|listen-address)\s*=/)) return has(/^bind-interfaces\b/) ? 'relay' : 'listen'
  // This stands for `interface=lo` and `bind-interfaces`, unless the configuration names interfaces.
  const isLoopbackOnly = has(/^local-service\s*=\s*host\b/) && !has(/^except-interface\s*=/)
  return isLoopbackOnly ? 'relay' : 'as-is'
}

function dockerServers({ dockerSettings }: HostFacts): unknown[] {
  const servers = attempt(() => (JSON.parse(dockerSettings) as { dns?: unknown }).dns)
  return Array.isArray(servers) ? servers : []
}

/** On other networks than the default one, an engine's own resolver asks the host's. */
function engineSteps(facts: Facts): string[] {
  const servers = dockerServers(facts)
  const setting = `set "dns": ["${ADDRESS}"] in ${DOCKER_FILE}, and restart Docker`
  const docker =
    servers.length === 0
      ? `Docker: Compose and user-defined networks need nothing more. For the default network, run containers with --dns=${ADDRESS}, or ${setting}.`
      : `Docker: its containers ask other servers than this host's resolver. Instead of them, ${setting}.`
  const podman = `Podman: on the default network, run containers with --dns=${ADDRESS}. Leave that out on other networks, where it would hide the names of other containers.`
  const [hasDocker, hasPodman] = ['docker', 'podman'].map((name) => facts.programs.includes(name))
  const isDockerDone = servers.length > 0 && servers.every((server) => server === ADDRESS)
  return [...((hasDocker || !hasPodman) && !isDockerDone ? [docker] : []), ...(hasPodman ? [podman] : [])]
}

function engineUndoSteps(facts: HostFacts): string[] {
  if (!dockerServers(facts).includes(ADDRESS)) return []
  return [`Docker: remove ${ADDRESS} from ${DOCKER_FILE}, and restart Docker. Its containers get no answers there.`]
}

function warningsOf({ agent, nameservers }: Facts): string[] {
  const others = nameservers.slice(1).filter((server) => !isLoopback(server))
  const warnings: string[] = []
  if (agent.seesNothing)
    warnings.push(`The agent finds no servers in DNS. To see why: consul doctor consul.service.${agent.domains[0]}`)
  if (others.length > 0)
    warnings.push(
      `/etc/resolv.conf also names ${others.join(', ')}. Programs that ask there will not find your services.`,
    )
  return warnings
}

function sharingWarnings(facts: Facts): string[] {
  const { datacenters } = facts.agent
  const known =
    datacenters.length === 0 ? 'No datacenter is known' : `The known datacenters are ${datacenters.join(', ')}`
  return sharedDomains(facts).map(
    (domain) =>
      `This host also uses ${domain} for other names, so only the agent's subdomains are forwarded, such as service.${domain} and node.${domain}. ${known}. For names with another one, run this again once the agent's HTTP API lists it.`,
  )
}
