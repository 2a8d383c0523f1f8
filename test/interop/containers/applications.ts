/**
 * Generates applications: replicas with several ports and networks, and Traefik's labels for HTTP, TCP and UDP. It avoids
 * the differences that docs/reference/containers.md lists, and says on its own which containers must be withheld.
 */

import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { Inspection } from '../../../src/tools/containers/core/container.ts'
import type { SimulatedContainer } from '../../support/simulated-engine.ts'

/** Traefik's Docker provider is told to skip the containers that have it. */
export const WITHHELD_LABEL = 'test.withheld'
export const HOST_ADDRESS = '127.0.0.1'
export const SECRET = 'hunter2'

export interface World {
  containers: Map<string, SimulatedContainer>
  /** For each `ADDRESS:PORT`, what it reaches. */
  backends: Map<string, string>
  /** The running containers whose routes the sync must withhold. */
  withheld: string[]
}

type Labels = Record<string, string>

interface Application {
  name: string
  labels: Labels
  /** Such as `80/tcp`, lowest first. */
  ports: string[]
  unpublished: string | undefined
  networks: string[]
  /** Whether the replicas join the network of another container. */
  joins: boolean
  isWithheld: boolean
}

const APPLICATIONS = 12
const CREDENTIALS: Labels[] = [
  { 'basicauth.users': `me:${SECRET}` },
  { 'replacepathregex.regex': '^/', 'replacepathregex.replacement': `/v1?token=${SECRET}` },
  { 'headers.customrequestheaders.X-Api-Key': SECRET },
]

const pick = <T>(random: Random, items: readonly T[]): T => items[random.int(items.length)]!
const numberOf = (port: string) => port.split('/')[0]!

/** @param internal whether the sync registers the containers' own addresses */
export function generateWorld(seed: number, internal: boolean): World {
  const random = seededRandom(seed)
  const world: World = { containers: new Map(), backends: new Map(), withheld: [] }
  for (let index = 0; index < APPLICATIONS; index++) {
    const application = generateApplication(random, `app${index}`, internal)
    for (let replica = random.int(3); replica >= 0; replica--)
      addReplica(world, random, application, `${application.name}_${seed}_${replica}`, internal)
  }
  return world
}

function generateApplication(random: Random, name: string, internal: boolean): Application {
  const numbers = [22, 80, 443, 9000].filter(() => random.int(2) === 0)
  const tcp = (numbers.length > 0 ? numbers : [8080]).map((port) => `${port}/tcp`)
  // The Docker provider's default port is the lowest of any protocol.
  const udp = random.int(3) === 0 ? [`${numberOf(tcp[0]!)}/udp`] : []
  const labels: Labels = { SERVICE_NAME: name, SERVICE_CHECK_TCP: 'false' }
  if (random.int(4) === 0) for (const port of tcp) labels[`SERVICE_${numberOf(port)}_NAME`] = name
  const enable = pick(random, ['true', 'true', 'true', 'True', '1', 'false', undefined, undefined])
  if (enable !== undefined) labels['traefik.enable'] = enable
  const networks = pick(random, [['front'], ['back', 'front'], ['back', 'front', 'side']])
  if (random.int(2) === 0) labels['traefik.docker.network'] = pick(random, [...networks, 'missing'])
  const protocols = Object.entries({ http: tcp, tcp, udp }).filter(
    ([protocol, ports]) => ports.length > 0 && random.int(4) < (protocol === 'tcp' ? 1 : 3),
  )
  const routes = protocols.map(([protocol, ports]) => generateRoutes(random, name, protocol, ports))
  Object.assign(labels, ...routes.map((each) => each.labels))
  const hasDefaultRoute = routes.every((each) => Object.keys(each.labels).length === 0)
  if (hasDefaultRoute && tcp.length + udp.length > 1) labels['traefik.enable'] ??= 'true'
  const used = hasDefaultRoute ? [tcp[0]!] : routes.flatMap((each) => each.used)
  const hasLabels = Object.keys(labels).some((key) => key.startsWith('traefik.'))
  const mayHidePort = tcp.length > 1 && hasLabels && !routes.some((each) => each.hasUnusedDefault)
  const unpublished = mayHidePort && random.int(3) === 0 ? pick(random, tcp) : undefined
  // Docker reports no ports for a container that has joined a network, so its provider has no default port.
  const joins = !hasDefaultRoute && !routes.some((each) => each.hasDefaultPort) && random.int(3) === 0
  const isWithheld = !internal && unpublished !== undefined && used.includes(unpublished)
  return { name, labels, ports: [...tcp, ...udp], unpublished, networks, joins, isWithheld }
}

function generateRoutes(random: Random, application: string, protocol: string, ports: string[]) {
  const labels: Labels = {}
  const set = (key: string, value: string) => Object.assign(labels, { [`traefik.${protocol}.${key}`]: value })
  const names = (letter: string, count: number) =>
    Array.from({ length: count }, (_, at) => `${application}${letter}${at}`)
  const [services, routers] = [names('s', random.int(4)), names('r', random.int(4))]
  const middlewares = names('m', protocol === 'udp' || routers.length === 0 ? 0 : random.int(3))
  const used: string[] = []
  let hasDefaultPort = services.length === 0 && routers.length > 0
  for (const service of services) {
    const kind = protocol === 'http' ? pick(random, ['port', 'port', 'port', 'default', 'url']) : 'port'
    const port = kind === 'port' ? pick(random, ports) : ports[0]!
    if (kind === 'port')
      set(`services.${service}.${pick(random, ['loadbalancer', 'loadBalancer'])}.server.port`, numberOf(port))
    if (kind === 'default') set(`services.${service}.loadbalancer.server.scheme`, 'https')
    if (kind === 'url') set(`services.${service}.loadbalancer.server.url`, `http://${service}.test`)
    else used.push(port)
    hasDefaultPort ||= kind === 'default'
  }
  for (const middleware of middlewares)
    set(`middlewares.${middleware}.ipallowlist.sourcerange`, `10.${random.int(256)}.0.0/16`)
  let usesDefault = false
  for (const router of routers) {
    set(`routers.${router}.entrypoints`, protocol)
    if (protocol === 'tcp') set(`routers.${router}.rule`, `ClientIP(\`10.0.0.${random.int(256)}\`)`)
    if (protocol === 'http' && random.int(5) > 0) set(`routers.${router}.rule`, `Host(\`${router}.test\`)`)
    const local = services.flatMap((name) => [name, name, `${name}@docker`])
    const service = pick(random, [undefined, undefined, ...local, protocol === 'http' ? 'noop@internal' : undefined])
    if (service !== undefined) set(`routers.${router}.service`, service)
    usesDefault ||= service === undefined && services.length === 0
    const chain = middlewares.filter(() => random.int(2) === 0).map((name) => name + pick(random, ['', '@docker']))
    if (chain.length > 0) set(`routers.${router}.middlewares`, chain.join(', '))
  }
  if (usesDefault) used.push(ports[0]!)
  return { labels, used, hasDefaultPort, hasUnusedDefault: hasDefaultPort && services.length === 0 && !usesDefault }
}

function addReplica(world: World, random: Random, application: Application, name: string, internal: boolean): void {
  const kind = pick(random, [
    'out',
    'bare',
    'invalid',
    'secret',
    'secret',
    'unhealthy',
    'stopped',
    ...Array(14).fill(''),
  ])
  const isKept = ([key]: [string, string]) => kind !== 'bare' || !key.startsWith('traefik.')
  const labels = Object.fromEntries(Object.entries(application.labels).filter(isKept))
  Object.assign(labels, { 'com.docker.compose.project': 'shop', 'com.docker.compose.service': application.name })
  if (kind === 'out' || kind === 'bare') labels['traefik.enable'] = pick(random, ['false', 'False'])
  if (kind === 'invalid') labels['traefik.enable'] = 'yes'
  if (kind === 'secret')
    for (const [option, value] of Object.entries(pick(random, CREDENTIALS)))
      labels[`traefik.http.middlewares.${application.name}auth.${option}`] = value
  const optsOut = /^false$/i.test(labels['traefik.enable'] ?? '')
  if (!optsOut && (application.isWithheld || kind === 'secret' || kind === 'invalid')) {
    if (kind !== 'invalid') labels[WITHHELD_LABEL] = 'true'
    if (kind !== 'stopped') world.withheld.push(name)
  }
  const NetworkSettings = attach(world, application, name, internal)
  const Config = { Labels: labels, ExposedPorts: Object.fromEntries(application.ports.map((port) => [port, {}])) }
  const attached = { HostConfig: { NetworkMode: application.networks[0] }, NetworkSettings }
  const joined = { HostConfig: { NetworkMode: `container:${name}_net` }, NetworkSettings: {} }
  const ownerLabels = { 'traefik.enable': 'false' }
  if (application.joins) world.containers.set(`${name}_net`, { labels: ownerLabels, port: 0, reply: attached })
  world.containers.set(name, {
    labels,
    port: 0,
    health: kind === 'unhealthy' ? kind : undefined,
    exitCode: kind === 'stopped' ? 0 : undefined,
    reply: { Config, ...(application.joins ? joined : attached) },
  })
}

/** Gives a container its addresses and published ports, and records what they reach. */
function attach({ containers, backends }: World, application: Application, name: string, internal: boolean) {
  const { labels, networks, ports, unpublished } = application
  const serial = containers.size + 1
  const settings = { Ports: {}, Networks: {} } as Required<NonNullable<Inspection['NetworkSettings']>>
  // Without the label, the Docker provider takes any network.
  const isNetworkChosen = internal && networks.includes(labels['traefik.docker.network'] ?? '')
  for (const [at, network] of networks.entries()) {
    const isIpv6 = network === 'side'
    const address = isIpv6 ? `fd00::${serial}` : `127.1.${at}.${serial}`
    settings.Networks![network] = isIpv6 ? { IPAddress: '', GlobalIPv6Address: address } : { IPAddress: address }
    for (const port of ports.map(numberOf))
      backends.set(
        `${isIpv6 ? `[${address}]` : address}:${port}`,
        `${name} ${isNetworkChosen ? network : 'any'} ${port}`,
      )
  }
  for (const [at, port] of ports.entries()) {
    const HostPort = `${20_000 + 10 * serial + at}`
    settings.Ports![port] = port === unpublished ? null : ['0.0.0.0', '::'].map((HostIp) => ({ HostIp, HostPort }))
    backends.set(`${HOST_ADDRESS}:${HostPort}`, `${name} any ${numberOf(port)}`)
  }
  return settings
}
