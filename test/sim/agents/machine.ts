/**
 * A simulated machine that runs a whole agent, with gossip, RPC and gRPC on the wire. Only HTTP is not encoded:
 * requests go straight to the listener's handler.
 *
 * It can be paused, suspended or frozen, and lanes of its scheduler can be congested.
 */

import { deserialize } from 'node:v8'
import dnsPacket, { type DecodedPacket, type Packet } from 'dns-packet'
import { type Agent, startAgentOn } from '../../../src/agent/agent.ts'
import { loadConfig } from '../../../src/agent/config/build.ts'
import { prepareSeed } from '../../../src/agent/raft/prepare-seed.ts'
import { CarryOver } from '../../../src/base/carry-over.ts'
import { type LogRecord, makeLog } from '../../../src/base/logging/log.ts'
import { NO_METRICS } from '../../../src/base/metrics/metrics.ts'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import { runLifecycle } from '../../../src/cli/agent/lifecycle.ts'
import type { Signal } from '../../../src/cli/agent-signals.ts'
import { Clock } from '../../../src/host/clock.ts'
import type { Address, Host, HttpHandler, HttpResponse, Listener, UdpPort } from '../../../src/host/host.ts'
import { encodeHandover } from '../../../src/host/process/handover-encoding.ts'
import { type Lane, type Scheduler, withScheduler } from '../../../src/host/scheduler.ts'
import { ConsulError } from '../../../src/model/errors.ts'
import type { Args, CallContext, Method, Reply } from '../../../src/model/rpc.ts'
import { each } from '../../../src/sim/disk.ts'
import { invariantChecker } from '../../../src/sim/invariants.ts'
import type { SimConn } from './conn.ts'
import { DataDirectory } from './disk.ts'
import { type IpNetwork, keyOf } from './network.ts'
import { SimProcess } from './process.ts'
import { SimRestarter } from './restarter.ts'
import { SYNCHRONOUS_GZIP, unwatched } from './runtime.ts'
import { seededSigner } from './signer.ts'

const EPOCH = Date.UTC(2026, 0, 1)

export interface Request {
  method?: string
  headers?: Record<string, string>
  body?: string | Uint8Array
  /** After this long, the client disconnects. */
  timeoutMs?: Millis
  /** The client disconnects as soon as its request has arrived. */
  leavesAtOnce?: boolean
}

export interface Response {
  /** 0 if the connection failed. */
  status: number
  header(name: string): string | undefined
  /** Ends early if the agent stops. */
  chunks: AsyncIterable<Uint8Array>
}

export class Machine {
  readonly name: string
  /** May change while the agent does not run. */
  ip: string
  readonly disk: DataDirectory
  /** The error of the wall clock. */
  clockOffsetMs: Millis = 0
  process: SimProcess
  /** How long the start in `consul restart` takes. Unless it is set before `start`, the agent refuses that. */
  restartMs: Millis | undefined
  /** Whether an agent that starts has its cores checked after every step. A measurement turns that off. */
  checksInvariants = true
  /** May change the host before an agent starts on it. */
  onHost: ((host: Host) => void) | undefined
  readonly #settings: Record<string, unknown>
  readonly #network: IpNetwork
  readonly #random: Random
  readonly #log: (record: LogRecord) => void
  #running: { agent: Agent; carryOver: CarryOver; terminate(sent: Signal): Promise<unknown> } | undefined
  #ended: Promise<void> | undefined
  #http: HttpHandler | undefined
  #scheduler: Scheduler | undefined
  #suspendedAt = 0
  #frozenMs: Millis = 0

  constructor(
    network: IpNetwork,
    seed: number,
    settings: { node_name: string; bind_addr: string },
    log: (record: LogRecord) => void,
    disk?: DataDirectory,
  ) {
    this.name = settings.node_name
    this.ip = settings.bind_addr
    this.#settings = { ...settings, data_dir: '/simulated' }
    this.#network = network
    this.#random = seededRandom(seed)
    this.#log = log
    this.disk = disk ?? new DataDirectory(network.world, this.#random)
    this.process = new SimProcess(network.world)
    this.process.exit()
  }

  /** Does what `consul snapshot restore -data-dir` does. */
  async prepare(archive: Uint8Array, { isCopy = false } = {}): Promise<void> {
    const seed = await prepareSeed(each([archive]), { isCopy, gzip: SYNCHRONOUS_GZIP })
    await seed.writeTo(this.disk.mount(new SimProcess(this.#network.world)))
  }

  async start(carryOver = new CarryOver()): Promise<void> {
    this.#network.poweredOff.delete(this.ip)
    this.process = new SimProcess(this.#network.world)
    const settings = { ...this.#settings, bind_addr: this.ip, client_addr: this.ip }
    const { config } = loadConfig({ args: [], settings, hostname: this.name, interfaces: [] })
    const host = this.#hostOf(this.process)
    this.onHost?.(host)
    this.#scheduler = host.scheduler
    const restarter = this.restartMs === undefined ? undefined : new SimRestarter(host)
    let agent = await startAgentOn(config, restarter?.host ?? host, { carryOver, restarter })
    const followRestarts = async (): Promise<void> => {
      await agent.ended
      const state = await restarter?.exec(this.restartMs!)
      if (state === undefined) return
      agent = await startAgentOn(config, restarter!.host, { carryOver: new CarryOver(state), restarter })
      this.#running!.agent = agent
      return followRestarts()
    }
    this.#ended = followRestarts()
    this.#ended.catch(() => {})
    const terminate = (sent: Signal) => {
      let signal = () => {}
      return runLifecycle({
        log: host.log,
        leaveOn: () => ({ SIGINT: !config.skipLeaveOnInterrupt, SIGTERM: config.leaveOnTerminate }),
        start: async () => agent,
        cancelStart() {},
        onSignal(run) {
          signal = () => run(sent)
        },
        onRunning: () => host.soon(signal),
        after: (ms, run) => host.wake(host.now() + ms, run),
      })
    }
    this.#running = { agent, carryOver, terminate }
  }

  /** Settles when the running agent has shut down, also by its own decision. */
  get ended(): Promise<void> | undefined {
    return this.#running && this.#ended
  }

  /** Shuts the agent down, without leaving the cluster. */
  async stop(): Promise<void> {
    await this.#running?.agent.stop()
    this.crash()
  }

  /** Stops the agent, and starts one that gets its state in memory. @param changes to the configuration */
  async handOver(changes: object = {}): Promise<void> {
    const state = deserialize(encodeHandover(this.#running!.carryOver.save()))
    await this.stop()
    Object.assign(this.#settings, changes)
    await this.start(new CarryOver(state))
  }

  /** Sends a signal, which the command's own code handles. Resolves when the process has exited. */
  async terminate(signal: Signal = 'SIGTERM'): Promise<void> {
    await this.#running?.terminate(signal)
    this.crash()
  }

  /** Kills the process. The kernel resets its connections, and refuses new ones. */
  crash(): void {
    this.#running = undefined
    this.#http = undefined
    this.disk.crash()
    this.process.exit()
  }

  /** Nothing is sent or answered any more, not even a reset. */
  powerOff(): void {
    this.#network.poweredOff.add(this.ip)
    this.crash()
  }

  /**
   * Suspends the machine until `wake`. The process stops, its monotonic clock and its timers stand still, and no packet
   * is answered. The wall and boot clocks move on.
   */
  suspend(): void {
    this.#network.poweredOff.add(this.ip)
    this.#suspendedAt = this.#network.world.now
    this.process.suspend()
  }

  /** The process first handles the requests that were made meanwhile. */
  wake(): void {
    if (!this.process.isAlive) return
    this.#network.poweredOff.delete(this.ip)
    this.process.wake()
  }

  /** Like `wake`, but as after the freeze of a virtual machine: the boot clock has stood still too. */
  wakeFrozen(): void {
    this.#frozenMs += this.#network.world.now - this.#suspendedAt
    this.wake()
  }

  /** Calls a method as the agent's HTTP handlers do. Rejects with `shutting-down` if the process exits. */
  async call<M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>> {
    await new Promise<void>((done) => this.#network.world.after(1, done))
    const { isAlive, onExit, run } = this.process
    const agent = this.#running?.agent
    if (!isAlive || agent === undefined) throw new ConsulError('no-servers')
    const { promise, resolve, reject } = Promise.withResolvers<Reply<M>>()
    const exited = () => reject(new ConsulError('shutting-down'))
    onExit.add(exited)
    run(() => void (async () => agent.peek(method, args) ?? agent.call(method, args, context))().then(resolve, reject))
    return promise.finally(() => onExit.delete(exited))
  }

  /**
   * Gives some lanes of the scheduler no turn, as if other work filled them, while the rest of the agent runs. With
   * `admission`, calls queue as they do when the CPU is overloaded. @returns the function that ends this
   */
  congest(...lanes: Lane[]): () => void {
    const scheduler = this.#scheduler!
    const { defer, isBehind } = scheduler
    const held: Parameters<typeof defer>[] = []
    scheduler.defer = (...task) => (lanes.includes(task[0]) ? void held.push(task) : defer.apply(scheduler, task))
    if (lanes.includes('admission')) scheduler.isBehind = () => true
    return () => {
      Object.assign(scheduler, { defer, isBehind })
      for (const task of held) scheduler.defer(...task)
    }
  }

  async request(
    url: string,
    { method = 'GET', headers = {}, body = '', timeoutMs, leavesAtOnce }: Request = {},
  ): Promise<Response> {
    await new Promise<void>((done) => this.#network.world.after(1, done))
    const { isAlive, onExit, run } = this.process
    const unlessExited = <T>(result: T | Promise<T>) =>
      new Promise<T | undefined>((resolve, reject) => {
        const exited = () => resolve(undefined)
        onExit.add(exited)
        Promise.resolve(result)
          .then(resolve, reject)
          .finally(() => onExit.delete(exited))
      })
    const bytes = Buffer.from(body)
    const { world } = this.#network
    const abortAt = world.now + (timeoutMs ?? 0)
    if (isAlive) await unlessExited(new Promise<void>(run))
    const response = await unlessExited(
      this.#http?.({
        method,
        url,
        header: (name) => headers[name],
        body: bytes,
        chunks: url.startsWith('/v1/snapshot') ? each([bytes]) : undefined,
        tooLarge: false,
        remote: { host: '127.0.0.1', port: 1 },
        onAbort: (abort) => (leavesAtOnce ? abort() : void (timeoutMs && world.at(abortAt, () => run(abort)))),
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

  /** Sends a query to the agent's DNS port. @returns undefined at the timeout */
  queryDns(query: Packet, timeoutMs: Millis): Promise<DecodedPacket | undefined> {
    const network = this.#network
    const local = { host: this.ip, port: network.freePort() }
    return new Promise((done) => {
      const finish = (bytes?: Uint8Array) => {
        cancel()
        network.udpPorts.delete(keyOf(local))
        done(bytes && dnsPacket.decode(Buffer.from(bytes)))
      }
      const cancel = network.world.after(timeoutMs, finish)
      network.udpPorts.set(keyOf(local), finish)
      network.sendPacket(local, { ...local, port: 8600 }, dnsPacket.encode(query))
    })
  }

  #hostOf(process: SimProcess): Host {
    const network = this.#network
    const { world } = network
    const own = (conn: SimConn) => {
      conn.inProcess = process.run
      const kill = () => conn.kill()
      conn.onClosed = () => void process.onExit.delete(kill)
      if (process.isAlive) process.onExit.add(kill)
      else kill()
      return conn
    }
    const bind = <T>(table: Map<string, T>, { port }: Address, value: T) => {
      const address = { host: this.ip, port: port || network.freePort() }
      const unbind = () => table.get(keyOf(address)) === value && table.delete(keyOf(address))
      table.set(keyOf(address), value)
      process.onExit.add(unbind)
      return { address, close: async () => void unbind() }
    }
    const date = () => EPOCH + world.now + this.clockOffsetMs
    const { now, wake, wallSteps } = new Clock({
      monotonic: () => process.monotonic(),
      wall: date,
      boot: () => world.now - this.#frozenMs,
      // As in Node, a timer takes at least 1 ms. Otherwise one that is always due would stop the clock.
      after: (ms, run) => process.timer(process.monotonic() + Math.max(Math.ceil(ms), 1), run),
    })
    return withScheduler<Omit<Host, 'scheduler'>>({
      now,
      date,
      wallSteps,
      random: this.#random,
      wake,
      soon: (run) => void world.after(0, () => process.run(run)),
      afterStep: this.checksInvariants ? invariantChecker(world) : undefined,
      lookup: async (name) => network.names.get(name) ?? [name],
      http: async (address, _bodyBytesMax, handle) => {
        this.#http = handle
        const close = async () => {
          this.#http = undefined
        }
        return { address, close }
      },
      async udp(address, receive) {
        const listener: Listener = bind(network.udpPorts, address, (bytes, from) =>
          process.run(() => receive(bytes, from, port)),
        )
        const send = (bytes: Uint8Array, to: Address) => network.sendPacket(listener.address, to, bytes)
        const port: UdpPort = { ...listener, send }
        return port
      },
      messages: async (address) => ({ address, close: async () => {} }),
      listen: async (address, accept) =>
        bind(network.listeners, address, (conn) => {
          own(conn)
          process.run(() => accept(conn))
        }),
      dial: (to, timeoutMs) => process.completed(network.dial(this.ip, to, timeoutMs).then(own)),
      disk: async () => this.disk.mount(process),
      probe: async () => ({ status: 'critical', output: 'probes are not simulated' }),
      run: async () => 255,
      certSigner: () => seededSigner(this.#random, (task) => world.outside(() => unwatched(task))),
      gzip: SYNCHRONOUS_GZIP,
      hostname: () => this.name,
      machineId: () => undefined,
      interfaces: () => [],
      log: makeLog('agent', this.#log, () => 'debug'),
      metrics: NO_METRICS,
    })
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
