/**
 * A simulated machine that runs a whole agent, with gossip, RPC and gRPC on the wire. Only HTTP is not encoded: requests
 * go straight to the listener's handler.
 */
import { type Agent, startAgentOn } from '../../../src/agent/agent.ts'
import { loadConfig } from '../../../src/agent/config/build.ts'
import { type LogRecord, makeLog } from '../../../src/base/log.ts'
import { NO_METRICS } from '../../../src/base/metrics.ts'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import { memoryDisk } from '../../../src/host/disk/memory.ts'
import type { Address, Host, HttpHandler, HttpResponse, Listener, UdpPort } from '../../../src/host/host.ts'
import { each, SimDisk } from '../../../src/sim/disk.ts'
import { type IpNetwork, keyOf, type SimConn } from './network.ts'
import { SYNCHRONOUS_GZIP, unwatched } from './runtime.ts'
import { seededSigner } from './signer.ts'

const EPOCH = Date.UTC(2026, 0, 1)

export interface Request {
  method?: string
  headers?: Record<string, string>
  body?: string | Uint8Array
}

export interface Response {
  /** 0 if the connection failed. */
  status: number
  header(name: string): string | undefined
  /** Ends early if the agent stops. */
  chunks: AsyncIterable<Uint8Array>
}

/** What ends with an agent's process. */
interface Process {
  isAlive: boolean
  agent?: Agent
  http?: HttpHandler | undefined
  onExit: Set<() => void>
}

export class Machine {
  readonly name: string
  readonly ip: string
  readonly disk: SimDisk
  readonly #settings: Record<string, unknown>
  readonly #network: IpNetwork
  readonly #random: Random
  readonly #log: (record: LogRecord) => void
  readonly #smallFiles = memoryDisk()
  #process: Process = { isAlive: false, onExit: new Set() }

  constructor(
    network: IpNetwork,
    seed: number,
    settings: { node_name: string; bind_addr: string },
    log: (record: LogRecord) => void,
  ) {
    this.name = settings.node_name
    this.ip = settings.bind_addr
    this.#settings = { ...settings, client_addr: this.ip, data_dir: '/simulated' }
    this.#network = network
    this.#random = seededRandom(seed)
    this.#log = log
    this.disk = new SimDisk(network.world, this.#random)
  }

  async start(): Promise<void> {
    const process: Process = { isAlive: true, onExit: new Set() }
    this.#process = process
    const { config } = loadConfig({ args: [], settings: this.#settings, hostname: this.name, interfaces: [] })
    process.agent = await startAgentOn(config, this.#hostOf(process))
  }

  /** Shuts the agent down, without leaving the cluster. */
  async stop(): Promise<void> {
    await this.#process.agent?.stop()
    this.crash()
  }

  crash(): void {
    this.#process.isAlive = false
    this.#process.http = undefined
    this.disk.crash()
    for (const run of this.#process.onExit) run()
    this.#process.onExit.clear()
  }

  async request(url: string, { method = 'GET', headers = {}, body = '' }: Request = {}): Promise<Response> {
    await new Promise<void>((done) => this.#network.world.after(1, done))
    const { http, onExit } = this.#process
    const unlessExited = <T>(result: T | Promise<T>) =>
      new Promise<T | undefined>((resolve, reject) => {
        const exited = () => resolve(undefined)
        onExit.add(exited)
        Promise.resolve(result)
          .then(resolve, reject)
          .finally(() => onExit.delete(exited))
      })
    const bytes = Buffer.from(body)
    const response = await unlessExited(
      http?.({
        method,
        url,
        header: (name) => headers[name],
        body: bytes,
        chunks: url.startsWith('/v1/snapshot') ? each([bytes]) : undefined,
        tooLarge: false,
        remote: { host: '127.0.0.1', port: 1 },
        onAbort: () => {},
      }),
    )
    const { status, headers: pairs, body: content }: HttpResponse = response ?? { status: 0, headers: [] }
    const record = (chunk: Uint8Array) =>
      this.#network.observe?.(`http ${this.name} ${method} ${url} ${status} ${pairs}`, chunk)
    async function* chunks(): AsyncGenerator<Uint8Array> {
      const source = chunksOf(content)
      for (
        let next = await unlessExited(source.next());
        next?.done === false;
        next = await unlessExited(source.next())
      ) {
        record(next.value)
        yield next.value
      }
    }
    const header = (name: string) => pairs.find((_, i) => i % 2 === 1 && pairs[i - 1]!.toLowerCase() === name)
    return { status, header, chunks: chunks() }
  }

  #hostOf(process: Process): Host {
    const network = this.#network
    const { world } = network
    const schedule = (at: number, run: () => void) => world.at(at, () => process.isAlive && run())
    const own = (conn: SimConn) => {
      if (process.isAlive) process.onExit.add(() => conn.kill())
      else conn.kill()
      return conn
    }
    const bind = <T>(table: Map<string, T>, { port }: Address, value: T) => {
      const address = { host: this.ip, port: port || network.freePort() }
      const unbind = () => table.get(keyOf(address)) === value && table.delete(keyOf(address))
      table.set(keyOf(address), value)
      process.onExit.add(unbind)
      return { address, close: async () => void unbind() }
    }
    return {
      now: () => world.now,
      date: () => EPOCH + world.now,
      random: this.#random,
      // As in Node, a timer takes at least 1 ms. Otherwise one that is always due would stop the clock.
      wake: (at, run) => schedule(Math.max(Math.ceil(at), world.now + 1), run),
      soon: (run) => void schedule(world.now, run),
      async http(address, _bodyBytesMax, handle) {
        process.http = handle
        const close = async () => {
          process.http = undefined
        }
        return { address, close }
      },
      async udp(address, receive) {
        const listener: Listener = bind(network.udpPorts, address, (bytes, from) => receive(bytes, from, port))
        const send = (bytes: Uint8Array, to: Address) => network.sendPacket(listener.address, to, bytes)
        const port: UdpPort = { ...listener, send }
        return port
      },
      messages: async (address) => ({ address, close: async () => {} }),
      listen: async (address, accept) => bind(network.listeners, address, (conn) => accept(own(conn))),
      dial: async (to, timeoutMs) => own(await network.dial(this.ip, to, timeoutMs)),
      disk: async () => {
        const { openLog, openSnapshots } = this.disk.mount()
        return { ...this.#smallFiles, openLog, openSnapshots }
      },
      probe: async () => ({ status: 'critical', output: 'probes are not simulated' }),
      run: async () => 255,
      certSigner: () => seededSigner(this.#random, (task) => world.outside(() => unwatched(task))),
      gzip: SYNCHRONOUS_GZIP,
      hostname: () => this.name,
      machineId: () => undefined,
      interfaces: () => [],
      log: makeLog('agent', this.#log, () => 'debug'),
      metrics: NO_METRICS,
    }
  }
}

async function* chunksOf(body: HttpResponse['body'] = ''): AsyncGenerator<Uint8Array> {
  if (typeof body === 'string' || body instanceof Uint8Array) yield Buffer.from(body)
  else for await (const chunk of body) yield Buffer.from(chunk)
}

export async function bodyOf({ chunks }: Response): Promise<Buffer> {
  const all: Uint8Array[] = []
  for await (const chunk of chunks) all.push(chunk)
  return Buffer.concat(all)
}
