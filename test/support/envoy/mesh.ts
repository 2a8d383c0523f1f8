/** A secured mesh for one test file: its agents, tokens, services with sidecars, and gateways. */
import { randomUUID } from 'node:crypto'
import { makeTestCa, type TestCa } from '../certificates.ts'
import { type Secured, secured } from '../secured.ts'
import { withinDeadline } from '../until.ts'
import { type App, type Echo, type HttpOptions, http, startApp, tcp } from './apps.ts'
import { type Datacenter, type DatacenterOptions, type MeshAgent, startDatacenter, tokenKnown } from './datacenter.ts'
import { type Envoy, type EnvoyOptions, freePort, startEnvoy } from './proxy.ts'
import { startTraffic, type Traffic, type TrafficOptions } from './traffic.ts'

type Fields = Record<string, unknown>

export interface MeshOptions extends DatacenterOptions {
  /** Also starts dc2. It inherits the other options. */
  secondary?: boolean | DatacenterOptions
}

export interface ProxyOptions extends EnvoyOptions {
  /** Defaults to the client agent of dc1. */
  agent?: MeshAgent
  /** Defaults to a new token with the least privileges. */
  token?: string
}

export interface ServiceOptions extends ProxyOptions {
  /** The instance's ID and its application's name. Defaults to the service's name. */
  id?: string
  /** What the application speaks; HTTP by default. The mesh's protocol is set by config entries. */
  app?: 'http' | 'http2' | 'tcp'
  /** Names, or `Upstream` objects without a port. `key` names one for `upstream()`; the default is its destination. */
  upstreams?: (string | ({ DestinationName: string; key?: string } & Fields))[]
  /** Further fields of the registration, such as `Meta` or `Check`. */
  definition?: Fields
  /** Further fields of the sidecar's `Proxy`, such as `Config` or `Expose`. */
  proxy?: Fields
  /** Further fields of the sidecar's registration. Its `Checks` default to one passing TTL check. */
  sidecar?: Fields
}

export interface Registered {
  readonly id: string
  readonly proxyId: string
  readonly agent: MeshAgent
  readonly token: string
  readonly app: App
  /** The port of the sidecar's public listener. */
  readonly port: number
  readonly upstreamPorts: readonly number[]
  /** The local port of an upstream. */
  upstream(key: string): number
  /** Sets the status of the sidecar's default check. */
  setHealth(status: 'passing' | 'warning' | 'critical'): Promise<void>
}

export interface Service extends Registered {
  readonly envoy: Envoy
}

export interface GatewayOptions extends ProxyOptions {
  /** The service's name; `KIND-gateway` by default. */
  name?: string
  id?: string
  /** The port of its address; a free one by default. */
  port?: number
  /** ACL rules besides those that every gateway needs, such as `service:write` on a terminating gateway's services. */
  rules?: string
}

export interface Gateway {
  readonly id: string
  readonly port: number
  readonly token: string
  readonly envoy: Envoy
}

/** `servers`, `client`, `leader` and `addClient` are those of dc1. */
export interface Mesh extends Datacenter, Pick<Secured, 'until' | 'folder'> {
  /** The CA of the agents' certificates, unless they are `enrolled`. */
  readonly ca: TestCa
  /** Throws if there is no secondary datacenter. */
  readonly dc2: Datacenter
  /** Starts a secondary datacenter. */
  addDatacenter(name: string, options?: DatacenterOptions): Promise<Datacenter>
  /** Writes config entries, in order. */
  config(...entries: Fields[]): Promise<void>
  deleteConfig(kind: string, name: string): Promise<void>
  /** Creates or replaces the intention from `source` to `destination`. */
  allow(source: string, destination: string): Promise<void>
  deny(source: string, destination: string): Promise<void>
  /** Creates a token with service identities and ACL rules. @returns its secret */
  token(grants: { services?: string[]; rules?: string }): Promise<string>
  /** Starts an application outside the mesh. */
  app(name: string, protocol?: 'http' | 'http2' | 'tcp'): Promise<App>
  /** Starts an application and registers it with a sidecar, without starting Envoy. */
  register(name: string, options?: ServiceOptions): Promise<Registered>
  /** Also starts the sidecar, and waits for its public and upstream listeners. */
  service(name: string, options?: ServiceOptions): Promise<Service>
  /**
   * Registers and starts a gateway, and makes its check pass. It does not wait for the listeners of config entries:
   * use `envoy.listening`.
   */
  gateway(kind: 'mesh' | 'terminating' | 'ingress' | 'api', options?: GatewayOptions): Promise<Gateway>
  /** Runs `consul connect envoy` with `args`, for a proxy that the test has registered. */
  envoy(options: ProxyOptions): Promise<Envoy>
  /** Repeats an HTTP request until the application of this name responds. */
  reaches(port: number, app: string, options?: HttpOptions): Promise<Echo>
  reachesTcp(port: number, app: string): Promise<void>
  /** Like `startTraffic`, and stopped with the mesh at the latest. */
  traffic(port: number, options?: TrafficOptions): Traffic
  /** Stops everything. Rejects if an Envoy rejected a resource or logged a deprecation, or if an agent leaked. */
  stop(): Promise<void>
}

/** Longer than a request's timeout, and than the search for leaks. */
const STOP_MS = 120_000
const GATEWAY_RULES = 'service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }'

export async function startMesh({ secondary, ...options }: MeshOptions = {}): Promise<Mesh> {
  const cluster = secured()
  try {
    const ca = await makeTestCa()
    const mesh = makeMesh(cluster, ca, await startDatacenter('dc1', { cluster, ca }, options))
    if (secondary) await mesh.addDatacenter('dc2', { ...options, ...(secondary !== true && secondary) })
    return mesh
  } catch (error) {
    await cluster.stop().catch(() => {})
    throw error
  }
}

function makeMesh(cluster: Secured, ca: TestCa, primary: Datacenter): Mesh {
  const datacenters = [primary]
  const { client } = primary
  const envoys: Envoy[] = []
  const apps: App[] = []
  const traffic: Traffic[] = []
  /** A failed `before` hook stops the mesh while its other steps still run. */
  const stopped = new AbortController()

  const setIntention = (Action: string) => async (source: string, destination: string) => {
    const query = new URLSearchParams({ source, destination })
    await client.must('PUT', `/v1/connect/intentions/exact?${query}`, { Action })
  }

  /** Polls like `until`, and adds the logs of all Envoys to a timeout. */
  const untilTraffic: Secured['until'] = (what, condition) =>
    cluster.until(what, condition).catch((error: Error) => {
      const logs = envoys.map((envoy) => envoy.output().slice(-1500))
      throw new Error([error.message, ...logs].join('\nEnvoy:\n'))
    })

  const mesh: Mesh = {
    ...primary,
    ca,
    folder: cluster.folder,
    until: cluster.until,
    get dc2() {
      if (datacenters[1] === undefined) throw new Error('the mesh has no secondary datacenter')
      return datacenters[1]
    },
    async addDatacenter(name, options = {}) {
      const datacenter = await startDatacenter(name, { cluster, ca, primary }, options)
      datacenters.push(datacenter)
      return datacenter
    },
    async config(...entries) {
      for (const entry of entries) await client.must('PUT', '/v1/config', entry)
    },
    async deleteConfig(kind, name) {
      await client.must('DELETE', `/v1/config/${kind}/${name}`)
    },
    allow: setIntention('allow'),
    deny: setIntention('deny'),
    async token({ services = [], rules }) {
      const SecretID = randomUUID()
      const Name = `policy-${randomUUID()}`
      if (rules !== undefined) await client.must('PUT', '/v1/acl/policy', { Name, Rules: rules })
      await client.must('PUT', '/v1/acl/token', {
        SecretID,
        ServiceIdentities: services.map((ServiceName) => ({ ServiceName })),
        Policies: rules === undefined ? [] : [{ Name }],
      })
      for (const { servers } of datacenters)
        await tokenKnown(cluster, servers, SecretID, rules === undefined ? undefined : Name)
      return SecretID
    },
    async app(name, protocol) {
      const app = await startApp(name, protocol)
      if (stopped.signal.aborted) await app.stop()
      stopped.signal.throwIfAborted()
      apps.push(app)
      return app
    },
    async register(name, { id = name, agent = client, upstreams = [], ...options } = {}) {
      const token = options.token ?? (await mesh.token({ services: [name] }))
      const app = await mesh.app(id, options.app)
      const port = await freePort()
      const ports = new Map<string, number>()
      const Upstreams: Fields[] = []
      for (const each of upstreams) {
        const { key, ...upstream } = typeof each === 'string' ? { DestinationName: each, key: each } : each
        const LocalBindPort = await freePort()
        ports.set(key ?? upstream.DestinationName, LocalBindPort)
        Upstreams.push({ LocalBindPort, ...upstream })
      }
      const proxyId = `${id}-sidecar-proxy`
      const CheckID = `${proxyId}-health`
      const Checks = [{ CheckID, Name: 'health', TTL: '1h', Status: 'passing' }]
      const SidecarService = { Port: port, Checks, Proxy: { Upstreams, ...options.proxy }, ...options.sidecar }
      const definition = { ID: id, Name: name, Port: app.port, Connect: { SidecarService }, ...options.definition }
      await agent.must('PUT', '/v1/agent/service/register', definition, token)
      return {
        id,
        proxyId,
        agent,
        token,
        app,
        port,
        upstreamPorts: [...ports.values()],
        upstream(key) {
          if (!ports.has(key)) throw new Error(`${id} has no upstream ${key}`)
          return ports.get(key)!
        },
        setHealth: (Status) => agent.must('PUT', `/v1/agent/check/update/${CheckID}`, { Status }),
      }
    },
    async service(name, options = {}) {
      const registered = await mesh.register(name, options)
      const args = [`-sidecar-for=${registered.id}`, ...(options.args ?? [])]
      const envoy = await mesh.envoy({ ...options, token: registered.token, args })
      await envoy.listening(registered.port, ...registered.upstreamPorts)
      return { ...registered, envoy }
    },
    async gateway(kind, { name = `${kind}-gateway`, id = name, agent = client, rules = '', ...options } = {}) {
      const port = options.port ?? (await freePort())
      const own = `service "${name}" { policy = "write" }\n${kind === 'mesh' ? 'mesh = "write"' : ''}`
      const token = options.token ?? (await mesh.token({ rules: [own, GATEWAY_RULES, rules].join('\n') }))
      const flags = [
        `-gateway=${kind}`,
        '-register',
        `-service=${name}`,
        `-proxy-id=${id}`,
        `-address=127.0.0.1:${port}`,
      ]
      const envoy = await mesh.envoy({ ...options, agent, token, args: [...flags, ...(options.args ?? [])] })
      if (kind !== 'api') {
        // The command's TCP check would first run up to 10 s later.
        const check = { ID: `service:${id}`, Name: 'health', ServiceID: id, TTL: '1h', Status: 'passing' }
        await agent.must('PUT', '/v1/agent/check/register', check, token)
        await agent.must('PUT', `/v1/agent/check/pass/service:${id}`, undefined, token)
      }
      return { id, port, token, envoy }
    },
    async envoy({ agent = client, token = '', ...options }) {
      const envoy = await startEnvoy({
        diagnostics: () => `${agent.name}:\n${agent.agent.output().slice(-4000)}`,
        // Consul sends fields that current Envoys deprecate.
        ...(agent.kind !== 'ours' && { tolerate: /deprecated/i }),
        ...options,
        signal: stopped.signal,
        env: { ...agent.env, CONSUL_HTTP_TOKEN: token, ...options.env },
      })
      envoys.push(envoy)
      return envoy
    },
    async reaches(port, app, options) {
      let echo: Echo | undefined
      await untilTraffic(`a response from ${app}`, async () => {
        const reply = await http(port, options)
        echo = reply.echo
        if (echo?.name !== app) throw new Error(`${reply.status} ${reply.body}`)
        return true
      })
      return echo!
    },
    reachesTcp: (port, app) => untilTraffic(`a reply from ${app}`, async () => (await tcp(port)) === app),
    traffic(port, options) {
      stopped.signal.throwIfAborted()
      const started = startTraffic(port, options)
      traffic.push(started)
      return started
    },
    async stop() {
      stopped.abort(new Error('the mesh has stopped'))
      const results: PromiseSettledResult<unknown>[] = []
      for (const [name, group] of Object.entries({ traffic, envoys, apps, agents: [cluster] })) {
        const stops = group.map((each) => withinDeadline<unknown>(`the mesh's ${name} to stop`, STOP_MS, each.stop()))
        results.push(...(await Promise.allSettled(stops)))
      }
      for (const result of results) if (result.status === 'rejected') throw result.reason
    },
  }
  return mesh
}
