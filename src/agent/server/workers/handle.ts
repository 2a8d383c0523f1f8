/** The main thread's side of one read worker: starts it, hands it connections, and serves its calls. */

import type { Socket } from 'node:net'
import type { OpenWatches, RecentCallers } from '../../../base/metrics/callers.ts'
import type { Registry } from '../../../base/metrics/metrics.ts'
import { mergeMetrics } from '../../../base/metrics/worker-metrics.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Host, HttpHandler } from '../../../host/host.ts'
import { keepConnection } from '../../../host/net/kept-sockets.ts'
import type { Subscriber } from '../../../host/workers/broadcast.ts'
import { Channel, cloneable } from '../../../host/workers/channel.ts'
import { serveRelayed } from '../../../host/workers/http-relay.ts'
import type { SharedUdp } from '../../../host/workers/shared-udp.ts'
import { SocketSender } from '../../../host/workers/sockets.ts'
import { newMessageChannel, startThread, type Thread } from '../../../host/workers/thread.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import type { Backend, CachedMethod } from '../../../serve/backend.ts'
import type { DnsOptions } from '../../../serve/dns.ts'
import { encodeWith } from '../../../wire/msgpack/msgpack.ts'
import { methodCodec } from '../../../wire/rpc/methods.ts'
import type { DenialRecorder } from '../../acl/denials/recorder.ts'
import type { UseRecorder } from '../../dispatch/use/recorder.ts'
import type { HttpsSettings } from '../../network/tls/tls.ts'
import { WORKER_SCRIPT } from './entry.ts'
import type { FeedMessage, MainApi, Report, WorkerApi, WorkerData } from './protocol.ts'
import { exportState, type ReplicatedState, type StateExport } from './state-copy.ts'

/** The parts of the main thread that serve a worker's calls. */
export interface MainServices {
  host: Pick<Host, 'now' | 'log'>
  backend: Backend
  registry: Registry
  callers: RecentCallers
  denials?: Pick<DenialRecorder, 'record'> | undefined
  uses?: Pick<UseRecorder, 'pending'> | undefined
  http: HttpHandler
  recurse: DnsOptions['forward']
  reportDenial: DnsOptions['reportDenial']
  verifyLeader(): Promise<void>
}

export type Phase = 'starting' | 'serving' | 'retired' | 'stopping'

export class WorkerHandle {
  phase: Phase = 'starting'
  /** Number of `poll` calls that found the previous report still outstanding. */
  missedReports = 0
  /** Resolves when the thread has ended, with the error that ended it. */
  readonly exited: Promise<Error | undefined>
  readonly feed: Subscriber<FeedMessage>
  readonly #thread: Thread
  readonly #sockets = new SocketSender()
  readonly #channel: Channel<MainApi, WorkerApi>
  readonly #metrics: ReturnType<typeof mergeMetrics>
  /** For each open connection, the function that removes it from its client's count. */
  readonly #connections = new Map<number, () => void>()
  readonly #exports = new Set<StateExport>()
  #usage: Report = { reads: 0, readMs: 0, busyMs: 0 }
  #polling = false
  #isCutOff = false
  #tls: HttpsSettings | undefined
  #failure: Error | undefined

  constructor(main: MainServices, feed: Subscriber<FeedMessage>, data: Omit<WorkerData, 'feed' | 'port' | 'adopted'>) {
    const { port1, port2: port } = newMessageChannel()
    const workerData: WorkerData = { ...data, feed: feed.subscription, port, adopted: this.#sockets.adopted }
    this.feed = feed
    this.#thread = startThread(WORKER_SCRIPT, workerData, [port, feed.subscription.port])
    this.#metrics = mergeMetrics(main.registry)
    const { close: abortRelayed, ...relayed } = serveRelayed(main.http, () => this.#channel)
    this.#channel = new Channel<MainApi, WorkerApi>(port1, {
      ...relayed,
      async rpc({ method, args }, signal) {
        const { backend } = main
        const reply = await backend.call(method, args as Args<Method>, { signal })
        // A blocking query may have begun in the worker before the server was cut off.
        const corrected = backend.ownInstances?.correct(method, args as Args<Method>, reply, 'call', false)
        return encodeReply(method, corrected ?? reply)
      },
      async cached({ method, args }, signal) {
        const cached = await main.backend.cached(method, args as Args<CachedMethod>, { signal })
        return { ...cached, reply: encodeReply(method, cached.reply) }
      },
      verifyLeader: main.verifyLeader,
      async recurse({ message, network }) {
        const answer = await main.recurse?.(message, network)
        return answer && cloneable(answer)
      },
      dnsDenial: (denial) => main.reportDenial?.(denial),
      log({ name, level, message, fields }) {
        ;(name === '' ? main.host.log : main.host.log.named(name))[level](message, fields)
      },
      metrics: this.#metrics.add,
      callers: (usage) => main.callers.add(usage),
      denials(rows) {
        for (const row of rows) main.denials?.record.add(row)
      },
      uses: (taken) => main.uses?.pending.merge(taken),
      connectionClosed: (id) => this.#release(id),
    })
    this.exited = this.#thread.exited.then((error) => {
      this.#channel.close()
      feed.close()
      this.#sockets.close()
      abortRelayed()
      this.#metrics.close()
      for (const view of this.#exports) view.release()
      for (const id of this.#connections.keys()) this.#release(id)
      return this.#failure ?? error
    })
  }

  get connections(): number {
    return this.#connections.size
  }

  /** Sends a copy of the state as it is now. The entries that are published later apply on top of it. */
  sendState(state: ReplicatedState, restoredAt: Index | undefined): void {
    const view = exportState(state)
    const exports = this.#exports.add(view)
    function* chunks() {
      try {
        yield* view
      } finally {
        exports.delete(view)
      }
    }
    this.feed.send({ kind: 'state', stream: this.#channel.offerStream(chunks()), restoredAt })
  }

  /** Resolves once the worker can serve. */
  open(udp: SharedUdp[]): Promise<void> {
    return this.#channel.call('open', udp)
  }

  /**
   * @param tls undefined for plain HTTP
   * @returns false if the main thread has to serve the connection
   */
  handOver(socket: Socket, tls: HttpsSettings | undefined, release: () => void): boolean {
    const detached = this.#sockets.detach(socket)
    if (detached === undefined) return false
    const changed = tls !== undefined && tls !== this.#tls && { tls }
    this.#channel.notify('serve', { ...detached, secure: tls !== undefined, ...changed })
    this.#tls = tls ?? this.#tls
    this.#connections.set(detached.id, release)
    return true
  }

  /** Asks for a report, unless the previous one is outstanding. */
  poll(): void {
    if (this.#polling) return void this.missedReports++
    this.#polling = true
    void this.collect().then(() => {
      this.#polling = false
      this.missedReports = 0
    })
  }

  /** Resolves once the worker's metrics so far are in the registry, or it has exited. */
  collect(): Promise<void> {
    return this.#channel.call('report', null).then(this.#merge, () => {})
  }

  /** Resolves once the usage of the worker's callers is in the record, or it has exited. */
  openWatches(): Promise<OpenWatches[]> {
    return this.#channel.call('openWatches', null).catch(() => [])
  }

  /** Returns what the worker has reported since the previous call. */
  takeUsage(): Report {
    const usage = this.#usage
    this.#usage = { reads: 0, readMs: 0, busyMs: 0 }
    return usage
  }

  shed(connections: number): void {
    this.#channel.notify('shed', connections)
  }

  setRetired(retired: boolean): void {
    this.phase = retired ? 'retired' : 'serving'
    this.#channel.notify('setRetired', retired)
  }

  setCutOff(isCutOff: boolean): void {
    if (isCutOff !== this.#isCutOff) this.#channel.notify('setCutOff', isCutOff)
    this.#isCutOff = isCutOff
  }

  /** Lets the worker close its connections, then ends it. */
  stop(): void {
    if (this.phase === 'stopping') return
    if (this.phase === 'starting') return this.terminate()
    this.phase = 'stopping'
    void this.#channel
      .call('stop', null)
      .then(this.#merge, () => {})
      .then(() => this.terminate())
  }

  /** With `cancel` and `drain`, the steps of `Drainable`. The worker is retired, so the main thread takes new work. */
  async prepare(): Promise<string | undefined> {
    if (this.phase === 'starting') this.stop()
    if (this.phase === 'stopping') return undefined
    if (this.phase === 'serving') this.setRetired(true)
    return this.#channel.call('prepare', null).catch(() => undefined)
  }

  cancel(): void {
    if (this.phase === 'retired') this.#channel.notify('cancel', null)
  }

  async drain(): Promise<void> {
    if (this.phase !== 'retired') return
    for (const connection of await this.#channel.call('drain', null)) keepConnection(connection)
  }

  /** Ends the thread at once, which resets its connections. */
  terminate(failure?: Error): void {
    this.phase = 'stopping'
    this.#failure ??= failure
    this.#thread.terminate()
  }

  readonly #merge = ({ reads, readMs, busyMs }: Report): void => {
    this.#usage.reads += reads
    this.#usage.readMs += readMs
    this.#usage.busyMs += busyMs
  }

  #release(id: number): void {
    this.#connections.get(id)?.()
    this.#connections.delete(id)
  }
}

function encodeReply(method: Method, reply: unknown): Uint8Array {
  return cloneable(encodeWith((writer) => methodCodec(method)!.reply.write(writer, reply as never)))
}
