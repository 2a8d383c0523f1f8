/** Generates whole service definitions, with proxies, sidecars and checks, in the spelling of configuration files. */
import { type Random, seededRandom } from '../../../src/base/random.ts'

export type Definition = Record<string, unknown>

/** The config entries under which the definitions are registered. */
export const CENTRAL_ENTRIES = [
  { Kind: 'service-defaults', Name: 'db', Protocol: 'grpc' },
  {
    Kind: 'service-defaults',
    Name: 'central',
    Protocol: 'http',
    MaxInboundConnections: 9,
    MeshGateway: { Mode: 'remote' },
    Expose: { Paths: [{ Path: '/central', LocalPathPort: 81, ListenerPort: 23000 }] },
    UpstreamConfig: {
      Defaults: { ConnectTimeoutMs: 300, BalanceOutboundConnections: 'exact_balance' },
      Overrides: [{ Name: 'cache', Protocol: 'http2', MeshGateway: { Mode: 'none' } }],
    },
  },
  // Last, so that a proxy with this marker has all entries.
  {
    Kind: 'proxy-defaults',
    Name: 'global',
    Config: { local_connect_timeout_ms: 700, merged: true },
    MeshGateway: { Mode: 'local' },
  },
]

/** Only those for the API include invalid ones: an agent would not start with them in a file. */
export function randomDefinitions(seed: number, count: number, source: 'file' | 'api'): Definition[] {
  const generator = new Generator(seededRandom(seed), source === 'api')
  return Array.from({ length: count }, (_, i) => generator.service(`web-${i}`))
}

class Generator {
  readonly #random: Random
  readonly #forApi: boolean

  constructor(random: Random, forApi: boolean) {
    this.#random = random
    this.#forApi = forApi
  }

  service(id: string): Definition {
    const identity = this.#pick([{ name: id }, { name: 'central', id }, { name: 'shared', id }])
    const common = { ...identity, ...this.#attributes(), ...this.#checks(id) }
    switch (this.#pick(['sidecar', 'sidecar', 'sidecar', 'sidecar', 'plain', 'native', 'proxy', 'gateway'])) {
      case 'sidecar':
        return { ...common, ...this.#address(), connect: { sidecar_service: this.#sidecar(id) } }
      case 'native':
        return { ...common, port: 8080, connect: { native: true } }
      case 'proxy': {
        const proxy = { destination_service_name: this.#pick(['central', 'other']), ...this.#proxy() }
        return { ...common, kind: 'connect-proxy', port: 20000, proxy }
      }
      case 'gateway': {
        const kind = this.#pick(['mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'])
        return { ...common, kind, port: 8443, ...this.#sometimes({ proxy: { config: { connect_timeout_ms: 5 } } }) }
      }
      default:
        return { ...common, ...this.#address() }
    }
  }

  #sidecar(id: string): Definition {
    return {
      ...this.#sometimes({ name: 'own-proxy' }),
      ...this.#sometimes({ address: '127.0.0.6' }, { address: '::1' }),
      ...this.#sometimes({ port: 1000 }),
      ...this.#sometimes(this.#attributes()),
      ...this.#sometimes(this.#checks(`${id}-proxy`)),
      ...this.#pick([{}, { proxy: this.#proxy() }, { proxy: this.#proxy() }]),
      ...this.#mistake(
        { id: 'own-id' },
        { connect: { native: true } },
        { connect: { sidecar_service: {} } },
        { meta: { 'consul-key': 'v' } },
        { kind: 'mesh-gateway' },
        { check: { ttl: '1h', tcp: '127.0.0.1:1', interval: '1h' } },
      ),
    }
  }

  #address(): Definition {
    return this.#pick([
      {},
      { port: 8080 },
      { port: 8080, address: '127.0.0.5' },
      { port: 8080, address: '::1' },
      { port: 8080, address: 'localhost' },
      this.#spelled({ socket_path: '/run/app.sock' }, { SocketPath: '/run/app.sock' }),
    ])
  }

  #attributes(): Definition {
    return {
      ...this.#sometimes({ tags: ['a', 'b'] }, { tags: ['c'] }, { tags: [] }),
      ...this.#sometimes({ meta: { version: '1' } }, { meta: { team: 'x' } }, { meta: {} }),
      ...this.#sometimes({ weights: { passing: 5, warning: 2 } }),
      ...this.#sometimes({ enable_tag_override: true }),
      ...this.#sometimes(this.#spelled({}, { locality: { region: 'r', zone: 'z' } })),
      ...this.#sometimes({ tagged_addresses: { wan: { address: '192.0.2.1', port: 80 } } }),
    }
  }

  #checks(id: string): Definition {
    const check = () => ({
      ...this.#pick([
        { ttl: '1h' },
        { ttl: '1h', status: 'passing' },
        { tcp: '127.0.0.1:1', interval: '1000h', timeout: '2s' },
        { http: 'http://127.0.0.1:1/health', interval: '1000h' },
      ]),
      ...this.#sometimes({ name: `check of ${id}` }),
      ...this.#sometimes({ notes: 'a note' }),
    })
    return this.#pick([
      {},
      {},
      { check: check() },
      { checks: [check(), check()] },
      { check: check(), checks: [check()] },
    ])
  }

  #proxy(): Definition {
    const path = { path: '/metrics', local_path_port: 81, listener_port: 22000 }
    const upstreams = ['db', 'cache', 'queue'].slice(this.#random.int(3)).map((name, i) => this.#upstream(name, i))
    const db = { destination_name: 'db', local_bind_port: 9000 }
    return {
      ...this.#sometimes({ destination_service_name: 'central' }),
      ...this.#sometimes({ destination_service_id: 'another' }),
      ...this.#sometimes({ local_service_address: '127.0.0.7' }),
      ...this.#sometimes({ local_service_port: 8081 }),
      ...this.#sometimes({ local_service_socket_path: '/run/own.sock' }),
      ...this.#sometimes({ mode: 'transparent' }, { mode: 'direct' }),
      ...this.#sometimes({
        transparent_proxy: this.#spelled(
          { outbound_listener_port: 15002, dialed_directly: true },
          { OutboundListenerPort: 15002, DialedDirectly: true },
        ),
      }),
      ...this.#sometimes({ mesh_gateway: { mode: 'none' } }),
      ...this.#sometimes({ config: { protocol: 'http2' } }, { config: { local_connect_timeout_ms: 1, own: 'x' } }),
      ...this.#sometimes({ expose: { paths: [path] } }, { expose: { paths: [{ ...path, protocol: 'http2' }] } }),
      ...this.#pick([{}, { upstreams }]),
      ...this.#mistake(
        { upstreams: [{ destination_name: 'db' }] },
        { upstreams: [{ local_bind_port: 9000 }] },
        { upstreams: [db, { ...db, local_bind_port: 9001 }] },
        { upstreams: [db, { ...db, destination_name: 'cache' }] },
        { upstreams: [{ ...db, local_bind_socket_path: '/run/db.sock' }] },
        { upstreams: [{ ...db, destination_name: '*' }] },
        { upstreams: [{ ...db, destination_type: 'node' }] },
        { upstreams: [{ ...db, destination_peer: 'east', datacenter: 'dc2' }] },
        { destination_service_name: '*' },
        { expose: { paths: [path, path] } },
        { expose: { paths: [{ path: '/' }] } },
      ),
    }
  }

  #upstream(destination_name: string, position: number): Definition {
    return {
      destination_name,
      ...this.#pick([
        { local_bind_port: 9000 + position },
        { local_bind_port: 9000 + position, local_bind_address: '127.0.0.8' },
        { local_bind_socket_path: `/run/${destination_name}.sock`, local_bind_socket_mode: '0600' },
      ]),
      ...this.#sometimes({ datacenter: 'dc2' }, { destination_type: 'prepared_query' }, { destination_peer: 'east' }),
      ...this.#sometimes({ mesh_gateway: { mode: 'remote' } }),
      ...this.#sometimes({ config: { protocol: 'tcp' } }, { config: { connect_timeout_ms: 11 } }),
    }
  }

  /** For the few fields that Consul does not accept in both places alike. */
  #spelled(inFile: Definition, inApi: Definition): Definition {
    return this.#forApi ? inApi : inFile
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.int(choices.length)]!
  }

  #sometimes(...choices: Definition[]): Definition {
    return this.#random.int(4) === 0 ? this.#pick(choices) : {}
  }

  #mistake(...choices: Definition[]): Definition {
    return this.#forApi && this.#random.int(6) === 0 ? this.#pick(choices) : {}
  }
}
