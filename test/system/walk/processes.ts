/** Runs a plan on real processes, in real time. Call `isolateThisProcess` first. */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import type { AgentProcess, Driver, Enrollment, Launch, Version, Webhook } from '../../sim/walk/driver.ts'
import type { Plan } from '../../sim/walk/plan.ts'
import type { Recording } from '../../sim/walk/presence.ts'
import { run } from '../../sim/walk/run.ts'
import { type Finding, type RunOptions, Walk } from '../../sim/walk/walk.ts'
import { CONSUL, type Launched, launchAgent } from '../../support/launch.ts'
import { unpackPreviousRelease } from '../../support/previous-release.ts'
import { runCommand } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { RealAgent } from './agent.ts'
import { Hosts } from './hosts.ts'
import { Network } from './network.ts'

const COMMAND_TIMEOUT_MS: Millis = 60_000
const WEBHOOK_PORT = 9000
const APPLICATION_PORT = 9001

export interface Result {
  finding: Finding | undefined
  recording: Recording
}

export async function runOnProcesses(plan: Plan, options: RunOptions): Promise<Result> {
  const driver = new ProcessDriver()
  try {
    const walk = new Walk(plan, driver, options)
    return { finding: await run(walk), recording: walk.presence.recording }
  } finally {
    await driver.close()
  }
}

class ProcessDriver implements Driver {
  readonly #root = mkdtempSync(join(tmpdir(), 'proconsul-walk-'))
  readonly #links = new Network()
  readonly network = this.#links.prefix
  readonly keyFile = join(this.#root, 'disk.keys')
  readonly sharedCores = availableParallelism()
  readonly hasMeshCa = true
  managementToken: string = randomUUID()
  readonly #startedAt = performance.now()
  readonly #processes: Launched[] = []
  /** The data directories that are in the format of Consul's servers. */
  readonly #ofConsul = new Set<string>()
  readonly #receiver = createServer()
  readonly #bridge = `${this.network}.254`
  /** The paths whose probes pass. */
  readonly #passing = new Set<string>()
  readonly #application = createServer(({ url }, response) =>
    response.writeHead(this.#passing.has(url!) ? 200 : 503).end(),
  ).listen(APPLICATION_PORT, this.#bridge)
  #previousRelease: string | undefined
  #hosts: Hosts | undefined
  #isClosed = false

  constructor() {
    writeFileSync(this.keyFile, randomBytes(32).toString('base64'), { mode: 0o400 })
  }

  now(): Instant {
    return performance.now() - this.#startedAt
  }

  /** Never resolves after `close`, which ends the step that a finding has interrupted. */
  sleep(ms: Millis): Promise<void> {
    return new Promise((done) => sleep(Math.max(ms, 0)).then(() => this.#isClosed || done()))
  }

  async start({ directory, snapshot, version, settings, enrollment, isVerbose, onLog }: Launch): Promise<AgentProcess> {
    const address = settings.bind_addr
    const dataDir = join(this.#root, 'data', directory)
    // An enrollment belongs to the name. Otherwise a name is not unique: the neighbour's server has one of ours.
    const configDir = join(this.#root, 'config', enrollment === undefined ? directory : settings.node_name)
    assert.ok(!this.#isClosed)
    this.#links.powerOn(address)
    mkdirSync(configDir, { recursive: true })
    const own = { data_dir: dataDir, client_addr: '0.0.0.0', log_level: isVerbose ? 'debug' : 'info' }
    // Otherwise `consul cluster` writes the machine's first address there.
    const addresses = { https: address }
    writeFileSync(join(configDir, 'agent.json'), JSON.stringify({ ...settings, ...own, addresses }))
    if (enrollment !== undefined) await this.#enroll(address, configDir, enrollment, version)
    if (snapshot !== undefined) {
      const file = join(this.#root, 'backup.snap')
      writeFileSync(file, snapshot)
      await this.#command(address, ['snapshot', 'restore', `-data-dir=${dataDir}`, file])
    }
    if (version === 'consul' && settings.server) this.#ofConsul.add(dataDir)
    else if (this.#ofConsul.delete(dataDir)) {
      renameSync(dataDir, `${dataDir}.before`)
      await this.#command(address, ['migrate', 'data', `${dataDir}.before`, dataDir])
    }
    const process = launchAgent(this.#programOf(version), [`-config-dir=${configDir}`], {
      within: (command, args) => this.#links.within(address, command, args),
      outputCharsMax: 1 << 20,
    })
    this.#processes.push(process)
    for (const input of [process.child.stdout!, process.child.stderr!]) createInterface({ input }).on('line', onLog)
    await process.printed(/Consul agent running!/)
    return new RealAgent(process, { address, dataDir, network: this.#links, driver: this })
  }

  setHosts(addresses: ReadonlyMap<string, string>): void {
    if (this.#isClosed) return
    this.#hosts ??= new Hosts(join(this.#root, 'hosts'))
    this.#hosts.set(addresses)
  }

  async backUp(directory: string): Promise<() => void> {
    const dataDir = join(this.#root, 'data', directory)
    cpSync(dataDir, `${dataDir}.copy`, { recursive: true })
    return () => {
      rmSync(dataDir, { recursive: true })
      renameSync(`${dataDir}.copy`, dataDir)
    }
  }

  partition(addresses: readonly string[]): void {
    if (!this.#isClosed) this.#links.partition(addresses)
  }

  cutPartially(some: readonly string[], others: readonly string[], port: number | undefined): void {
    if (!this.#isClosed) this.#links.cutPartially(some, others, port)
  }

  serveWebhook(webhook: Webhook): string {
    this.#receiver.listen(WEBHOOK_PORT, this.#bridge).on('request', async (request, response) => {
      // The sender may be killed meanwhile.
      const body = await text(request).catch(() => undefined)
      if (body !== undefined) response.writeHead(webhook(String(request.headers['webhook-id']), body)).end()
    })
    return `http://${this.#bridge}:${WEBHOOK_PORT}/`
  }

  setEndpoint(name: string, isPassing: boolean): string {
    if (isPassing) this.#passing.add(`/${name}`)
    else this.#passing.delete(`/${name}`)
    return `http://${this.#bridge}:${APPLICATION_PORT}/${name}`
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(this.#processes.map((process) => process.kill()))
    for (const server of [this.#receiver, this.#application]) server.close().closeAllConnections()
    this.#links.remove()
    this.#hosts?.remove()
    rmSync(this.#root, { recursive: true, force: true })
  }

  #programOf(version: Version): string {
    if (version === 'current') return CONSUL
    if (version === 'consul') return process.env.REAL_CONSUL_1_16 || assert.fail(String(NO_CONSUL_1_16))
    this.#previousRelease ??= unpackPreviousRelease(join(this.#root, 'previous'))
    return this.#previousRelease
  }

  async #enroll(address: string, configDir: string, enrollment: Enrollment, version: Version): Promise<void> {
    if (existsSync(join(configDir, 'cluster.hcl'))) return
    const invitation = await enrollment()
    const folder = `-config-dir=${configDir}`
    const program = this.#programOf(version === 'previous' ? version : 'current')
    if (invitation === undefined) {
      await this.#command(address, ['cluster', 'init', folder], program)
      this.managementToken = readFileSync(join(configDir, 'cluster/management.token'), 'utf8').trim()
    } else
      await this.#command(address, ['cluster', 'join', folder, invitation.server], program, {
        CONSUL_JOIN_TOKEN: invitation.token,
      })
    const tokens = { config_file_service_registration: this.managementToken }
    writeFileSync(join(configDir, 'services.json'), JSON.stringify({ acl: { tokens } }))
  }

  async #command(address: string, words: string[], program = CONSUL, env: Record<string, string> = {}): Promise<void> {
    const { command, args } = this.#links.within(address, program, words)
    const { code, stderr } = await runCommand(args, { command, env, timeoutMs: COMMAND_TIMEOUT_MS })
    assert.equal(code, 0, `consul ${words.join(' ')}: ${stderr}`)
  }
}
