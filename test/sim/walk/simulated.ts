/**
 * Runs a plan on simulated machines, in virtual time.
 *
 * Days pass only here, while all machines are suspended. Simulated agents have no mesh CA.
 */
import { gunzipSync } from 'node:zlib'
import type { OptAnswer } from 'dns-packet'
import type { LogRecord } from '../../../src/base/logging/log.ts'
import { textLine } from '../../../src/base/logging/log-lines.ts'
import { seededRandom } from '../../../src/base/random.ts'
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import type { Host } from '../../../src/host/host.ts'
import { World } from '../../../src/sim/world.ts'
import { ROOT } from '../agents/datacenter.ts'
import { DataDirectory } from '../agents/disk.ts'
import { ignoreUnsyncedReports } from '../agents/foreign-leader.ts'
import type { LinkEffect } from '../agents/links.ts'
import { bodyOf, Machine } from '../agents/machine.ts'
import { IpNetwork } from '../agents/network.ts'
import { SimProcess } from '../agents/process.ts'
import { START_MS } from '../agents/restarter.ts'
import { prepareProcess, unwatched, watched } from '../agents/runtime.ts'
import {
  type AgentProcess,
  CHECK_TARGETS,
  DNS_PAYLOAD_BYTES,
  type Driver,
  type Launch,
  NO_REPLY,
  type Reply,
  tokenFor,
  type Webhook,
} from './driver.ts'
import type { Plan } from './plan.ts'
import { run } from './run.ts'
import { type Finding, type RunOptions, Walk } from './walk.ts'

/** The mesh's CA would take most of a run's CPU time, and TLS is not simulated. */
const SETTINGS = { connect: { enabled: false }, ports: { grpc_tls: -1 }, telemetry: { enable_host_metrics: false } }

export async function simulate(plan: Plan, options: RunOptions = {}): Promise<Finding | undefined> {
  await prepareProcess()
  const driver = new SimulatedDriver(plan.seed)
  const walk = new Walk(plan, driver, options)
  driver.world.onError = walk.onError
  await watched(() => {
    void run(walk)
    return driver.world.run(Number.POSITIVE_INFINITY, () => walk.isOver)
  }, walk.onError)
  for (const machine of driver.running) machine.crash()
  driver.ignoreReports(false)
  return walk.outcome
}

class SimulatedDriver implements Driver {
  readonly network = '192.0.2'
  readonly managementToken = ROOT
  /** Simulated disks ignore it. */
  readonly keyFile = '/simulated.keys'
  readonly world = new World()
  readonly running = new Set<Machine>()
  /** The addresses and URLs whose probes pass. */
  readonly passing = new Set<unknown>([CHECK_TARGETS.healthy])
  readonly ignoreReports = ignoreUnsyncedReports
  /** The operator's and the applications' clock, which is suspended with the machines. */
  readonly #clock = new SimProcess(this.world)
  readonly #links: IpNetwork
  readonly #disks = new Map<string, DataDirectory>()
  #nextSeed: number
  fetch: Host['fetch']

  constructor(seed: number) {
    this.#links = new IpNetwork(this.world, seed)
    this.#nextSeed = 1000 * seed
  }

  now(): Instant {
    return this.#clock.monotonic()
  }

  sleep(ms: Millis): Promise<void> {
    return new Promise((done) => this.#clock.timer(this.now() + ms, done))
  }

  async suspend(ms: Millis): Promise<void> {
    const sleepers = [...this.running, this.#clock]
    for (const each of sleepers) each.suspend()
    await new Promise<void>((done) => this.world.after(ms, done))
    for (const each of sleepers) each.wake()
  }

  async start({ directory, snapshot, version, settings, enrollment, isVerbose, onLog }: Launch): Promise<AgentProcess> {
    if (version !== 'current' || enrollment) throw new Error('other versions and enrollment need real processes')
    const log = (record: LogRecord) => (isVerbose || record.level === 'error') && onLog(textLine(record, 0))
    const all = { ...SETTINGS, ...settings }
    const machine = new Machine(this.#links, this.#nextSeed++, all, log, this.#disks.get(directory))
    this.#disks.set(directory, machine.disk)
    if (snapshot !== undefined) await machine.prepare(snapshot)
    const agent = new SimulatedAgent(machine, this)
    await agent.start()
    this.running.add(machine)
    machine.process.onExit.add(() => this.running.delete(machine))
    return agent
  }

  setHosts(addresses: ReadonlyMap<string, string>): void {
    for (const [name, address] of addresses) this.#links.names.set(name, [address])
  }

  async backUp(directory: string): Promise<() => void> {
    const copy = new DataDirectory(this.world, seededRandom(this.#nextSeed++))
    await copy.copyFrom(this.#disks.get(directory)!)
    return () => void this.#disks.set(directory, copy)
  }

  serveWebhook(webhook: Webhook): string {
    this.fetch = async ({ headers, body }) => {
      const status = webhook(headers['Webhook-Id']!, body)
      return { status, reason: '', contentType: '', body: new Uint8Array() }
    }
    return 'http://receiver.test/'
  }

  setEndpoint(name: string, isPassing: boolean): string {
    const url = `http://application.test/${name}`
    if (isPassing) this.passing.add(url)
    else this.passing.delete(url)
    return url
  }

  partition(addresses: readonly string[]): void {
    const all = Array.from({ length: 254 }, (_, i) => ({ ip: `${this.network}.${i + 1}` }))
    const inside = all.filter(({ ip }) => addresses.includes(ip))
    const outside = all.filter(({ ip }) => !addresses.includes(ip))
    const { faults } = this.#links
    faults.clear()
    if (inside.length > 0)
      faults.add({ from: inside, to: outside, loss: 1 }).add({ from: outside, to: inside, loss: 1 })
  }

  cutPartially(some: readonly string[], others: readonly string[], port: number | undefined): void {
    this.#separate(some, others, { loss: 1, ...(port !== undefined && { port }) })
  }

  reject(some: readonly string[], others: readonly string[]): void {
    this.#separate(some, others, { rejects: true })
  }

  async readSnapshot(directory: string, path: string): Promise<Buffer | undefined> {
    const archive = await this.#disks.get(directory)?.smallFiles.readFile(path.replace('/simulated/', ''))
    return archive && unwatched(() => gunzipSync(archive))
  }

  #separate(some: readonly string[], others: readonly string[], effect: LinkEffect): void {
    const [from, to] = [some.map((ip) => ({ ip })), others.map((ip) => ({ ip }))]
    this.#links.faults.add({ from, to, ...effect }).add({ from: to, to: from, ...effect })
  }
}

class SimulatedAgent implements AgentProcess {
  readonly #exit = Promise.withResolvers<void>()
  readonly exited = this.#exit.promise
  readonly #machine: Machine
  readonly #driver: SimulatedDriver
  #writesLeft = Number.POSITIVE_INFINITY

  constructor(machine: Machine, driver: SimulatedDriver) {
    this.#machine = machine
    this.#driver = driver
  }

  async start(): Promise<void> {
    const machine = this.#machine
    machine.onHost = (host) => {
      host.probe = async (probe) => ({
        status: Object.values(probe).some((target) => this.#driver.passing.has(target)) ? 'passing' : 'critical',
        output: '',
      })
      if (this.#driver.fetch !== undefined) host.fetch = this.#driver.fetch
      this.#countWrites(host)
    }
    machine.restartMs = START_MS
    await machine.start()
    machine.process.onExit.add(this.#exit.resolve)
    const exit = () => this.#driver.sleep(1).then(() => this.kill())
    machine.ended!.then(exit, exit)
  }

  request(
    method: string,
    path: string,
    body: string | Uint8Array,
    timeoutMs: Millis,
    token = tokenFor(path, this.#driver),
  ): Promise<Reply> {
    const reply = this.#machine
      .request(path, { method, body, timeoutMs, headers: { 'x-consul-token': token } })
      .then(async (response) => ({
        status: response.status,
        body: await bodyOf(response),
        index: response.header('x-consul-index'),
      }))
    return Promise.race([reply, this.#driver.sleep(timeoutMs).then(() => NO_REPLY)])
  }

  resolve(name: string, timeoutMs: Millis, type: 'A' | 'SRV' = 'A'): ReturnType<AgentProcess['resolve']> {
    const additionals = [{ type: 'OPT', name: '.', udpPayloadSize: DNS_PAYLOAD_BYTES } as OptAnswer]
    return this.#machine.queryDns({ type: 'query', id: 1, questions: [{ type, name }], additionals }, timeoutMs)
  }

  terminate(): void {
    void this.#machine.terminate()
  }

  kill(): void {
    // After the exit, the disk may belong to the next process.
    if (this.#machine.process.isAlive) this.#machine.crash()
  }

  powerOff(): void {
    this.#machine.powerOff()
  }

  killAfterWrites(count: number): void {
    this.#writesLeft = count
  }

  #countWrites(host: Host): void {
    const counted =
      <A extends unknown[]>(write: (name: string, ...args: A) => Promise<void>) =>
      (name: string, ...args: A): Promise<void> => {
        if (!this.#machine.process.isAlive) return new Promise(() => {})
        const written = write(name, ...args)
        if (/^(services|checks)\//.test(name) && --this.#writesLeft === 0) this.kill()
        return written
      }
    const open = host.disk
    host.disk = async (...args) => {
      const disk = await open(...args)
      return {
        ...disk,
        writeFile: counted(disk.writeFile),
        appendFile: counted(disk.appendFile),
        removeFile: counted(disk.removeFile),
      }
    }
  }
}
