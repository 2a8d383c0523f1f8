/**
 * Runs a server's read workers: keeps them supplied with the state and the lease, distributes connections, retires the
 * workers that are no longer wanted, and ends those that hang. Loaded when the first one is needed.
 */

import type { Socket } from 'node:net'
import { CACHES } from '../../../base/cache/cache-budget.ts'
import { minOf } from '../../../base/data/lists.ts'
import { TRANSFER_LIMITS } from '../../../base/limits/transfer-budget.ts'
import { LEVELS, type Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { OpenWatches } from '../../../base/metrics/callers.ts'
import type { Instrument } from '../../../base/metrics/metrics.ts'
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import type { Entry } from '../../../core/raft/messages.ts'
import type { Host, UdpPort } from '../../../host/host.ts'
import { Broadcast } from '../../../host/workers/broadcast.ts'
import { type SharedUdp, shareUdp } from '../../../host/workers/shared-udp.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { isCutOff, type ReplicaStatus, statusOf } from '../../dispatch/reads/freshness.ts'
import type { HttpsSettings } from '../../network/tls/tls.ts'
import type { RaftState } from '../../raft/open.ts'
import { packEntries } from './entries.ts'
import { type MainServices, type Phase, WorkerHandle } from './handle.ts'
import type { FeedMessage, Settings } from './protocol.ts'
import { drainWorker, prepareWorker } from './restart-steps.ts'
import { BUSY, SHED_PER_POLL_MAX } from './scaling.ts'
import { SharedStatus } from './shared-status.ts'

/** A worker that has not applied this much of the log is ended. */
const BACKLOG_BYTES_MAX = 128 << 20
/** Counted in polls rather than time, so that a suspended process does not blame its workers. */
const SLOW_AFTER_POLLS = 4
const HUNG_AFTER_POLLS = 60
/** No worker starts for this long after a failure. */
const BACKOFF: BackoffPolicy = { firstMs: 1_000, maxMs: 300_000 }
/** Longer than the grace period of a worker's connections. */
const STOP_TIMEOUT_MS: Millis = 3_000

export interface PoolDeps extends Omit<MainServices, 'verifyLeader'> {
  host: Host
  config: RuntimeConfig
  nodeId: string
  raft: Pick<RaftState, 'store' | 'chunks' | 'replica'>
  isReady(): boolean
  restoredAt(): Index | undefined
  settings(): Settings
  /** The main thread's DNS sockets. */
  udp: readonly UdpPort[]
}

export class Pool {
  readonly #deps: PoolDeps
  readonly #log: Log
  readonly #reads: Instrument
  readonly #failures: Instrument
  readonly #workers = new Set<WorkerHandle>()
  readonly #feed = new Broadcast<FeedMessage>()
  readonly #status: SharedStatus
  readonly #role: ReplicaStatus
  readonly #sharedUdp: SharedUdp[]
  #recentFailures = 0
  #startNotBefore: Instant = 0
  /** The workers that get new connections. */
  #available: WorkerHandle[] = []

  readonly #observer = {
    statusChanged: () => {
      const { isReady, raft } = this.#deps
      this.#status.publish(this.#role, isReady() ? raft.replica.leaseEnd() : undefined)
    },
    applied: (entries: readonly Entry[]) => {
      const packed = packEntries(entries)
      this.#feed.publish({ kind: 'entries', packed }, packed.length)
    },
  }
  #isRestarting = false

  constructor(deps: PoolDeps) {
    const { host, raft } = deps
    this.#deps = deps
    this.#log = host.log.named('workers')
    this.#reads = host.metrics.counter('workers.reads')
    this.#failures = host.metrics.counter('workers.failed')
    this.#status = new SharedStatus(host.now)
    this.#role = statusOf(raft.replica)
    this.#sharedUdp = deps.udp.flatMap((port) => shareUdp(port) ?? [])
    // After the replica's callback, the chunks of incomplete commands are restored too.
    raft.replica.onReplaced(() => {
      for (const worker of this.#inPhase('starting', 'serving', 'retired')) worker.sendState(raft, deps.restoredAt())
    })
  }

  /** The number of threads, including those that are starting or stopping. */
  get size(): number {
    return this.#workers.size
  }

  get serving(): number {
    return this.#available.length
  }

  /** @returns false if the main thread has to serve the connection */
  handOver(socket: Socket, tls: HttpsSettings | undefined, release: () => void): boolean {
    return this.#available.length > 0 && fewestConnections(this.#available).handOver(socket, tls, release)
  }

  /** Supervises the workers. @returns their load since the previous call */
  poll(elapsedMs: Millis): { workersBusy: number[]; readMs: Millis } {
    const workersBusy: number[] = []
    let readMs = 0
    const fewest = minOf(this.#available.map(({ connections }) => connections))
    for (const worker of this.#workers) {
      const usage = worker.takeUsage()
      if (usage.reads > 0) this.#reads.add(usage.reads)
      readMs += usage.readMs
      if (worker.phase === 'serving') {
        const busy = worker.missedReports > 0 ? 1 : usage.busyMs / elapsedMs
        workersBusy.push(busy)
        // Small differences are left alone, so that clients are not moved back and forth.
        const excess = Math.floor((worker.connections - fewest * 1.25) / 2)
        worker.shed(busy > BUSY ? Math.max(0, Math.min(SHED_PER_POLL_MAX, excess)) : 0)
      }
      this.#supervise(worker)
    }
    this.#updateAvailable()
    return { workersBusy, readMs }
  }

  /**
   * Starts or retires workers. Only one loads the state at a time.
   * @param limits threads beyond `fitting` are ended at once
   */
  resize(wanted: number, limits: { max: number; fitting: number; mayStart(): boolean }): void {
    const alive = this.#inPhase('starting', 'retired', 'serving').sort((a, b) => a.connections - b.connections)
    const active = this.#inPhase('starting', 'serving')
    const [retired] = this.#inPhase('retired')
    if (alive.length > limits.fitting) alive[0]!.terminate(new Error('its memory is needed for the state'))
    else if (active.length > wanted) {
      const surplus = active.find(({ phase }) => phase === 'starting') ?? fewestConnections(active)
      if (surplus.phase === 'starting') surplus.stop()
      else surplus.setRetired(true)
    } else if (active.length < wanted && retired !== undefined) retired.setRetired(false)
    else if (active.length < wanted && this.#deps.host.now() >= this.#startNotBefore) {
      if (this.#inPhase('starting').length === 0 && limits.mayStart()) this.#start(limits.max)
    }
    this.#status.logLevel = LEVELS.find((level) => this.#deps.host.log.on(level)) ?? 'error'
    this.#observer.statusChanged()
    this.#updateAvailable()
  }

  publishSettings(): void {
    if (!this.#feed.isEmpty) this.#feed.publish({ kind: 'settings', settings: this.#deps.settings() })
  }

  /** Resolves once the metrics of all responsive workers are in the registry. */
  async collectMetrics(): Promise<void> {
    await Promise.all([...this.#workers].filter((each) => each.missedReports === 0).map((each) => each.collect()))
  }

  /** Of all responsive workers. */
  async openWatches(): Promise<OpenWatches[]> {
    const responsive = this.#inPhase('serving', 'retired').filter((each) => each.missedReports < SLOW_AFTER_POLLS)
    return (await Promise.all(responsive.map((each) => each.openWatches()))).flat()
  }

  async prepare(): Promise<string | undefined> {
    this.#isRestarting = true
    const obstacles = [...this.#workers].map((worker) => prepareWorker(this.#deps.host, worker))
    this.#updateAvailable()
    return (await Promise.all(obstacles)).find(Boolean)
  }

  cancel(): void {
    this.#isRestarting = false
    for (const worker of this.#workers) worker.cancel()
  }

  async drain(): Promise<void> {
    await Promise.all([...this.#workers].map((worker) => drainWorker(this.#deps.host, worker)))
  }

  async stop(): Promise<void> {
    for (const worker of this.#workers) worker.stop()
    this.#updateAvailable()
    const cancel = this.#deps.host.wake(this.#deps.host.now() + STOP_TIMEOUT_MS, () => {
      for (const worker of this.#workers) worker.terminate()
    })
    await Promise.all([...this.#workers].map(({ exited }) => exited))
    cancel()
  }

  /** A new leader's state lags until it is ready, whatever the quorum says. */
  async #verifyLeader(): Promise<void> {
    await this.#deps.raft.replica.verify()
    if (!this.#deps.isReady()) throw new Error('not ready to serve reads')
  }

  #start(siblingsMax: number): void {
    const subscriber = this.#feed.subscribe()
    let worker: WorkerHandle
    try {
      const cacheBudgetBytes = Math.floor(CACHES.bytesMax / siblingsMax)
      // Half, not an equal part: one HTTP/2 connection can bring all of a client's requests to one worker.
      const transferLimits = {
        requestBytes: TRANSFER_LIMITS.requestBytes / 2,
        responseBytes: TRANSFER_LIMITS.responseBytes / 2,
      }
      const { config, nodeId, settings } = this.#deps
      const status = this.#status.memory
      const data = { transferLimits, config, nodeId, settings: settings(), status, cacheBudgetBytes }
      worker = new WorkerHandle({ ...this.#deps, verifyLeader: () => this.#verifyLeader() }, subscriber, data)
    } catch (error) {
      subscriber.close()
      return this.#failed(error)
    }
    this.#workers.add(worker)
    this.#deps.raft.replica.observe(this.#observer)
    worker.sendState(this.#deps.raft, this.#deps.restoredAt())
    worker.open(this.#sharedUdp).then(
      () => {
        if (worker.phase !== 'starting') return
        worker.phase = 'serving'
        this.#log.info('started read worker', { running: this.#workers.size })
        this.#updateAvailable()
      },
      (error: Error) => worker.phase === 'starting' && worker.terminate(error),
    )
    void worker.exited.then((error) => {
      this.#workers.delete(worker)
      this.#reads.add(worker.takeUsage().reads)
      if (this.#workers.size === 0) this.#deps.raft.replica.observe(undefined)
      if (error !== undefined || worker.phase !== 'stopping') this.#failed(error ?? 'the thread exited')
      else this.#log.info('stopped read worker', { running: this.#workers.size })
      this.#updateAvailable()
    })
  }

  #failed(error: unknown): void {
    const now = this.#deps.host.now()
    if (now > this.#startNotBefore + BACKOFF.maxMs) this.#recentFailures = 0
    this.#startNotBefore = now + backoffMs(BACKOFF, ++this.#recentFailures)
    this.#failures.add(1)
    this.#log.error('read worker failed', { error: messageOf(error) })
  }

  /** The main thread serves DNS only while no worker does. */
  #updateAvailable(): void {
    this.#available = this.#inPhase('serving').filter(({ missedReports }) => missedReports < SLOW_AFTER_POLLS)
    const cutOff = isCutOff(this.#deps.host, this.#role)
    for (const worker of this.#inPhase('serving', 'retired')) worker.setCutOff(cutOff)
    const delegated = !cutOff && this.#available.length > 0 && this.#sharedUdp.length === this.#deps.udp.length
    for (const port of this.#deps.udp) delegated ? port.pause?.() : port.resume?.()
  }

  #supervise(worker: WorkerHandle): void {
    if (worker.missedReports >= HUNG_AFTER_POLLS) return worker.terminate(new Error('it does not respond'))
    if (worker.feed.backlogBytes() > BACKLOG_BYTES_MAX) return worker.terminate(new Error('it lags behind the log'))
    worker.poll()
    if (worker.phase === 'retired' && worker.connections === 0 && !this.#isRestarting) worker.stop()
  }

  #inPhase(...phases: Phase[]): WorkerHandle[] {
    return [...this.#workers].filter(({ phase }) => phases.includes(phase))
  }
}

function fewestConnections(among: WorkerHandle[]): WorkerHandle {
  return among.reduce((best, each) => (each.connections < best.connections ? each : best))
}
