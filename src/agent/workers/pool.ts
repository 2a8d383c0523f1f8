/**
 * Runs a server's read workers: keeps them supplied with the state and the lease, distributes connections, retires the
 * workers that are no longer wanted, and ends those that hang. Loaded when the first one is needed.
 */
import type { Socket } from 'node:net'
import { type BackoffPolicy, backoffMs } from '../../base/backoff.ts'
import { CACHES } from '../../base/cache-budget.ts'
import { LEVELS } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { TRANSFER_LIMITS } from '../../base/transfer-budget.ts'
import type { Index, Instant, Millis } from '../../base/units.ts'
import type { Entry } from '../../core/raft/messages.ts'
import type { Host, UdpPort } from '../../host/host.ts'
import { Broadcast } from '../../host/workers/broadcast.ts'
import { shareUdp } from '../../host/workers/shared-udp.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { statusOf } from '../dispatch/freshness.ts'
import type { RaftState } from '../raft/open.ts'
import type { HttpsSettings } from '../tls/tls.ts'
import { packEntries } from './entries.ts'
import { type MainServices, type Phase, WorkerHandle } from './handle.ts'
import type { FeedMessage, Settings } from './protocol.ts'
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

export type Pool = ReturnType<typeof makePool>

export function makePool(deps: PoolDeps) {
  const { host, config, nodeId, raft, udp } = deps
  const { replica } = raft
  const log = host.log.named('workers')
  const reads = host.metrics.counter('workers.reads')
  const failures = host.metrics.counter('workers.failed')
  const workers = new Set<WorkerHandle>()
  const feed = new Broadcast<FeedMessage>()
  const status = new SharedStatus(host.now)
  const role = statusOf(replica)
  const sharedUdp = udp.flatMap((port) => shareUdp(port) ?? [])
  let recentFailures = 0
  let startNotBefore: Instant = 0
  /** The workers that get new connections. */
  let available: WorkerHandle[] = []

  const inPhase = (...phases: Phase[]) => [...workers].filter(({ phase }) => phases.includes(phase))
  const publishStatus = () => status.publish(role, deps.isReady() ? replica.leaseEnd() : undefined)
  const observer = {
    statusChanged: publishStatus,
    applied(entries: readonly Entry[]) {
      const packed = packEntries(entries)
      feed.publish({ kind: 'entries', packed }, packed.length)
    },
  }
  const services: MainServices = { ...deps, verifyLeader }
  // After the replica's callback, the chunks of incomplete commands are restored too.
  replica.onReplaced(() => {
    for (const worker of inPhase('starting', 'serving', 'retired')) worker.sendState(raft, deps.restoredAt())
  })

  /** A new leader's state lags until it is ready, whatever the quorum says. */
  async function verifyLeader(): Promise<void> {
    await replica.verify()
    if (!deps.isReady()) throw new Error('not ready to serve reads')
  }

  function start(siblingsMax: number): void {
    const subscriber = feed.subscribe()
    let worker: WorkerHandle
    try {
      const cacheBudgetBytes = Math.floor(CACHES.bytesMax / siblingsMax)
      // Half, not an equal part: one HTTP/2 connection can bring all of a client's requests to one worker.
      const transferLimits = {
        requestBytes: TRANSFER_LIMITS.requestBytes / 2,
        responseBytes: TRANSFER_LIMITS.responseBytes / 2,
      }
      const data = {
        transferLimits,
        config,
        nodeId,
        settings: deps.settings(),
        status: status.memory,
        cacheBudgetBytes,
      }
      worker = new WorkerHandle(services, subscriber, data)
    } catch (error) {
      subscriber.close()
      return failed(error)
    }
    workers.add(worker)
    replica.observe(observer)
    worker.sendState(raft, deps.restoredAt())
    worker.open(sharedUdp).then(
      () => {
        if (worker.phase !== 'starting') return
        worker.phase = 'serving'
        log.info('started read worker', { running: workers.size })
        updateAvailable()
      },
      (error: Error) => worker.phase === 'starting' && worker.terminate(error),
    )
    void worker.exited.then((error) => {
      workers.delete(worker)
      reads.add(worker.takeUsage().reads)
      if (workers.size === 0) replica.observe(undefined)
      if (error !== undefined || worker.phase !== 'stopping') failed(error ?? 'the thread exited')
      else log.info('stopped read worker', { running: workers.size })
      updateAvailable()
    })
  }

  function failed(error: unknown): void {
    const now = host.now()
    if (now > startNotBefore + BACKOFF.maxMs) recentFailures = 0
    startNotBefore = now + backoffMs(BACKOFF, ++recentFailures)
    failures.add(1)
    log.error('read worker failed', { error: messageOf(error) })
  }

  /** The main thread serves DNS only while no worker does. */
  function updateAvailable(): void {
    available = inPhase('serving').filter(({ missedReports }) => missedReports < SLOW_AFTER_POLLS)
    const delegated = available.length > 0 && sharedUdp.length === udp.length
    for (const port of udp) delegated ? port.pause?.() : port.resume?.()
  }

  function supervise(worker: WorkerHandle): void {
    if (worker.missedReports >= HUNG_AFTER_POLLS) return worker.terminate(new Error('it does not respond'))
    if (worker.feed.backlogBytes() > BACKLOG_BYTES_MAX) return worker.terminate(new Error('it lags behind the log'))
    worker.poll()
    if (worker.phase === 'retired' && worker.connections === 0) worker.stop()
  }

  const fewestConnections = (among: WorkerHandle[]) =>
    among.reduce((best, each) => (each.connections < best.connections ? each : best))

  return {
    /** The number of threads, including those that are starting or stopping. */
    size: () => workers.size,
    serving: () => available.length,

    /** @returns false if the main thread has to serve the connection */
    handOver(socket: Socket, tls: HttpsSettings | undefined, release: () => void): boolean {
      return available.length > 0 && fewestConnections(available).handOver(socket, tls, release)
    },

    /** Supervises the workers. @returns their load since the previous call */
    poll(elapsedMs: Millis): { workersBusy: number[]; readMs: Millis } {
      const workersBusy: number[] = []
      let readMs = 0
      const fewest = Math.min(...available.map(({ connections }) => connections))
      for (const worker of workers) {
        const usage = worker.takeUsage()
        if (usage.reads > 0) reads.add(usage.reads)
        readMs += usage.readMs
        if (worker.phase === 'serving') {
          const busy = worker.missedReports > 0 ? 1 : usage.busyMs / elapsedMs
          workersBusy.push(busy)
          // Small differences are left alone, so that clients are not moved back and forth.
          const excess = Math.floor((worker.connections - fewest * 1.25) / 2)
          worker.shed(busy > BUSY ? Math.max(0, Math.min(SHED_PER_POLL_MAX, excess)) : 0)
        }
        supervise(worker)
      }
      updateAvailable()
      return { workersBusy, readMs }
    },

    /**
     * Starts or retires workers. Only one loads the state at a time.
     * @param limits threads beyond `fitting` are ended at once
     */
    resize(wanted: number, limits: { max: number; fitting: number; mayStart(): boolean }): void {
      const alive = inPhase('starting', 'retired', 'serving').sort((a, b) => a.connections - b.connections)
      const active = inPhase('starting', 'serving')
      const [retired] = inPhase('retired')
      if (alive.length > limits.fitting) alive[0]!.terminate(new Error('its memory is needed for the state'))
      else if (active.length > wanted) {
        const surplus = active.find(({ phase }) => phase === 'starting') ?? fewestConnections(active)
        if (surplus.phase === 'starting') surplus.stop()
        else surplus.setRetired(true)
      } else if (active.length < wanted && retired !== undefined) retired.setRetired(false)
      else if (active.length < wanted && host.now() >= startNotBefore) {
        if (inPhase('starting').length === 0 && limits.mayStart()) start(limits.max)
      }
      status.logLevel = LEVELS.find((level) => host.log.on(level)) ?? 'error'
      publishStatus()
      updateAvailable()
    },

    publishSettings(): void {
      if (!feed.isEmpty) feed.publish({ kind: 'settings', settings: deps.settings() })
    },

    /** Resolves once the metrics of all responsive workers are in the registry. */
    collectMetrics: () =>
      Promise.all([...workers].filter((each) => each.missedReports === 0).map((each) => each.collect())),

    async stop(): Promise<void> {
      for (const worker of workers) worker.stop()
      updateAvailable()
      const cancel = host.wake(host.now() + STOP_TIMEOUT_MS, () => {
        for (const worker of workers) worker.terminate()
      })
      await Promise.all([...workers].map(({ exited }) => exited))
      cancel()
    },
  }
}
