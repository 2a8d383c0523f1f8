/**
 * A simulated server: the real Raft core, replica, store, method table, dispatcher, snapshotter and recovery, on
 * virtual time and a simulated disk. It can be started, crashed and paused, and reports its core's inputs and effects
 * to the checkers. Gossip and wire encoding are not simulated.
 */

import { authorizeWith, staticToken, UNRESTRICTED } from '../agent/acl/resolved-token.ts'
import { Dispatch } from '../agent/dispatch/dispatch.ts'
import { userSnapshot } from '../agent/dispatch/handlers/snapshots.ts'
import type { Handlers } from '../agent/dispatch/routing.ts'
import { makeKvRestores } from '../agent/dispatch/writes/kv-restore.ts'
import { makeWriteQueues } from '../agent/dispatch/writes/write-queue.ts'
import { ConnectionLost, type Pool } from '../agent/network/rpc/pool.ts'
import { type CommandDecoder, DEFAULT_DECODER, findUnreadableEntry } from '../agent/raft/apply.ts'
import { makeSink, makeSource, type SnapshotSource } from '../agent/raft/install.ts'
import { openState } from '../agent/raft/open-state.ts'
import { makeReplica, type Replica } from '../agent/raft/replica.ts'
import { startSnapshotter } from '../agent/raft/snapshotter.ts'
import { throughStages } from '../agent/raft/stages.ts'
import { addStamps } from '../agent/raft/stamps.ts'
import { kvHistoryDuty } from '../agent/server/leader/kv-history.ts'
import { takeLeadership } from '../agent/server/leader/leadership.ts'
import { silentLog } from '../base/logging/log.ts'
import { NO_METRICS } from '../base/metrics/metrics.ts'
import { type Random, uuid } from '../base/random.ts'
import type { Index, Instant } from '../base/text/units.ts'
import { allowAll } from '../core/acl/authorizer.ts'
import { type LockDelays, trackLockDelays } from '../core/leader/lock-delay.ts'
import { methods } from '../core/methods/index.ts'
import type { ConfigurationCodec, RaftTiming, Server, SnapshotMeta } from '../core/raft/messages.ts'
import type { makeRaft, PersistedState, Raft } from '../core/raft/raft.ts'
import { memoryRows } from '../core/store/engine/memory.ts'
import type { ReadTxn } from '../core/store/engine/rows.ts'
import { type Commit, makeStore, type Store } from '../core/store/store.ts'
import type { Host } from '../host/host.ts'
import { withScheduler } from '../host/scheduler.ts'
import { AUTOPILOT_DEFAULTS } from '../model/cluster/autopilot.ts'
import { ConsulError } from '../model/errors.ts'
import { encodeState, StateReader } from '../wire/archive/snapshot.ts'
import { decodeConfiguration, decodePeers, encodeConfiguration } from '../wire/raft/log.ts'
import { each, SimDisk } from './disk.ts'
import { type KvState, textOf } from './history.ts'
import type { Network } from './network.ts'
import { makeSimTransport, type SimTransport } from './transport.ts'
import type { World } from './world.ts'

const TIMING: RaftTiming = {
  heartbeatTimeoutMs: 1000,
  electionTimeoutMs: 1000,
  leaderLeaseTimeoutMs: 500,
  commitTimeoutMs: 50,
}

const CODEC: ConfigurationCodec = {
  encode: encodeConfiguration,
  decode: (type, data) => (type === 'configuration' ? decodeConfiguration(data) : decodePeers(data)),
}

const DISPATCH = {
  acl: { enabled: false },
  datacenter: 'dc1',
  primaryDatacenter: 'dc1',
  defaultQueryTime: 10_000,
  maxQueryTime: 10_000,
  rpcHoldTimeout: 2000,
}

/** Settings shared by all servers of a cluster. */
export interface Settings {
  /** Which servers support pre-vote. Consul servers do not. */
  preVote: 'all' | 'some' | 'none'
  trailingLogs: number
  snapshotThreshold: number
  snapshotIntervalMs: number
  appendEntriesMax: number
  /** Command decoders, by server ID, for servers that simulate an older version. */
  decoders?: Readonly<Record<string, CommandDecoder>>
  /** Runs the leader's part of the KV history, and takes each token for its own accessor ID. */
  kvHistory?: {
    /** Called before a server applies anything. */
    started(server: SimServer, store: Store): void
  }
}

/** Observes everything that a server does (checkers.ts). */
export interface ServerObserver {
  /** Wraps a server's Raft core to observe its inputs and effects. */
  watch(server: SimServer, raft: Raft): Raft
  started(server: SimServer, saved: PersistedState): void
  stopped(server: SimServer): void
  applied(server: SimServer, commit: Commit): void
  /** Called after a leader's snapshot has replaced the state. */
  restored(server: SimServer, meta: SnapshotMeta): void
  /**
   * Called when a leader starts to restore a user's snapshot.
   * @param meta the Raft index and term that the snapshot gets
   * @param past the keys in the snapshot
   */
  restores(server: SimServer, meta: SnapshotMeta, past: KvState): void
}

export interface SimServerDeps {
  server: Server
  world: World
  network: Network
  /** This server's own random generator. */
  random: Random
  checkers: ServerObserver
  settings: Settings
  makeRaft: typeof makeRaft
  /** Finds another server by ID or address. */
  find(name: string): SimServer | undefined
}

/** A saved snapshot that can be restored later. */
export interface Archive {
  index: Index
  state: Uint8Array[]
  past: KvState
}

/** The components of a running server. */
export interface Running {
  raft: Raft
  replica: Replica
  dispatch: Dispatch
  store: Store
  wire: SimTransport
  /** Callbacks that fail the RPCs in progress when the server crashes. */
  calls: Set<() => void>
  save(): Archive
  /** Like agent/dispatch/handlers/snapshots.ts, without archive encoding and ACL checks. */
  restore(archive: Archive): Promise<void>
}

type Installs = Parameters<typeof makeSink>[0] & { host: Host }

export class SimServer {
  readonly server: Server
  readonly disk: SimDisk
  running: Running | undefined
  /** Incremented on each start and crash. Events for an earlier incarnation are dropped. */
  incarnation = 0
  /** Counts how often a snapshot replaced the state, after which reads may go back in time. */
  stateReplacements = 0
  /** Speed of this server's clock relative to virtual time. */
  rate = 1
  /** Error of this server's wall clock. */
  dateOffsetMs = 0
  private clock: { at: Instant; reads: Instant }
  private paused = false
  private backlog: (() => void)[] = []
  private readonly deps: SimServerDeps

  constructor(deps: SimServerDeps) {
    this.deps = deps
    this.server = deps.server
    this.disk = new SimDisk(deps.world, deps.random)
    this.clock = { at: 0, reads: deps.random.float() * 1e6 }
  }

  get id(): string {
    return this.server.id
  }

  get supportsPreVote(): boolean {
    const { preVote } = this.deps.settings
    return preVote === 'all' || (preVote === 'some' && Number(this.id.slice(1)) % 2 === 0)
  }

  now(): Instant {
    return this.clock.reads + (this.deps.world.now - this.clock.at) * this.rate
  }

  setRate(rate: number): void {
    this.clock = { at: this.deps.world.now, reads: this.now() }
    this.rate = rate
  }

  /** Like SIGSTOP: events queue up while the clock keeps running. */
  pause(): void {
    this.paused = true
  }

  resume(): void {
    this.paused = false
    const waiting = this.backlog
    this.backlog = []
    for (const run of waiting) this.deps.world.at(this.deps.world.now, run)
  }

  crash(): void {
    this.incarnation++
    this.paused = false
    this.backlog = []
    this.disk.crash()
    const { running } = this
    this.running = undefined
    this.deps.checkers.stopped(this)
    for (const end of running?.calls ?? []) end()
  }

  /** Wraps `run` so that it runs only in the given incarnation, and waits while the server is paused. */
  live(run: () => void, incarnation = this.incarnation): () => void {
    const attempt = () => {
      if (incarnation !== this.incarnation) return
      if (this.paused) this.backlog.push(attempt)
      else run()
    }
    return attempt
  }

  /** @param first the initial servers of a new cluster; ignored if the disk has any state */
  async start(first: Server[]): Promise<void> {
    const { server, random, checkers, settings } = this.deps
    this.incarnation++
    const { incarnation } = this
    const host = this.host(incarnation)
    const decoder = settings.decoders?.[server.id] ?? DEFAULT_DECODER
    const self = { id: server.id, bootstraps: false }
    const opened = await openState(makeStore(memoryRows()), this.disk.mount(), silentLog, { self })
    const { store, saved, logDisk, snapshots, retained, chunks } = opened
    if (incarnation !== this.incarnation) return
    const raft = checkers.watch(
      this,
      this.deps.makeRaft({
        id: server.id,
        address: server.address,
        timing: TIMING,
        random,
        preVote: this.supportsPreVote,
        trailingLogs: settings.trailingLogs,
        appendEntriesMax: settings.appendEntriesMax,
        // Small, so that followers often catch up from the leader's disk.
        logCache: { bytes: 1 << 10, unreplicatedBytes: 2 << 10 },
        codec: CODEC,
        saved,
        now: this.now(),
      }),
    )
    const installs = { host, store, snapshots, retained, chunks }
    const source = makeSource(installs)
    const wire = this.transport(installs, source)
    const unstamped = makeReplica({
      host,
      raft,
      disk: logDisk,
      store,
      chunks,
      transport: wire,
      restored: saved.snapshot,
      unreadable: findUnreadableEntry(saved.entries, decoder),
      reading: decoder,
      log: silentLog,
    })
    const replica: Replica = {
      ...unstamped,
      propose: throughStages([addStamps({ host, store, dev: false })], unstamped.propose),
    }
    source.start(replica)
    const { kvHistory } = settings
    kvHistory?.started(this, store)
    const lockDelays = trackLockDelays(store, () => host.now())
    const dispatch = this.dispatch(host, store, replica, lockDelays)
    const save = () => archiveOf(opened, replica)
    const restore = async (archive: Archive) => {
      await this.restore(installs, replica, archive)
      await replica.barrier()
      await leadership.reassert()
    }
    this.running = { raft, replica, dispatch, store, wire, calls: new Set(), save, restore }
    checkers.started(this, saved)
    store.onCommit((commit) => checkers.applied(this, commit))
    const leadership = takeLeadership({
      host,
      config: { autopilot: AUTOPILOT_DEFAULTS, bootstrapEntries: [], datacenter: 'dc1', primaryDatacenter: '' },
      replica,
      store,
      dispatch,
      duties: kvHistory ? [kvHistoryDuty({ host, store, replica, hasHistoryPeer: () => true, log: silentLog })] : [],
      prepare: [],
      reconcile: async () => {},
      olderServer: () => undefined,
      nameOf: (id) => id,
      log: silentLog,
    })
    startSnapshotter({
      config: { raftSnapshotInterval: settings.snapshotIntervalMs, raftSnapshotThreshold: settings.snapshotThreshold },
      host,
      store,
      replica,
      logDisk,
      snapshots,
      retained,
      chunks,
      log: silentLog,
    })
    const isNew = saved.snapshot === null && saved.entries.length === 0 && saved.hardState.term === 0
    const isFounder = first.some(({ id }) => id === server.id)
    replica.start(isNew && isFounder ? { servers: first } : null)
  }

  /** The encoded state and its applied index. */
  stateBytes(): { applied: Index; bytes: Uint8Array[] } | undefined {
    if (this.running === undefined) return undefined
    const { applied, rows } = this.running.store.snapshot()
    const bytes = [...encodeState(rows, 0, [])].map((chunk) => chunk.slice())
    rows.release()
    return { applied, bytes }
  }

  /** Serves an RPC from a client or peer. It fails if this server crashes meanwhile. */
  serve<T>(
    call: (dispatch: Dispatch, running: Running) => Promise<T>,
    settle: (error: unknown, value?: T) => void,
  ): void {
    const { running } = this
    if (running === undefined) {
      settle(new ConnectionLost('connection refused', false))
      return
    }
    let open = true
    const end = (error: unknown, value?: T) => {
      if (!open) return
      open = false
      running.calls.delete(crashed)
      settle(error, value)
    }
    const crashed = () => end(new ConnectionLost('EOF', true))
    running.calls.add(crashed)
    call(running.dispatch, running).then((value) => end(undefined, value), end)
  }

  private transport(installs: Installs, source: SnapshotSource): SimTransport {
    const { server, world, random, checkers } = this.deps
    const { incarnation } = this
    return makeSimTransport({
      name: server.id,
      world,
      network: this.deps.network,
      live: (run) => this.live(run, incarnation),
      peer: (id) => {
        const peer = this.deps.find(id)
        if (peer?.running === undefined) return undefined
        return { receive: peer.running.wire.receive, live: (run) => peer.live(run), knows: peer.supportsPreVote }
      },
      source,
      sink: (restore, size, drained) => {
        const sink = makeSink(installs, restore, size, drained)
        return {
          ...sink,
          finish: async () => {
            const commit = await sink.finish()
            return () => {
              commit()
              this.stateReplacements++
              checkers.restored(this, restore.meta)
            }
          },
        }
      },
      breaksOff: () => random.float() < 0.1,
    })
  }

  private dispatch(host: Host, store: Store, replica: Replica, lockDelays: LockDelays): Dispatch {
    const { server, random, settings } = this.deps
    const { kvHistory } = settings
    const { incarnation } = this
    const resolveToken = (accessor: string) => (kvHistory ? staticToken({ ...allowAll, accessor }) : UNRESTRICTED)
    const kvRestores = makeKvRestores({ host, store, replica, authorize: authorizeWith(resolveToken) })
    const env = {
      get now() {
        return host.date()
      },
      uuid: () => uuid(random),
      lockDelayed: (key: string) => lockDelays.isDelayed(host.now(), key),
      tryOut: store.tryOut.bind(store),
      datacenter: 'dc1',
      node: server.id,
    }
    const pool = {
      call: (address: string, method: never, args: never) => this.callPeer(incarnation, address, method, args),
      evict(_address: string) {},
    }
    // A single datacenter, with no server-local RPC handlers.
    const dispatch = new Dispatch({
      host,
      config: DISPATCH,
      methods,
      kvRestores,
      writeQueues: makeWriteQueues(host),
      callRemote: () => Promise.reject(new ConsulError('no-path-to-datacenter')),
      store,
      replica,
      resolveToken,
      pool: pool as Pick<Pool, 'call' | 'evict'>,
      env,
      log: silentLog,
    })
    dispatch.register({ 'KVS.Restore': kvRestores.restore } as Handlers)
    return dispatch
  }

  private async restore(installs: Installs, replica: Replica, { index, state, past }: Archive): Promise<void> {
    const { host, store, snapshots, retained, chunks } = installs
    const { checkers } = this.deps
    const replacement = store.replace()
    const reader = new StateReader(replacement.txn)
    for (const chunk of state) reader.push(chunk)
    const { pending } = reader.finish()
    const stored = await snapshots.receive!(each(state))
    const snapshot = userSnapshot({ host, retained, chunks }, { replacement, pending, stored, size: 0 })
    await replica.restore(index, {
      ...snapshot,
      persist: (meta) => {
        checkers.restores(this, meta, past)
        return snapshot.persist(meta)
      },
      commit: (at) => {
        snapshot.commit(at)
        this.stateReplacements++
      },
    })
  }

  private callPeer(incarnation: number, address: string, method: never, args: never): Promise<never> {
    const { network, find } = this.deps
    return new Promise((resolve, reject) => {
      const fail = (error: Error) => this.live(() => reject(error), incarnation)()
      const broken = () => fail(new ConnectionLost('EOF', true))
      network.sendOnce(
        this.id,
        find(address)?.id ?? address,
        () => {
          const peer = find(address)
          if (peer?.running === undefined) return fail(new ConnectionLost('connection refused', false))
          peer.live(() =>
            peer.serve(
              (dispatch) => dispatch.call(method, args),
              (error, value) =>
                network.sendOnce(
                  peer.id,
                  this.id,
                  this.live(() => (error === undefined ? resolve(value as never) : reject(error)), incarnation),
                  broken,
                ),
            ),
          )()
        },
        broken,
      )
    })
  }

  private host(incarnation: number): Host {
    const { world, random } = this.deps
    const unsupported = () => {
      throw new Error('a simulated server has no sockets and starts no programs')
    }
    return withScheduler<Omit<Host, 'scheduler'>>({
      now: () => this.now(),
      date: () => 1_600_000_000_000 + Math.floor(world.now) + this.dateOffsetMs,
      random,
      wake: (at, run) => {
        const delayMs = Math.max(0, (at - this.now()) / this.rate)
        // Slightly late, so that the clock has passed `at` despite rounding.
        return world.after(delayMs + 1e-3, this.live(run, incarnation))
      },
      soon: (run) => void world.after(0, this.live(run, incarnation)),
      http: unsupported,
      udp: unsupported,
      messages: unsupported,
      run: unsupported,
      listen: unsupported,
      dial: unsupported,
      disk: unsupported,
      probe: unsupported,
      hostname: () => this.id,
      machineId: () => undefined,
      interfaces: () => [],
      log: silentLog,
      metrics: NO_METRICS,
    })
  }
}

function pastOf(txn: ReadTxn): KvState {
  const rows = [...txn.prefix('kvs', '')]
  return new Map(rows.map(({ Key, Value, Session }) => [Key, { value: textOf(Value), session: Session }]))
}

function archiveOf({ store, chunks }: Pick<Installs, 'store' | 'chunks'>, replica: Replica): Archive {
  const { index } = replica.stateMeta()
  const pending = chunks.pending()
  const { rows } = store.snapshot()
  const state = [...encodeState(rows, index, pending)].map((chunk) => chunk.slice())
  rows.release()
  return { index, state, past: store.read(pastOf) }
}
