/**
 * The production soak test; run.ts starts it. It runs in rounds. In each, all workloads run while one disruption
 * happens; then the load pauses for a checkpoint, which verifies the acknowledged writes and measures every process.
 *
 * It fails on a lost write, a wrong response, an unexpected error in a log, or growth of memory or descriptors, and
 * then keeps its logs. A new workload or disruption is one file in `workloads` or `disruptions`.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { LEDGER_PREFIX, Ledger } from './acknowledged-writes.ts'
import { Clients } from './clients.ts'
import { cpuSeconds } from './daemon.ts'
import { Datacenter } from './datacenter.ts'
import { ErrorLog, OUTAGE_ERRORS } from './errors.ts'
import { MIB, Usage } from './growth.ts'
import { Load } from './load.ts'
import { type Disruption, loadAll, type Soak, type SoakOptions, type Workload } from './soak.ts'

const ROUND_MS_MAX = 45_000
/** Agents log the errors of a disruption until their retries and pooled connections have caught up. */
const GRACE_MS = 5_000
const LISTED_MAX = 20

const options: SoakOptions = JSON.parse(process.argv[2]!)

class Run {
  readonly errors = new ErrorLog()
  readonly load = new Load(this.errors)
  readonly ledger = new Ledger()
  readonly lostWrites = new Set<string>()
  readonly folder = mkdtempSync(join(tmpdir(), 'proconsul-soak-'))
  usages: Usage[] = []
  private readonly disruptionCounts = new Map<string, number>()
  private readonly cleanups = new AsyncDisposableStack()
  private connections = new Map<string, number>()
  private startedAt = Date.now()

  async execute(): Promise<void> {
    const soak = await this.setUp()
    const disruptions = [...(await loadAll<Disruption>('disruptions', 'disruption'))]
    const roundMs = Math.min(options.durationMs / disruptions.length, ROUND_MS_MAX)
    this.startedAt = Date.now()
    // Every disruption happens at least once, however slow the machine is.
    for (let round = 0; round < disruptions.length || this.elapsedMs() < options.durationMs; round++) {
      const [name, disruption] = disruptions[round % disruptions.length]!
      const roundEnd = Date.now() + roundMs
      this.load.resume()
      await sleep(roundMs / 4)
      await this.disrupt(soak, name, disruption)
      await sleep(Math.max(roundEnd - Date.now(), roundMs / 8))
      await this.load.pause()
      await this.checkpoint(soak.datacenter)
      this.printProgress(name)
    }
  }

  async tearDown(): Promise<void> {
    await this.load.pause()
    this.errors.judge(true)
    await this.stopProcesses()
  }

  stopProcesses(): Promise<void> {
    return this.cleanups.disposeAsync()
  }

  figures(): string[] {
    const list = (counts: Iterable<[string, number]>) => [...counts].map(([name, n]) => `${name} ${n}`).join(', ')
    const range = (values: number[], unit = 1, digits = 0) =>
      [values[0], values.at(-1), Math.max(...values)].map((value = 0) => (value / unit).toFixed(digits)).join(' / ')
    return [
      `duration: ${Math.round(this.elapsedMs() / 1000)} s`,
      `CPU of all processes, setup included: ${(cpuSeconds() / process.uptime()).toFixed(2)} cores`,
      `connections: ${this.connectionCount()} (${list(this.connections)})`,
      `acknowledged ledger writes: ${this.ledger.acknowledgedCount}`,
      `successful steps: ${list(this.load.lanes.map(({ name, succeeded }) => [name, succeeded]))}`,
      `disruptions: ${list(this.disruptionCounts)}`,
      `errors: ${this.errors.unexpected.length} unexpected, ${this.errors.toleratedCount} tolerated`,
      ...this.usages.map(
        ({ daemon, descriptors, memory, memoryKind }) =>
          `${daemon.name} (first / last / peak): descriptors ${range(descriptors)}, ${memoryKind} ${range(memory, MIB, 1)} MiB`,
      ),
    ]
  }

  private async setUp(): Promise<Soak> {
    const { errors, load, ledger, cleanups } = this
    console.log(`logs and data: ${this.folder}`)
    // Until the tokens exist, agents are denied, and the sidecars' checks fail.
    const endStartup = errors.tolerate([
      ...OUTAGE_ERRORS,
      /\[ERROR\].*(ACL|denied|No known Consul servers|no healthy instances)/,
    ])
    const datacenter = await Datacenter.create(options.executable, this.folder, errors)
    cleanups.defer(() => datacenter.stop())
    await datacenter.start()
    const clients = new Clients(datacenter, options.goClient)
    cleanups.defer(() => clients.stop())
    this.connections = clients.connections
    const soak: Soak = {
      datacenter,
      clients,
      ledger,
      defer: (cleanup) => cleanups.defer(cleanup),
      async withoutLoad(action) {
        await load.pause()
        await action()
        load.resume()
      },
    }
    for (const [name, workload] of await loadAll<Workload>('workloads', 'workload')) {
      errors.expectLogs(workload.expectedLogs ?? [])
      load.add(name, workload.stepsPerSecond, await workload.prepare(soak))
    }
    await datacenter.replicated()
    this.usages = datacenter.daemons.map((daemon) => new Usage(datacenter, daemon))
    await this.sampleUsages()
    endStartup(0)
    return soak
  }

  private async disrupt(soak: Soak, name: string, disruption: Disruption): Promise<void> {
    const sequence = this.disruptionCounts.get(name) ?? 0
    this.disruptionCounts.set(name, sequence + 1)
    const end = this.errors.tolerate(disruption.tolerated ?? [])
    await disruption.run(soak, sequence)
    await soak.datacenter.healthy()
    end(GRACE_MS)
  }

  private async checkpoint(datacenter: Datacenter): Promise<void> {
    await datacenter.replicated()
    for (const server of datacenter.servers) {
      const path = `/v1/kv/${LEDGER_PREFIX}?recurse&stale`
      const entries = await datacenter.call<{ Key: string; Value: string }[]>(server, 'GET', path)
      for (const write of this.ledger.missingFrom(entries)) this.lostWrites.add(`${server.name}: ${write}`)
    }
    await this.sampleUsages()
  }

  /** In turn: simultaneous garbage collections starve the leader on a small machine, and cause an election. */
  private async sampleUsages(): Promise<void> {
    for (const usage of this.usages) await usage.sample()
  }

  private printProgress(disruption: string): void {
    const descriptors = this.usages.map((usage) => usage.descriptors.at(-1)).join(' ')
    const memory = this.usages.map((usage) => (usage.memory.at(-1)! / MIB).toFixed(1)).join(' ')
    console.log(
      `${Math.round(this.elapsedMs() / 1000)} s, after ${disruption}: ${this.connectionCount()} connections, ` +
        `${this.lostWrites.size} lost writes; descriptors ${descriptors}; MiB ${memory}`,
    )
    for (const error of this.errors.judge().slice(0, LISTED_MAX)) console.log(`unexpected: ${error}`)
  }

  private elapsedMs(): number {
    return Date.now() - this.startedAt
  }

  private connectionCount(): number {
    return [...this.connections.values()].reduce((sum, count) => sum + count, 0)
  }
}

function assertNone(findings: (string | undefined)[]): void {
  const found = findings.filter((finding) => finding !== undefined)
  if (found.length > 0) assert.fail(`${found.length} found:\n${found.slice(0, LISTED_MAX).join('\n')}`)
}

test('production soak', { skip: options.skip }, async (t) => {
  const run = new Run()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => void run.stopProcesses().finally(() => process.exit(1)))
  }
  const checks: Record<string, () => unknown> = {
    'the cluster recovers from every disruption': () => run.execute().finally(() => run.tearDown()),
    'every workload makes progress': () =>
      assertNone(run.load.lanes.filter(({ succeeded }) => succeeded === 0).map(({ name }) => name)),
    'no acknowledged write is lost': () => assertNone([...run.lostWrites]),
    'no response or log shows an unexpected error': () => assertNone(run.errors.unexpected),
    'descriptors do not grow': () => assertNone(run.usages.map((usage) => usage.descriptorLeak)),
    'memory does not grow': () => assertNone(run.usages.map((usage) => usage.memoryLeak)),
  }
  let passed = 0
  for (const [title, check] of Object.entries(checks)) {
    await t.test(title, async () => {
      await check()
      passed += 1
    })
  }
  for (const line of run.figures()) t.diagnostic(line)
  if (passed === Object.keys(checks).length) rmSync(run.folder, { recursive: true })
  else t.diagnostic(`logs and data are kept in ${run.folder}`)
})
