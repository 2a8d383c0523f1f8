/**
 * The HTTP API over a store, without an agent, sockets or real time. RPC methods run synchronously, the agent's
 * services come from the local core, and node `x` is registered as a new dev server would register it.
 */

import { type Log, makeLog } from '../../src/base/logging/log.ts'
import { Registry } from '../../src/base/metrics/metrics.ts'
import { seededRandom } from '../../src/base/random.ts'
import { allowAll } from '../../src/core/acl/authorizer.ts'
import { Local, type LocalInput } from '../../src/core/local/local.ts'
import type { HttpHandler, HttpRequest, HttpResponse } from '../../src/host/host.ts'
import { Scheduler } from '../../src/host/scheduler.ts'
import { ConsulError } from '../../src/model/errors.ts'
import type { Args, CancelSignal, Method, Reply } from '../../src/model/rpc.ts'
import type { Backend, Self } from '../../src/serve/backend.ts'
import { type HttpOptions, makeHttpHandler } from '../../src/serve/http/index.ts'
import { aCheck, aRegistration, aService, makeCluster } from './cluster.ts'

const SERVER_META = {
  non_voter: 'false',
  raft_version: '3',
  serf_protocol_current: '2',
  serf_protocol_max: '5',
  serf_protocol_min: '1',
  version: '1.8.7',
}

export interface Call {
  method: Method
  args: Record<string, unknown>
  signal?: CancelSignal
}

export interface TestHttpApi {
  handle: HttpHandler
  readonly backend: Backend
  /** The RPCs made through the backend's `call`. */
  calls: Call[]
  /** Stubbed replies by method. */
  stubs: Map<Method, (args: Record<string, unknown>) => unknown>
  /** Unexpected errors that the HTTP layer logged. */
  unexpectedErrors: unknown[]
  /** When false, `peek` declines, as on an agent that must forward its requests. */
  local: boolean
  log: Log
  metrics: Registry
  request(method: string, url: string, options?: RequestOptions): Promise<HttpResponse & { text: string }>
  /** Simulates agent shutdown. */
  stop(): void
  /**
   * Returns a response whose body is still streaming. @param onGone receives the callback that signals a client
   * disconnect
   */
  stream(method: string, url: string, onGone: (run: () => void) => void): Promise<HttpResponse>
}

export interface RequestOptions {
  body?: string | Uint8Array
  headers?: Record<string, string>
  tooLarge?: boolean
  /** The client's address. */
  from?: string
  onGone?: (run: () => void) => void
}

export interface TestHttpApiOptions extends HttpOptions {
  dev?: boolean
  /** Default: a clock that only waiting advances. */
  now?: Backend['now']
  authorize?: Backend['authorize']
  profiler?: Backend['profiler']
}

export function makeTestHttpApi(overrides: TestHttpApiOptions = {}): TestHttpApi {
  const { dev = true, authorize = () => allowAll, profiler, ...options } = overrides
  const cluster = makeCluster({ applied: 9 })
  const calls: Call[] = []
  const stubs: TestHttpApi['stubs'] = new Map()
  const unexpectedErrors: unknown[] = []
  const stopping = new AbortController()
  const log = makeLog(
    '',
    ({ message, fields }) => {
      if (message === 'Unexpected failure') unexpectedErrors.push(fields.error)
    },
    () => 'error',
  )

  function callMethod<M extends Method>(method: M, args: Args<M>): Reply<M> {
    const replaced = stubs.get(method)
    if (replaced !== undefined) return replaced(args as Record<string, unknown>) as Reply<M>
    const { Datacenter } = args as { Datacenter?: string }
    if (Datacenter !== undefined && Datacenter !== '' && Datacenter !== 'dc1') {
      throw new ConsulError('no-path-to-datacenter')
    }
    const reply = handleServerRpc(method, args) ?? cluster.call(method, args)
    if (typeof reply !== 'object' || reply === null || Array.isArray(reply) || !('Index' in reply))
      return reply as Reply<M>
    return { KnownLeader: true, LastContact: 0, ...reply, Index: Math.max(1, reply.Index as number) } as Reply<M>
  }

  /** Handles the RPCs that do not run against the state store. */
  function handleServerRpc(method: Method, args: unknown): unknown {
    switch (method) {
      case 'Status.Leader':
        return '127.0.0.1:8300'
      case 'Status.Peers':
        return ['127.0.0.1:8300']
      case 'Catalog.ListDatacenters':
        return ['dc1']
      case 'Session.Renew':
        return cluster.call('Session.Get', args as Args<'Session.Get'>)
      default:
        return undefined
    }
  }

  const naming = { prefix: 'consul', host: '', allow: [], block: [], allowByDefault: true }
  const registry = new Registry(naming, 0)
  const api: TestHttpApi = {
    handle: () => ({ status: 500, headers: [] }),
    get backend() {
      return backend
    },
    calls,
    stubs,
    unexpectedErrors,
    local: true,
    log,
    metrics: registry,
    request,
    stop: () => stopping.abort(),
    stream: async (method, url, onGone) => api.handle(aRequest(method, url, { onGone })),
  }
  let clock = 0
  /** Only waiting advances the clock. The timer is unref'd, so that open streams do not keep the test running. */
  const advance = async (ms: number) => {
    clock += ms
    await new Promise((done) => setTimeout(done, 0).unref())
  }
  const backend: Backend = {
    snapshot: () => Promise.reject(new Error('no state here')),
    leaf: () => Promise.reject(new Error('no certificates here')),
    self: makeSelf(dev, advance),
    now: overrides.now ?? (() => clock),
    date: () => 0,
    stopping: stopping.signal,
    scheduler: new Scheduler({ now: overrides.now ?? (() => clock), soon: (run) => void setImmediate(run) }),
    random: seededRandom(1),
    log,
    cached: async (method, args) => ({ reply: callMethod(method, args), hit: true, ageMs: 2500 }),
    registry,
    authorize,
    ...(profiler === undefined ? {} : { profiler }),
    async call(method, args, context) {
      calls.push({ method, args: args as Record<string, unknown>, signal: context?.signal })
      return callMethod(method, args)
    },
    peek: (method, args) => (api.local ? callMethod(method, args) : undefined),
  }
  api.handle = makeHttpHandler(backend, options)
  cluster.call('Catalog.Register', {
    ...aRegistration({ Node: 'x', ID: '48093076-6b7b-b468-275e-4813c8c70c89', Address: '127.0.0.1' }),
    TaggedAddresses: { lan: '127.0.0.1', lan_ipv4: '127.0.0.1', wan: '127.0.0.1', wan_ipv4: '127.0.0.1' },
    NodeMeta: { 'consul-network-segment': '' },
    Service: aService({ ID: 'consul', Service: 'consul', Port: 8300, Meta: SERVER_META }),
    Check: aCheck({
      CheckID: 'serfHealth',
      Name: 'Serf Health Status',
      Status: 'passing',
      Output: 'Agent alive and reachable',
    }),
  })
  return api

  async function request(
    method: string,
    url: string,
    overrides: RequestOptions = {},
  ): Promise<HttpResponse & { text: string }> {
    const response = await api.handle(aRequest(method, url, overrides))
    const body = await readBody(response)
    return { ...response, ...(response.body === undefined ? {} : { body }), text: Buffer.from(body).toString() }
  }
}

/** Collects a response's body, whether or not it is streamed. */
export async function readBody({ body = '' }: HttpResponse): Promise<string | Uint8Array> {
  if (typeof body === 'string' || body instanceof Uint8Array) return body
  const chunks: Buffer[] = []
  for await (const chunk of body) chunks.push(Buffer.from(chunk))
  return Buffer.concat(chunks)
}

export function aRequest(method: string, url: string, overrides: RequestOptions = {}): HttpRequest {
  const bytes = typeof overrides.body === 'string' ? Buffer.from(overrides.body) : (overrides.body ?? new Uint8Array(0))
  const headers = new Map(Object.entries(overrides.headers ?? {}).map(([name, value]) => [name.toLowerCase(), value]))
  return {
    method,
    url,
    header: (name) => headers.get(name),
    body: bytes,
    tooLarge: overrides.tooLarge ?? false,
    remote: { host: overrides.from ?? '127.0.0.1', port: 40000 },
    onAbort: overrides.onGone ?? (() => {}),
  }
}

function makeSelf(dev: boolean, advance: (ms: number) => Promise<void>): Self {
  const local = new Local({
    exposePorts: { min: 21500, max: 21755 },
    nodeId: '48093076-6b7b-b468-275e-4813c8c70c89',
    nodeName: 'x',
    datacenter: 'dc1',
    address: '127.0.0.1',
    taggedAddresses: {},
    meta: {},
    syncInterval: 60_000,
    checkUpdateInterval: 0,
    discardCheckOutput: false,
    version: '1.2.3',
    checkOutputMaxSize: 4096,
    centralConfig: true,
    durable: false,
    random: seededRandom(1),
  })
  let ticket = 0
  /** Sends one input to the local core. Nothing is synced to the catalog. */
  async function ask(
    input: { [K in LocalInput['kind']]: Omit<Extract<LocalInput, { kind: K }>, 'ticket'> }[LocalInput['kind']],
  ) {
    ticket += 1
    local.step(0, { ...input, ticket } as LocalInput)
    for (const effect of local.take()) {
      if (effect.kind === 'refused' && effect.ticket === ticket) throw new ConsulError('refused', effect.message)
    }
  }
  return {
    nodeName: 'x',
    nodeId: '48093076-6b7b-b468-275e-4813c8c70c89',
    datacenter: 'dc1',
    dev,
    domain: 'consul.',
    describe: () => ({
      Config: { NodeName: 'x', Datacenter: 'dc1' },
      Stats: { b: { z: '1', a: '2' }, a: {} },
      Meta: {},
    }),
    members: (pool) => [
      {
        Name: pool === 'wan' ? 'x.dc1' : 'x',
        Addr: '127.0.0.1',
        Port: 8301,
        Tags: { role: 'consul', dc: 'dc1' },
        Status: 1,
        ProtocolMin: 1,
        ProtocolMax: 5,
        ProtocolCur: 2,
        DelegateMin: 2,
        DelegateMax: 5,
        DelegateCur: 4,
      },
    ],
    services: () => local.services(),
    conditionalTags: () => local.conditionalTags(),
    exposedChecks: (service) => local.exposedChecks(service),
    checks: () => local.checks(),
    shownChecks: () => local.checks().map(({ check }) => check),
    registerService: (registration, sidecar) => ask({ kind: 'register-service', registration, sidecar }),
    deregisterService: (id) => ask({ kind: 'deregister-service', id }),
    registerCheck: (registration) => ask({ kind: 'register-check', registration }),
    deregisterCheck: (id) => ask({ kind: 'deregister-check', id }),
    updateCheck: (id, status, output) => ask({ kind: 'update-check', id, status, output, date: 0 }),
    delayExpiry: () => () => {},
    sidecarPorts: { min: 21000, max: 21255 },
    maintain: (request) => ask({ kind: 'maintain', ...request }),
    reload: async () => {},
    restarts: { status: async () => RESTART_STATUS, restart: async () => RESTART_STATUS },
    leave: async () => {},
    join: async () => {},
    forceLeave: async () => {},
    fireEvent: async (request) => ({ ...request, ID: '00000000-0000-4000-8000-000000000001', Version: 1, LTime: 0 }),
    events: () => [],
    nextEvent: async () => {},
    inWan: true,
    advertiseAddress: '127.0.0.1',
    noSegment: () => 'Network segments are not supported in this version of Consul',
    nextChange: (timeoutMs) => advance(timeoutMs).then(() => false),
    certificates: async () => undefined,
    diagnostics: {
      report: () => Promise.reject(new ConsulError('refused', 'nothing is diagnosed here')),
      withServers: () => Promise.reject(new ConsulError('refused', 'nothing is diagnosed here')),
    },
    reportUse: async () => {},
    denials: () => Promise.resolve({ Denials: [], Agents: [] }),
    top: () => Promise.reject(new ConsulError('refused', 'no callers are recorded here')),
    hostInfo: async () => ({ Memory: {}, CPU: [], Host: {}, Disk: {}, CollectionTime: 0, Errors: null }),
    stats: () => ({}),
  }
}

/** @param name case-sensitive */
export function headerOf({ headers }: { headers: string[] }, name: string): string | undefined {
  const at = headers.findIndex((header, i) => i % 2 === 0 && header === name)
  return at < 0 ? undefined : headers[at + 1]
}

const RESTART_STATUS = { Restarts: 0, ProcessID: '', Version: '', WaitingFor: '', Problem: '' }
