/**
 * Turns a container's `traefik.*` labels into tags, from which Traefik's Consul provider makes the routes that its Docker
 * provider would make from the labels. That provider reads each instance as if it were a container, so the labels are
 * divided among the container's ports. Source: Traefik's pkg/provider/consulcatalog.
 *
 * If one route cannot be published, all of the container's are withheld: one for `/` would also serve the `/admin` that
 * the other was to protect.
 */
import type { Protocol } from './container.ts'
import { holdsCredential } from './credentials.ts'
import type { Endpoint } from './endpoints.ts'
import { ENABLE_LABEL, isForTraefik, isReference, type Label, type TraefikLabels } from './traefik-labels.ts'

/** Takes all instances of the service out of Traefik, on every host, since it first judges their merged tags. */
export const DISABLED_TAG = `${ENABLE_LABEL}=false`
/**
 * Takes out only its own instance: Traefik skips one that has an unknown option, and reads no option in the merged tags.
 * With `exposedByDefault`, it logs an error for it.
 */
export const UNROUTED_TAG = 'traefik.http.unrouted=true'

export interface Ports {
  /** At least one. */
  registered: readonly Endpoint[]
  /** The TCP ports that are reached under their own number, also those that no label names. */
  untranslated: ReadonlySet<number>
  /** The lowest port that a label names, even if it is not reachable. Infinite if there is none. */
  lowest: Record<Protocol, number>
}

export interface Routing {
  /** @param own the instance's other tags @returns all of its tags */
  tagsOf(endpoint: Endpoint, own: readonly string[]): string[]
  notes: string[]
}

/** Why a container's routes cannot be published. */
class Withheld extends Error {
  override name = 'Withheld'
}

const SERVER_PORT = 'loadbalancer.server.port'
const SERVER_URL = 'loadbalancer.server.url'
const CHECK_PORT = 'loadbalancer.healthcheck.port'
const PROTOCOLS = ['http', 'tcp', 'udp'] as const
const NOTES_MAX = 16

export function routingOf({ enable, labels }: TraefikLabels, ports: Ports): Routing {
  if (enable === 'false') {
    // With further labels, it is likely a replica of containers that are routed, perhaps on other hosts.
    return withoutRoutes(labels.every(({ key }) => key === ENABLE_LABEL) ? DISABLED_TAG : UNROUTED_TAG, [])
  }
  try {
    if (enable === 'invalid') throw new Withheld(`${ENABLE_LABEL} must be true or false`)
    checkPublishable(labels)
    return withRoutes(labels, ports)
  } catch (error) {
    if (!(error instanceof Withheld)) throw error
    return withoutRoutes(UNROUTED_TAG, [`its routes are withheld, because ${error.message}`])
  }
}

function withoutRoutes(tag: string, notes: string[]): Routing {
  return { tagsOf: (_, own) => [...own.filter((each) => !isForTraefik(each)), tag], notes }
}

const shown = (key: string) => key.slice(0, 200)

/** @throws Withheld */
function checkPublishable(labels: readonly Label[]): void {
  const credential = labels.find(holdsCredential)
  if (credential !== undefined) {
    const remedy = "Define that part in Traefik's file provider, and refer to it as NAME@file"
    throw new Withheld(`${shown(credential.key)} holds a credential, which tags would show to all. ${remedy}`)
  }
  // An unset variable of Compose leaves it so. Traefik 3.7 then panics, and applies no change of any service.
  const withoutUsers = labels.find(({ option, value }) => option === 'basicauth.users' && value.trim() === '')
  if (withoutUsers !== undefined) throw new Withheld(`${shown(withoutUsers.key)} is empty`)
  // The Docker provider refuses such a container. The Consul provider would ignore the tag, which may name a middleware.
  const misspelled = labels.find(({ key, protocol }) => isProtocol(protocol) && !key.startsWith('traefik.'))
  if (misspelled !== undefined) throw new Withheld(`${shown(misspelled.key)} must start with "traefik." in lower case`)
}

const isProtocol = (protocol: string) => PROTOCOLS.some((each) => each === protocol)
const isDefinition = ({ protocol, section }: Label) =>
  isProtocol(protocol) && (section === 'routers' || section === 'services')
const isHttpMiddleware = ({ protocol, section }: Label) => protocol === 'http' && section === 'middlewares'
const find = (labels: readonly Label[], option: string) => labels.find((each) => each.option === option && each.value)

/** @throws Withheld */
function withRoutes(labels: readonly Label[], ports: Ports): Routing {
  const notes = labels
    .filter((label) => isReference(label) && /@docker(,|$)/.test(label.value))
    .map(
      ({ key }) => `${shown(key)} needs Traefik's Docker provider: omit @docker if a registered container defines it`,
    )
  const definitions = Map.groupBy(labels.filter(isDefinition), ({ protocol }) => protocol)
  // Traefik makes an HTTP route by default, except for a container that has only routes of other protocols.
  if (!definitions.has('http') && (definitions.size === 0 || labels.some(isHttpMiddleware))) definitions.set('http', [])
  const placed = new Map<Endpoint, Label[]>()
  const httpInstances = new Set<Endpoint>()
  for (const [protocol, own] of definitions)
    for (const { endpoint, labels } of placement(protocol, own, ports, notes)) {
      const list = placed.get(endpoint) ?? []
      for (const label of labels) list.push(label)
      placed.set(endpoint, list)
      if (protocol === 'http') httpInstances.add(endpoint)
    }
  // Traefik accepts equal definitions of a middleware from several instances.
  const shared = labels.filter((label) => !isDefinition(label))
  return {
    notes: notes.slice(0, NOTES_MAX),
    tagsOf(endpoint, own) {
      const definitions = placed.get(endpoint)
      // With `exposedByDefault`, a port without tags would get a route of its own.
      if (definitions === undefined) return own.some(isForTraefik) ? [...own] : [...own, UNROUTED_TAG]
      const all = [...definitions, ...shared.filter((each) => httpInstances.has(endpoint) || !isHttpMiddleware(each))]
      return [...own, ...all.map(({ key, value }) => `${key}=${value}`).sort()]
    },
  }
}

interface Placed {
  endpoint: Endpoint
  labels: Label[]
}

/**
 * Each router goes with its service to the instance of that service's port, so that it follows that port's health. Any
 * other router or service goes to the first such instance, since Traefik would give a router to a service that is alone,
 * and a service to a router.
 * @param labels the routers and services of the protocol @param notes receives what is left out @throws Withheld
 */
function placement(protocol: string, labels: readonly Label[], ports: Ports, notes: string[]): Placed[] {
  const transport = protocol === 'udp' ? 'udp' : 'tcp'
  const byName = (section: string) =>
    Map.groupBy(
      labels.filter((label) => label.section === section),
      ({ name }) => name,
    )
  const [routers, services] = [byName('routers'), byName('services')]
  const links = [...routers.values()].flatMap((router) => {
    const named = find(router, 'service')?.value.toLowerCase()
    if (named !== undefined || services.size <= 1) return { router, service: named ?? [...services.keys()][0] }
    notes.push(`the router ${shown(router[0]!.name)} is left out, because it does not name one of the several services`)
    return []
  })
  const routed = new Set(links.map(({ service }) => service))
  const needsDefaultService = services.size === 0 && (routers.size === 0 || routed.has(undefined))
  const servers = new Map([...services].map(([name, service]) => [name, serverOf(service, transport, ports)]))
  const first = (names: Iterable<string | undefined>) => {
    const endpoints = new Set([...names].map((name) => servers.get(name ?? '')))
    return ports.registered.find((each) => endpoints.has(each))
  }
  const main = needsDefaultService
    ? defaultServer(transport, ports)
    : (first(routed) ?? first(services.keys()) ?? lowestRegistered(transport, ports) ?? ports.registered[0]!)
  const homeOf = (name: string | undefined) => (routed.has(name) ? servers.get(name ?? '') : undefined) ?? main
  return [
    { endpoint: main, labels: [] },
    ...links.map(({ router, service }) => ({ endpoint: homeOf(service), labels: router })),
    ...[...services].map(([name, service]) => {
      const [server, endpoint] = [servers.get(name), homeOf(name)]
      return { endpoint, labels: server ? translated(service, server, endpoint, ports, notes) : service }
    }),
  ]
}

/** @returns undefined if the service has a URL instead @throws Withheld */
function serverOf(service: readonly Label[], transport: Protocol, ports: Ports): Endpoint | undefined {
  const label = find(service, SERVER_PORT)
  if (label === undefined) return find(service, SERVER_URL) ? undefined : defaultServer(transport, ports)
  const wanted = Number(label.value)
  const found = ports.registered.find((each) => each.containerPort === wanted && each.protocol === transport)
  if (found === undefined) throw new Withheld(`${shown(label.key)} names a port that is not registered`)
  return found
}

const lowestRegistered = (transport: Protocol, { registered }: Ports) =>
  registered.find(({ protocol }) => protocol === transport)

/** The next port is no substitute for the lowest, since it may be for administrators. @throws Withheld */
function defaultServer(transport: Protocol, ports: Ports): Endpoint {
  const [found, lowest] = [lowestRegistered(transport, ports), ports.lowest[transport]]
  if (found === undefined) throw new Withheld(`it has no registered ${transport.toUpperCase()} port`)
  if (found.containerPort === lowest) return found
  throw new Withheld(
    `they lead to its lowest port, ${lowest}, which is not registered. Publish that port, or name another in ${SERVER_PORT}`,
  )
}

/**
 * The labels of a service, with the ports at which Traefik reaches it.
 * @param home the instance that gets them @param notes receives what is left out @throws Withheld
 */
function translated(service: Label[], server: Endpoint, home: Endpoint, ports: Ports, notes: string[]): Label[] {
  const prefix = service[0]!.key.split('.', 4).join('.')
  if (server.host !== home.host)
    throw new Withheld(`${shown(prefix)} has no router, and its port has another address than the routed ones`)
  const labels = service.map((label) => (label.option === SERVER_PORT ? { ...label, value: `${server.port}` } : label))
  if (server !== home && !labels.some(({ option }) => option === SERVER_PORT))
    labels.push({ ...service[0]!, key: `${prefix}.${SERVER_PORT}`, option: SERVER_PORT, value: `${server.port}` })
  const check = find(service, CHECK_PORT)
  if (check === undefined || server.kind !== 'published') return labels
  // Replicas have different published ports, and Traefik drops a service whose replicas differ in their health check.
  const checked = Number(check.value)
  if (server.port === server.containerPort && ports.untranslated.has(checked)) return labels
  if (checked === server.containerPort) return labels.filter(({ option }) => option !== CHECK_PORT)
  notes.push(`Traefik's health check is left out, because ${shown(check.key)} names another port`)
  return labels.filter(({ option }) => !option.startsWith('loadbalancer.healthcheck.'))
}
