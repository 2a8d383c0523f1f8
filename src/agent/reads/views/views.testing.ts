/**
 * Views on a manual clock, in front of scripted servers, for tests of the orderings that real agents rarely produce.
 */

import { aService } from '../../../../test/support/cluster.ts'
import { sizeOf } from '../../../base/cache/heap-size.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { seededRandom } from '../../../base/random.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { AclToken } from '../../../model/acl/acl.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { noArchive } from '../../../model/cluster/snapshot.ts'
import { UNKNOWN_AGE } from '../../../model/query.ts'
import type { Caller, Method } from '../../../model/rpc.ts'
import type { AgeSource, WatchAge } from '../../../model/watch-age.ts'
import { RevocableToken } from '../../acl/resolved-token.ts'
import { routerTo } from '../../dispatch/servers/router.testing.ts'
import type { CallOptions, Pool } from '../../network/rpc/pool.ts'
import { makeReads } from '../reads.ts'
import type { ReadArgs } from '../table/methods.ts'
import { OwnWrites } from '../table/own-writes.ts'
import { ResultTable } from '../table/table.ts'
import { READS_MIN } from './candidates.ts'
import type { HealthStream, StreamedInstances } from './health-streams.ts'
import type { ViewMethod } from './queries.ts'
import { Sources } from './sources.ts'
import { Views } from './views.ts'

export const settled = () => new Promise((done) => setImmediate(done))

/** The state of a server. Every key and service has the same `value`, unless its name starts with "unknown". */
export interface State {
  index: number
  value: string
  /** The server has restarted from this state, and has no leader. */
  restarted?: boolean
  /** Of each service; 1 by default. */
  count?: number
}

export function instances({ value, count = 1 }: State): CheckServiceNode[] {
  const Node = { ID: '', Node: 'n', Address: value, Datacenter: 'dc1', TaggedAddresses: null, Meta: null }
  return Array.from({ length: count }, (_, i) => ({
    Node: { ...Node, CreateIndex: 1, ModifyIndex: 1 },
    Service: aService({ Service: 'web', ...(i > 0 && { ID: `web-${i}` }) }),
    Checks: [],
  }))
}

function replyOf(method: Method, args: ReadArgs, state: State): object {
  const meta = { Index: state.index, LastContact: state.restarted ? UNKNOWN_AGE : 0, KnownLeader: !state.restarted }
  const exists = !(args.Key ?? args.ServiceName ?? '').startsWith('unknown')
  if (method === 'KVS.Get') return { ...meta, Entries: exists ? [{ Key: args.Key, Session: state.value }] : null }
  return { ...meta, Nodes: exists ? instances(state) : null }
}

/** The agent's streams, where a test provides each one. */
export function fakeStreams(server: ServerInfo, open: () => object) {
  return {
    accepts: () => true,
    preferred: () => server,
    open: () => Object.assign(open(), { server, whenAgeKnown() {} }) as HealthStream,
    knowsLeader: () => true,
  }
}

class FakeStream {
  closed = false
  isCurrent = false
  view = { bytes: 0 }
  #next = Promise.withResolvers<StreamedInstances>()

  readonly #source: AgeSource

  constructor(source: AgeSource) {
    this.#source = source
  }

  send(state: State): void {
    const Nodes = instances(state)
    this.view.bytes = sizeOf(Nodes)
    this.#next.resolve({ Index: state.index, Nodes })
  }

  async next(age?: WatchAge): Promise<StreamedInstances> {
    age?.follow(this.#source)
    const state = await this.#next.promise
    this.#next = Promise.withResolvers()
    this.isCurrent = true
    return state
  }

  close(): void {
    this.closed = true
  }
}

/** @param exactWatches false for servers that can miss changes */
export function setup({ streaming = false, exactWatches = true, nodeName = 'own' } = {}) {
  let now = 0
  const timers = new Set<{ at: number; run(): void }>()
  const gauges = new Map<string, () => number>()
  const blocked = new Set<(state: State) => void>()
  const never = () => new Promise<never>(() => {})
  const newToken = () => new RevocableToken({ allowed: () => true, all: true }, {} as AclToken)
  const server: ServerInfo = { name: 's', node: 's', id: '', datacenter: 'dc1', address: 's:1', failed: false }
  Object.assign(server, { proconsul: true, exactWatches })
  const world = {
    /** What a stale RPC reads, and what the leader has if that differs. */
    state: { index: 10, value: 'a' } as State,
    leaderState: undefined as State | undefined,
    status: {
      lastContact: '0',
      leader: 's:1',
      frozen: false,
      reportsWatches: exactWatches,
      isQueueing: false,
    },
    token: newToken(),
    /** Delays the replies to RPCs, which are computed when they are sent. */
    delay: undefined as Promise<void> | undefined,
    /** The methods of all calls that the views have made themselves. */
    background: [] as string[],
    /** The `MaxQueryTime` of each blocking query. */
    waits: [] as number[],
    streams: [] as FakeStream[],
    /** What the snapshots of new streams have, if that differs. */
    streamState: undefined as State | undefined,
  }

  /** What the server tells of each source. */
  const source = { freshAt: () => (world.state.restarted || world.status.isQueueing ? Number.NEGATIVE_INFINITY : now) }

  const call = async (method: Method, args: ReadArgs) => {
    const reply = replyOf(method, args, args.AllowStale ? world.state : (world.leaderState ?? world.state))
    await world.delay
    return reply
  }

  async function callServer(_address: string, method: Method, args: ReadArgs, { signal, age }: CallOptions) {
    world.background.push(method)
    if (world.status.frozen) return never()
    if (method === 'Status.RaftStats')
      return { LastContact: world.status.lastContact, ...(world.status.reportsWatches && { WatchAges: {} }) }
    if (method === 'Status.Leader') return world.status.leader
    age?.follow(source)
    world.waits.push(args.MaxQueryTime!)
    return new Promise((resolve, reject) => {
      const wake = (state: State) => resolve(replyOf(method, args, state))
      blocked.add(wake)
      signal?.addEventListener('abort', () => {
        blocked.delete(wake)
        reject(new Error('request canceled'))
      })
    })
  }

  function subscribe(): FakeStream {
    const stream = new FakeStream(source)
    stream.send(world.streamState ?? world.state)
    world.streams.push(stream)
    return stream
  }

  const host = withScheduler({
    log: silentLog,
    now: () => now,
    random: seededRandom(1),
    soon: (run) => void setImmediate(run),
    wake(at: number, run: () => void) {
      const timer = { at, run }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
    metrics: { ...NO_METRICS, gauge: (name: string, read: () => number) => void gauges.set(name, read) },
  })
  const direct = { call } as Caller
  const sources = new Sources({
    host,
    datacenter: 'dc1',
    direct,
    pool: { call: callServer as Pool['call'] },
    router: routerTo(server, host, callServer as Pool['call']),
    limit: { take: () => true },
    streams: streaming ? fakeStreams(server, subscribe) : undefined,
    serversEnforceAcls: () => true,
  })
  const results = new ResultTable(host)
  const deps = { host, datacenter: 'dc1', results, writes: new OwnWrites(nodeName), direct, sources }
  const views = makeReads({
    ...deps,
    views: new Views({ ...deps, agentsPerServer: () => 1, resolveToken: () => world.token }),
    watched: direct,
    snapshot: async () => ({ meta: { Index: 0, LastContact: 0, KnownLeader: true }, archive: noArchive() }),
  })

  const method: ViewMethod = streaming ? 'Health.ServiceNodes' : 'KVS.Get'
  const argsOf = (name: string, extra: ReadArgs) =>
    ({ [streaming ? 'ServiceName' : 'Key']: name, AllowStale: true, ...extra }) as never
  const peek = (name = 'k', extra: ReadArgs = {}) => views.peek(method, argsOf(name, extra))
  /** Reads as the listeners do. */
  const read = async (name = 'k', extra: ReadArgs = {}) => peek(name, extra) ?? views.call(method, argsOf(name, extra))

  return Object.assign(world, {
    views,
    results,
    sources,
    peek,
    read,
    blocked,
    timers,
    gauge: (name: string) => gauges.get(`client.views.${name}`)!(),
    /** Reads often enough for a view to be admitted, opened and confirmed. */
    async warm(name = 'k', extra: ReadArgs = {}) {
      for (let i = 0; i < READS_MIN + 6; i++) {
        await read(name, extra)
        await settled()
      }
    },
    /** Delivers a state to the blocking queries and streams. */
    async push(state = world.state) {
      for (const wake of [...blocked]) {
        blocked.delete(wake)
        wake(state)
      }
      for (const stream of world.streams) stream.send(state)
      await settled()
    },
    revoke() {
      const revoked = world.token
      world.token = newToken()
      revoked.revoke()
    },
    advance(ms: number) {
      const end = now + ms
      for (;;) {
        const [next] = [...timers].filter(({ at }) => at <= end).sort((a, b) => a.at - b.at)
        if (next === undefined) break
        timers.delete(next)
        now = next.at
        next.run()
      }
      now = end
    },
  })
}
