/**
 * Prometheus's pattern through a client agent of a secured server: a blocking query per service, and fifty identical
 * ones on the list of services. `node bench/watchers.ts [--consul PATH] [--services 3000]`
 */
import { once } from 'node:events'
import { Agent as Connections, type IncomingMessage, request } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { Agent } from './table/agents.ts'
import { treeCpuMs, treeResidentMb } from './table/processes.ts'
import { scoped } from './table/scoped.ts'
import { TOPOLOGIES } from './table/topologies.ts'
import { findConsul, stagePackage } from './targets.ts'

const { values } = parseArgs({ options: { consul: { type: 'string' }, services: { type: 'string', default: '3000' } } })
const SERVICES = Number(values.services)
const INSTANCES = 5
const NODES = 500
const LIST_WATCHERS = 50
const CHANGES = 200
const NEW_SERVICES = 20
/** Connections that are opened at once, which stays below the listen backlog. */
const OPENING_MAX = 200
const PING_MS = 20

const nodeOf = (service: number, instance: number) => `node-${(service * INSTANCES + instance) % NODES}`
const checkOf = (service: number, instance: number, Status: string) => ({
  Node: nodeOf(service, instance),
  CheckID: `check-${service}-${instance}`,
  Name: 'check',
  ServiceID: `service-${service}-${instance}`,
  Status,
})

async function storeCatalog(server: Agent): Promise<void> {
  const operations: object[] = []
  for (let node = 0; node < NODES; node++)
    operations.push({ Node: { Verb: 'set', Node: { Node: `node-${node}`, Address: '127.0.0.2' } } })
  for (let service = 0; service < SERVICES; service++) {
    for (let instance = 0; instance < INSTANCES; instance++) {
      const Check = checkOf(service, instance, 'passing')
      const Service = { ID: Check.ServiceID, Service: `service-${service}`, Port: 80, Tags: ['a', 'b'] }
      operations.push({ Service: { Verb: 'set', Node: Check.Node, Service } }, { Check: { Verb: 'set', Check } })
    }
  }
  while (operations.length > 0) await server.api('PUT', '/v1/txn', operations.splice(0, 100))
}

/** @returns the response's index */
async function get(client: Agent, agent: Connections, token: string, path: string): Promise<string> {
  const headers = { 'X-Consul-Token': token }
  const sent = request({ agent, host: '127.0.0.1', port: client.ports.http, path, headers }).end()
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  await once(response.resume(), 'end')
  if (response.statusCode !== 200) throw new Error(`${path}: ${response.statusCode}`)
  return String(response.headers['x-consul-index'])
}

/** A loop of blocking queries. */
class Watcher {
  /** Resolves with the next response. */
  next: Promise<string>
  readonly #read: (index: string) => Promise<string>

  constructor(read: (index: string) => Promise<string>) {
    this.#read = read
    this.next = this.#from('0')
  }

  #from(index: string): Promise<string> {
    const next = this.#read(index).then((current) => {
      this.next = this.#from(current)
      return current
    })
    // The last query fails when the agent stops.
    next.catch(() => {})
    return next
  }
}

async function measure(name: string, server: Agent, client: Agent, token: string): Promise<void> {
  const [connections, pings] = [new Connections({ keepAlive: true }), new Connections({ keepAlive: true })]
  const watch = (path: string) =>
    new Watcher((index) => get(client, connections, token, `${path}?stale&wait=10m&index=${index}`))

  async function phase(title: string, count: number, run: () => Promise<void>): Promise<void> {
    const before = [server, client].map(({ pid }) => treeCpuMs(pid))
    const start = performance.now()
    let [isRunning, worstPingMs] = [true, 0]
    const work = run().finally(() => {
      isRunning = false
    })
    while (isRunning) {
      const sentAt = performance.now()
      await get(client, pings, token, '/v1/agent/version')
      worstPingMs = Math.max(worstPingMs, performance.now() - sentAt)
      await delay(PING_MS)
    }
    await work
    const costs = [server, client].map(({ role, pid }, i) => {
      return `${role} ${((treeCpuMs(pid) - before[i]!) / count).toFixed(2)} ms of CPU time, ${treeResidentMb(pid).toFixed(0)} MB`
    })
    const each = ((performance.now() - start) / count).toFixed(1)
    console.log(
      `${name.padEnd(9)} ${title}: ${each} ms; ${costs.join('; ')}; slowest ping ${worstPingMs.toFixed(0)} ms`,
    )
  }

  const lists = Array.from({ length: LIST_WATCHERS }, () => watch('/v1/catalog/services'))
  await Promise.all(lists.map(({ next }) => next))
  const services: Watcher[] = []
  await phase('opening a watcher', SERVICES, async () => {
    while (services.length < SERVICES) {
      const count = Math.min(OPENING_MAX, SERVICES - services.length)
      const opened = Array.from({ length: count }, (_, i) => watch(`/v1/health/service/service-${services.length + i}`))
      services.push(...opened)
      await Promise.all(opened.map(({ next }) => next))
    }
    // The last to subscribe has a result only when all have one.
    await get(client, pings, token, `/v1/health/service/service-${SERVICES - 1}?stale&index=1`)
  })
  const change = (watchers: Watcher[], body: object) =>
    Promise.all([...watchers.map(({ next }) => next), server.api('PUT', '/v1/catalog/register', body)])
  await phase('a health change', CHANGES, async () => {
    for (let i = 0; i < CHANGES; i++) {
      const service = i % SERVICES
      const Check = { ...checkOf(service, 0, 'critical'), Output: String(i) }
      await change([services[service]!], { Node: Check.Node, SkipNodeUpdate: true, Check })
    }
  })
  await phase('a new service', NEW_SERVICES, async () => {
    for (let i = 0; i < NEW_SERVICES; i++)
      await change(lists, { Node: nodeOf(0, 0), SkipNodeUpdate: true, Service: { Service: `new-${i}` } })
  })
  connections.destroy()
  pings.destroy()
}

const commands = { consul: findConsul(values.consul), proconsul: stagePackage() }
for (const [name, command] of Object.entries(commands)) {
  await scoped(async (disposables) => {
    const config = [`limits { http_max_conns_per_client = ${SERVICES + 1_000} }`]
    const { agents, token } = await TOPOLOGIES.secured(disposables, { name, command, config, serverConfig: [] })
    await storeCatalog(agents[0]!)
    await measure(name, agents[0]!, agents[1]!, token!)
  })
}
