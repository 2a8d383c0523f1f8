/** Client agents that consist of views and last known answers, in virtual time, in front of scripted servers. */

import { silentLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { seededRandom } from '../../../base/random.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { ownState } from '../../../core/local/own-state.ts'
import { LocalState } from '../../../core/local/state.ts'
import type { Host } from '../../../host/host.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { sleep } from '../../../host/sleep.ts'
import type { Caller, CancelSignal, Method } from '../../../model/rpc.ts'
import type { WatchAge } from '../../../model/watch-age.ts'
import type { Answered } from '../../../serve/last-known.ts'
import { World } from '../../../sim/world.ts'
import { UNRESTRICTED } from '../../acl/resolved-token.ts'
import { ServerContact } from '../../dispatch/servers/contact.ts'
import { routerTo } from '../../dispatch/servers/router.testing.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import { ownInstances } from '../own-instances.ts'
import { makeReads } from '../reads.ts'
import type { ReadArgs } from '../table/methods.ts'
import { OwnWrites } from '../table/own-writes.ts'
import { ResultTable } from '../table/table.ts'
import type { StreamedInstances } from '../views/health-streams.ts'
import { Sources } from '../views/sources.ts'
import { fakeStreams, instances, type State } from '../views/views.testing.ts'
import { Views } from '../views/views.ts'
import { LastKnown } from './last-known.ts'
import { Observer } from './observer.ts'
import { Recorder } from './recorder.ts'

/** Also the step of the clock, which keeps the number of instants low. */
export const ROUND_TRIP_MS = 10
const SERVER: ServerInfo = { name: 's', node: 's', id: '', datacenter: 'dc1', address: 's:1', failed: false }
const EXACT_SERVER = { ...SERVER, proconsul: true, exactWatches: true }
const META = { LastContact: 0, KnownLeader: true }
const CONDITION = { AgeMs: 0, QuorumAgeMs: 0, KnownLeader: true, Degraded: '' }

export class Fleet {
  readonly world = new World()
  readonly host = withScheduler({
    now: () => this.world.now,
    date: () => Number(this.world.now),
    wake: (at: number, run: () => void) => this.world.at(Math.ceil(at / ROUND_TRIP_MS) * ROUND_TRIP_MS, run),
    soon: (run: () => void) => void this.world.after(0, run),
    random: seededRandom(1),
    metrics: NO_METRICS,
    log: silentLog,
  })
  size = 0
  /** Each service has one instance with this address, unless its name starts with "unknown". */
  state: State = { index: 10, value: 'a' }
  /** What happens to a call instead of a prompt reply: an error, or a delay. */
  fault: (method: Method, args: ReadArgs) => Error | number | undefined = () => undefined
  /** When the servers got what. A subscription counts as two reads. */
  readonly load: { at: number; what: string; cost: number }[] = []
  readonly #streams = new Set<Stream>()

  /** Runs a script in virtual time. */
  async play(script: () => Promise<void>): Promise<void> {
    let isOver = false
    const playing = script().finally(() => {
      isOver = true
    })
    playing.catch(() => {})
    await this.world.run(this.world.now + 48 * 3_600_000, () => isOver)
    if (!isOver) throw new Error('the script hangs')
    await playing
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.host, ms)
  }

  costSince(from: number, until = Number.POSITIVE_INFINITY): number {
    return this.load.reduce((sum, { at, cost }) => (at >= from && at < until ? sum + cost : sum), 0)
  }

  get subscriptions(): number {
    return this.#streams.size
  }

  change(value: string): void {
    this.state = { index: this.state.index + 1, value }
    for (const stream of this.#streams) {
      this.load.push({ at: this.world.now, what: 'event', cost: 0.5 })
      stream.send(this.#instances())
    }
  }

  /** The servers vanish without a reset, or come back. */
  setDown(isDown: boolean): void {
    this.fault = () => (isDown ? Number.POSITIVE_INFINITY : undefined)
    if (isDown) for (const stream of this.#streams) stream.fail()
  }

  addAgent() {
    const { host } = this
    const direct = { call: (method, args, context) => this.#call(method, args as ReadArgs, context?.signal) } as Caller
    const shared = {
      host,
      datacenter: 'dc1',
      nodeName: 'own',
      results: new ResultTable(host),
      writes: new OwnWrites('own'),
      direct,
      resolveToken: () => UNRESTRICTED,
      log: silentLog,
    }
    const pool = { call: ((_, method, args) => direct.call(method, args)) as Pool['call'] }
    const sources = new Sources({
      ...shared,
      pool,
      router: routerTo(EXACT_SERVER, host, pool.call),
      limit: { take: () => true },
      streams: fakeStreams(EXACT_SERVER, () => this.#subscribe()),
      serversEnforceAcls: () => false,
    })
    const views = new Views({ ...shared, sources, agentsPerServer: () => this.size / 3 })
    const snapshot = () => Promise.reject(new Error('no snapshots'))
    const reads = makeReads({ ...shared, views, watched: direct, snapshot })
    const own = ownInstances({ ...shared, own: ownState(new LocalState(), () => 0) })
    const observer = new Observer({ ...shared, roster: { size: 1, named: () => [] } })
    const recorder = new Recorder(
      {
        ...shared,
        downPolicy: 'extend-cache',
        dnsToken: () => '',
        serversReportDataId: () => false,
        viewed: views.latest,
      },
      { enabled: true, maxAgeMs: 24 * 3_600_000, http: false, persist: false },
    )
    const lastKnown = new LastKnown({ ...shared, recorder, observer, own, contact: new ServerContact(host, 'dc1') })
    recorder.follow(views, shared.writes)
    this.size += 1

    /** Reads as DNS does. @returns the addresses, then "stale" if it is the last known answer */
    async function lookUp(ServiceName: string, more: ReadArgs = {}): Promise<string> {
      const [method, args] = ['Health.ServiceNodes', { ServiceName, AllowStale: true, ...more }] as const
      const options = { maxAgeMs: Number.POSITIVE_INFINITY, onlyPassing: false }
      const viewed = reads.peek(method, args)
      const fetch = async (signal: CancelSignal) => ({ reply: await reads.call(method, args, { signal }) })
      const { reply, isStale }: Answered<typeof method> = viewed
        ? { reply: viewed, isStale: false }
        : await lastKnown.read(method, args, options, fetch)
      return [...(reply.Nodes ?? []).map(({ Node }) => Node.Address), ...(isStale ? ['stale'] : [])].join(' ')
    }
    return { views, recorder, observer, lastKnown, lookUp }
  }

  #instances(): StreamedInstances {
    return { Index: this.state.index, Nodes: instances(this.state) }
  }

  async #call(method: Method, args: ReadArgs, signal: CancelSignal | undefined): Promise<unknown> {
    this.load.push({ at: this.world.now, what: method, cost: 1 })
    const fault = this.fault(method, args)
    const isUnknown = args.ServiceName?.startsWith('unknown')
    const reply = { ...META, ...this.#instances(), ...(isUnknown && { Nodes: null }) }
    await sleep(this.host, typeof fault === 'number' ? Math.min(fault, 10_000) : ROUND_TRIP_MS, signal)
    if (fault instanceof Error) throw fault
    if (signal?.aborted || fault === Number.POSITIVE_INFINITY) throw new Error('no response')
    return method === 'Status.RaftStats'
      ? { Condition: CONDITION, WatchAges: {} }
      : method === 'Status.Leader'
        ? SERVER.address
        : reply
  }

  #subscribe(): Stream {
    const stream: Stream = new Stream(this.host, () => this.#streams.delete(stream))
    this.load.push({ at: this.world.now, what: 'subscription', cost: 2 })
    this.#streams.add(stream)
    stream.send(this.#instances())
    return stream
  }
}

class Stream {
  readonly view = { bytes: 0 }
  readonly close: () => void
  readonly #host: Pick<Host, 'now'>
  #next = Promise.withResolvers<StreamedInstances>()

  constructor(host: Pick<Host, 'now'>, close: () => void) {
    this.#host = host
    this.close = close
  }

  send(state: StreamedInstances): void {
    this.#next.resolve(state)
  }

  fail(): void {
    this.#next.reject(new Error('connection lost'))
  }

  async next(age?: WatchAge): Promise<StreamedInstances> {
    age?.follow({ freshAt: this.#host.now })
    const state = await this.#next.promise
    this.#next = Promise.withResolvers()
    return state
  }
}
