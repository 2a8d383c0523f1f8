/**
 * The benchmark's mesh: backends in the catalog, and sidecars that each have their own service, token and upstreams.
 */
import { randomUUID } from 'node:crypto'
import type { Disposables } from '../../src/base/disposables.ts'
import type { Agent, Product } from '../table/agents.ts'
import { TOPOLOGIES } from '../table/topologies.ts'
import { SimulatedProxy } from './simulated-proxy.ts'

export const BACKENDS = 100
export const UPSTREAMS = 20
const INSTANCES = 3
/** Catalog proxies per node, about as many as Kubernetes runs. */
const SIDECARS_PER_NODE = 100
const TIMEOUT_MS = 300_000

const backendName = (index: number) => `backend-${index % BACKENDS}`
const upstreamsOf = (sidecar: number) => Array.from({ length: UPSTREAMS }, (_, i) => backendName(sidecar * 7 + i))

export class Mesh {
  readonly server: Agent
  readonly client: Agent
  readonly proxies: SimulatedProxy[] = []
  readonly #inCatalog: boolean
  readonly #tokens: string[] = []
  #onEvent: (error?: Error) => void = () => {}

  static async start(disposables: Disposables, product: Product, inCatalog: boolean): Promise<Mesh> {
    // With the default limit of 50 a second, the time to configure all sidecars would be that of their certificates.
    const connect = { enabled: true, ca_config: { csr_max_per_second: 0 } }
    // The default of 250 updates a second would set the pace of the health changes.
    const xds = { update_max_per_second: 100_000 }
    const settings = { connect, xds }
    const { agents } = await TOPOLOGIES.secured(disposables, product, settings)
    const mesh = new Mesh(agents as [Agent, Agent], inCatalog)
    disposables.defer(() => {
      for (const proxy of mesh.proxies) proxy.stop()
    })
    await mesh.#registerBackends()
    return mesh
  }

  private constructor([server, client]: [Agent, Agent], inCatalog: boolean) {
    this.server = server
    this.client = client
    this.#inCatalog = inCatalog
  }

  /** Each backend has instances on other nodes, and one on the client agent, with a TTL check. */
  async #registerBackends(): Promise<void> {
    const { server, client } = this
    await server.until('the CA', () => server.api('GET', '/v1/connect/ca/roots').then(() => true))
    await server.api('PUT', '/v1/config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
    for (let i = 0; i < BACKENDS; i++) {
      const name = backendName(i)
      const proxy = { Kind: 'connect-proxy', Port: 20_000 + i, Proxy: { DestinationServiceName: name } }
      for (let n = 1; n < INSTANCES; n++) {
        const Service = { ...proxy, Service: `${name}-proxy` }
        await server.api('PUT', '/v1/catalog/register', { Node: `host-${n}`, Address: `10.0.0.${n}`, Service })
      }
      const Check = { CheckID: name, TTL: '24h', Status: 'passing' }
      await client.api('PUT', '/v1/agent/service/register', { ...proxy, Name: `${name}-proxy`, Check })
    }
  }

  /** Creates the sidecars' tokens and intentions. */
  async prepareSidecars(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const [name, SecretID] = [`app-${i}`, randomUUID()]
      this.#tokens.push(SecretID)
      await this.server.api('PUT', '/v1/acl/token', { SecretID, ServiceIdentities: [{ ServiceName: name }] })
      const Sources = [{ Name: 'frontend', Action: 'allow' }]
      await this.server.api('PUT', '/v1/config', { Kind: 'service-intentions', Name: name, Sources })
    }
  }

  async registerSidecars(): Promise<void> {
    for (const [i, SecretID] of this.#tokens.entries()) {
      const name = `app-${i}`
      const Upstreams = upstreamsOf(i).map((DestinationName, n) => ({ DestinationName, LocalBindPort: 9000 + n }))
      const proxy = { DestinationServiceName: name, LocalServicePort: 8080, Upstreams }
      const [Name, sidecar] = [`${name}-sidecar-proxy`, { Kind: 'connect-proxy', Port: 21_000 + i, Proxy: proxy }]
      if (!this.#inCatalog) await this.client.api('PUT', '/v1/agent/service/register', { ...sidecar, Name }, SecretID)
      else {
        const Service = { ...sidecar, Service: Name }
        await this.server.api('PUT', '/v1/catalog/register', { Node: this.#nodeOf(i), Address: '10.1.0.1', Service })
      }
    }
    await this.server.until('all proxies in the catalog', async () => {
      const names = Object.keys(await this.server.api<object>('GET', '/v1/catalog/services'))
      return names.filter((name) => name.endsWith('-proxy')).length === BACKENDS + this.#tokens.length
    })
  }

  /** Connects all sidecars at once, and resolves when each has its configuration. */
  async connect(): Promise<void> {
    const port = (this.#inCatalog ? this.server : this.client).ports.grpc_tls
    for (const [i, token] of this.#tokens.entries()) {
      const options = { port, serviceId: `app-${i}-sidecar-proxy`, nodeName: this.#nodeOf(i), token }
      this.proxies.push(new SimulatedProxy({ ...options, onEvent: (error) => this.#onEvent(error) }))
    }
    const isComplete = ({ isConfigured, versions }: SimulatedProxy) =>
      isConfigured && versions.endpoints.size === UPSTREAMS && versions.listeners.size === UPSTREAMS + 1
    await this.#untilAll(this.proxies, isComplete)
  }

  /** Sets the check of a backend's instance. @returns the time until every sidecar that calls it has new endpoints */
  async setHealth(backend: number, status: 'pass' | 'fail'): Promise<number> {
    const name = backendName(backend)
    const callers = this.proxies.filter((_, i) => upstreamsOf(i).includes(name))
    const cluster = [...callers[0]!.versions.endpoints.keys()].find((each) => each.startsWith(`${name}.`))!
    const before = new Map(callers.map((proxy) => [proxy, proxy.versions.endpoints.get(cluster)]))
    const start = performance.now()
    const updated = this.#untilAll(callers, (proxy) => proxy.versions.endpoints.get(cluster) !== before.get(proxy))
    const [end] = await Promise.all([
      updated.then(() => performance.now()),
      this.client.api('PUT', `/v1/agent/check/${status}/${name}`),
    ])
    return end - start
  }

  #nodeOf(sidecar: number): string | undefined {
    return this.#inCatalog ? `pods-${Math.floor(sidecar / SIDECARS_PER_NODE)}` : undefined
  }

  #untilAll(proxies: SimulatedProxy[], holds: (proxy: SimulatedProxy) => boolean): Promise<void> {
    const left = [...proxies]
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const timer = setTimeout(() => reject(new Error(`gave up waiting for ${left.length} sidecars`)), TIMEOUT_MS)
    this.#onEvent = (error) => {
      if (error !== undefined) return reject(error)
      while (left.length > 0 && holds(left.at(-1)!)) left.pop()
      if (left.length === 0) resolve()
    }
    return promise.finally(() => clearTimeout(timer))
  }
}
