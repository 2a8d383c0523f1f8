/**
 * Assembles a server's Raft subsystem: the state loaded from disk, the Raft core, the transport and the snapshotter.
 */

import { containment } from '../../base/containment.ts'
import { close, type Disposables, stop } from '../../base/disposables.ts'
import { limitReporter } from '../../base/limits/limits.ts'
import type { Instrument } from '../../base/metrics/metrics.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { loadRegexpEngine } from '../../base/regexp/regexp.ts'
import type { ServerId } from '../../base/text/units.ts'
import { hasFeatureLevel } from '../../core/gossip/feature-support.ts'
import type { SerfMember } from '../../core/gossip/serf.ts'
import { serverOf } from '../../core/leader/autopilot.ts'
import { type LockDelays, trackLockDelays } from '../../core/leader/lock-delay.ts'
import type { LogBytes } from '../../core/raft/log.ts'
import type { ConfigurationCodec, RaftTiming, Server } from '../../core/raft/messages.ts'
import type { LogCache } from '../../core/raft/options.ts'
import { makeRaft } from '../../core/raft/raft.ts'
import { AppliedWrites } from '../../core/retry/applied-writes.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import type { Rows } from '../../core/store/engine/rows.ts'
import { makeStore } from '../../core/store/store.ts'
import type { Disk, Host } from '../../host/host.ts'
import { EXACT_GATEWAYS_LEVEL } from '../../model/features.ts'
import { decodeConfiguration, decodePeers, encodeConfiguration } from '../../wire/raft/log.ts'
import type { ReloadableConfig, Reloads } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { type MemoryWatch, watchMemory } from '../telemetry/memory.ts'
import { restoreMeter } from '../telemetry/raft-meters.ts'
import { releaseUnusedMemory } from '../telemetry/unused-memory.ts'
import { findUnreadableEntry } from './apply.ts'
import { type EntryMarks, loadEntryMarks } from './entry-marks.ts'
import { type FoundingEnrollment, foundsAtOnce } from './founding-settings.ts'
import { openIdentity, type RaftIdentity } from './identity.ts'
import { makeSink, makeSource } from './install.ts'
import { checkRejoinAge, startRecordingLastSeen } from './last-seen.ts'
import { LogRoom } from './log-room.ts'
import { type OpenedState, openState } from './open-state.ts'
import { makeProposer, type Proposer } from './proposer.ts'
import { isRecovery, recover } from './recovery.ts'
import type { WriteMemory } from './remembered-writes.ts'
import { makeReplica, type Replica } from './replica.ts'
import { openSeed, type Seed } from './seed.ts'
import { SetAside } from './set-aside.ts'
import { type SnapshotSettings, startSnapshotter } from './snapshotter.ts'
import { StateCopies } from './state-copies.ts'
import { strangerCheck } from './strangers.ts'
import { makeTransport, type Transport } from './transport.ts'

/** Consul's base timeouts, before `raft_multiplier`. */
const TIMING: RaftTiming = {
  heartbeatTimeoutMs: 1000,
  electionTimeoutMs: 1000,
  leaderLeaseTimeoutMs: 500,
  commitTimeoutMs: 50,
}
const DEV_TIMING: RaftTiming = {
  heartbeatTimeoutMs: 35,
  electionTimeoutMs: 52,
  leaderLeaseTimeoutMs: 20,
  commitTimeoutMs: 50,
}
const APPEND_ENTRIES_MAX = 64
/** Large entries are evicted while still in V8's young generation, where freeing them takes no full collection. */
const LOG_CACHE: LogCache = { bytes: 1 << 20, unreplicatedBytes: 16 << 20 }
/**
 * Matches the state database that older Proconsul versions kept in `raft/`, its lock file and its `.open` marker file.
 */
const OLD_ROWS = /^state(-\d+)?\.mdb(-lock|\.open)?$/

const CONFIGURATION_CODEC: ConfigurationCodec = {
  encode: encodeConfiguration,
  decode: (type, data) => (type === 'configuration' ? decodeConfiguration(data) : decodePeers(data)),
}

export interface RaftDeps {
  /** With the server port resolved to the one that is bound. */
  config: RuntimeConfig
  nodeId: string
  host: Host
  disk: Disk
  reloads: Pick<Reloads, 'onReload'>
  /** Of an enrolled server, which needs no `bootstrap` in its configuration to start a cluster. */
  enrollment?: FoundingEnrollment | undefined
  disposables: Disposables
}

export interface RaftState extends Pick<OpenedState, 'store' | 'snapshots' | 'retained' | 'chunks'> {
  /** Applies the first entries of the log at once, so whatever must see every commit subscribes before. */
  start(): void
  /** This server's Raft ID. */
  id: string
  replica: Replica
  identity: RaftIdentity
  seed: Seed
  copies: StateCopies
  marks: EntryMarks
  exactlyOnce: Proposer['exactlyOnce']
  pendingWrites: Proposer['pendingWrites']
  copyGuard: Proposer['copyGuard']
  lockDelays: Pick<LockDelays, 'isDelayed' | 'delayedHolders'>
  logRoom: LogRoom
  /** Whether all servers load exact snapshots (`encodeState`). */
  isExact(): boolean
  /** Records how long it took to load a snapshot that has replaced the state. */
  restored: Instrument
  /** Updates a server's address and version from its gossip member. */
  updatePeer(member: SerfMember): void
  /** Takes over an inbound Raft connection. */
  accept: Transport['accept']
}

/**
 * @param dialer connects to the other servers
 * @param cluster the initial servers of a new cluster. By default agent/server/founding.ts decides.
 */
export async function openRaft(agent: RaftDeps, dialer: Host, cluster?: Server[]): Promise<RaftState> {
  const { config, nodeId, host, disk, reloads, disposables } = agent
  const log = host.log.named('server')
  const { raftProtocol } = config
  const address = joinHostPort(config.advertiseAddr, config.ports.server)
  const self = { id: raftProtocol < 3 ? address : nodeId, address, suffrage: 'voter' as const }
  // Load the regexp engine now: applying a prepared query template compiles a regexp, and applying a log entry must not
  // fail on a file read.
  if (!config.dev) loadRegexpEngine()
  const rows = memoryRows()
  const store = disposables.adopt(makeStore(rows), close)
  const contain = containment(host, log)
  store.onListenerError((error) => contain('commit', error))
  const memory = disposables.adopt(watchMemory({ host, config, onReload: reloads.onReload, isServer: true, log }), stop)
  const restored = restoreMeter(host.metrics)
  const opened = await openState(store, disk, log, {
    meter: { now: host.now, restored },
    accepted: !config.dev && (await isRecovery(disk)),
    self: { id: self.id, bootstraps: config.dev || config.bootstrap || agent.enrollment?.isOnlyServer() === true },
  })
  disposables.adopt(opened.logDisk, close)
  await removeOldRows(disk)
  const marks = await loadEntryMarks(disk)
  opened.saved.entries = opened.saved.entries.map((entry) => marks.effective(entry))
  const saved = config.dev ? opened.saved : await recover({ disk, host, opened, marks, raftProtocol, log })
  const raft = makeRaft({
    id: self.id,
    address,
    timing: timingOf(config),
    random: host.random,
    preVote: config.raftPreVote,
    trailingLogs: config.raftTrailingLogs,
    appendEntriesMax: APPEND_ENTRIES_MAX,
    logCache: opened.logDisk.read && LOG_CACHE,
    codec: CONFIGURATION_CODEC,
    saved,
    now: host.now(),
  })
  memory.watchRaftLog(() => raft.logSize().inMemory)
  disposables.defer(releaseUnusedMemory({ host, rows, logBytes: () => raft.logSize().inMemory.bytes }))
  const { logDisk, snapshots, retained, chunks } = opened
  const peers = gossipedPeers(config.datacenter)
  const isExact = () => peers.loadExactSnapshots(raft.status(host.now()).configuration.servers)
  const identity = await openIdentity(agent, () => raft.status(host.now()))
  identity.isStranger = strangerCheck(host, raft, peers.addressOf)
  const setAside = new SetAside({ host, disk, config, id: self.id, raft, store, chunks, identity, idsAt: peers.idsAt })
  const beforeInstall = disposables.adopt(setAside, stop).beforeInstall.bind(setAside)
  raft.guardOverwrites((conflict) => setAside.mayOverwrite(conflict))
  const installs = { host, store, snapshots, retained, chunks, restored, isExact, beforeInstall }
  const source = makeSource(installs)
  const transport = makeTransport({
    host: dialer,
    source,
    sink: (restore, size, drained) => makeSink(installs, restore, size, drained),
    addressOf: peers.addressOf,
    identity,
    log: log.named('raft'),
  })
  const writeMemory: WriteMemory = new AppliedWrites(config.datacenter, saved.snapshot?.index ?? 0, host.now())
  const replica = makeReplica({
    writeMemory,
    host,
    raft,
    disk: logDisk,
    store,
    chunks,
    transport,
    restored: saved.snapshot,
    appliedBefore: opened.appliedBefore,
    snapshotTakenAt: opened.snapshotTakenAt,
    unreadable: findUnreadableEntry(saved.entries),
    marks,
    log: log.named('raft'),
  })
  disposables.adopt(replica, stop)
  // Before the replica starts, since the entries that it replays start delays too.
  const lockDelays = trackLockDelays(
    store,
    () => host.now(),
    () => replica.role().leading,
  )
  lockDelays.onLoaded(host.now() - Math.max(0, host.date() - (opened.snapshotTakenAt ?? host.date())))
  source.start(replica)
  const servers = replica.status().configuration.servers.length
  const lastSeen = { host, disk, dataDir: config.dataDir, ageMaxMs: config.serverRejoinAgeMax, servers, log }
  if (!config.dev) await checkRejoinAge(lastSeen)
  const { dataDir } = config
  const seedDeps = { host, store, snapshots, retained, chunks, disk, replica, identity, address, dataDir, log }
  const seed = await openSeed(seedDeps, opened.seed)
  const isNew = replica.status().lastIndex === 0 && seed.id === ''
  const initialServers = cluster ?? (foundsAtOnce(agent) ? [self] : undefined)
  if (!config.dev) disposables.defer(startRecordingLastSeen(lastSeen))
  const snapshotSettings: SnapshotSettings = snapshotSettingsOf(config)
  reloads.onReload((reloaded) => void Object.assign(snapshotSettings, snapshotSettingsOf(reloaded)))
  disposables.defer(
    startSnapshotter({
      host,
      store,
      snapshots,
      retained,
      chunks,
      isExact,
      logDisk,
      logMemory: { size: raft.logSize, bytesMax: memory.logBytesMax, oldBytesMax: memory.oldLogBytesMax },
      config: snapshotSettings,
      marks,
      replica,
      log: log.named('snapshot'),
    }),
  )
  const { propose, ...stages } = makeProposer({ host, config, store, replica, memory, writeMemory })
  return {
    start: () => replica.start(isNew && initialServers !== undefined ? { servers: initialServers } : null),
    id: self.id,
    copies: disposables.adopt(new StateCopies({ host, disk, config, raft, store, chunks }), stop),
    store,
    snapshots,
    retained,
    chunks,
    replica: { ...replica, propose },
    identity,
    ...stages,
    marks,
    lockDelays,
    logRoom: watchGrowth(host, memory, rows, replica, raft.logSize()),
    seed,
    accept: seed.guard(transport.accept),
    isExact,
    restored,
    updatePeer: peers.update,
  }
}

/** What gossip says about the servers, by Raft ID. */
function gossipedPeers(datacenter: string) {
  const peers = new Map<ServerId, { address: string; isExact: boolean }>()
  return {
    addressOf: (id: ServerId) => peers.get(id)?.address,
    idsAt: (address: string) => [...peers.keys()].filter((id) => peers.get(id)!.address === address),
    loadExactSnapshots: (servers: readonly Server[]) => servers.every(({ id }) => peers.get(id)?.isExact ?? true),
    update(member: SerfMember) {
      const server = serverOf(member, datacenter)
      const isExact = hasFeatureLevel(member, EXACT_GATEWAYS_LEVEL)
      if (server !== undefined) peers.set(server.id, { address: server.address, isExact })
    },
  }
}

/** Tells the memory watch how the state grows, and lets large writes wait for the log. */
function watchGrowth(host: Host, memory: MemoryWatch, rows: Rows, replica: Replica, log: LogBytes): LogRoom {
  const watchState = () =>
    memory.watchState(() => ({ packedBytes: rows.packedBytes(), commandBytes: replica.commandBytes() }))
  watchState()
  replica.onReplaced(watchState)
  const isOverfull = () => memory.isLogOverfull(log.bytes) && replica.sinceSnapshot().entries > 0
  return new LogRoom({ host, isOverfull, report: limitReporter(host) })
}

/**
 * Removes the state database of older versions. It holds no unique data: every entry went to the log first, and the log
 * reaches back to the newest snapshot.
 */
async function removeOldRows(disk: Disk): Promise<void> {
  const files = await disk.listFiles('raft')
  await Promise.all(files.filter((name) => OLD_ROWS.test(name)).map((name) => disk.removeFile(`raft/${name}`)))
}

function snapshotSettingsOf(config: ReloadableConfig): SnapshotSettings {
  const { raftSnapshotInterval, raftSnapshotThreshold, raftTrailingLogs } = config
  return { raftSnapshotInterval, raftSnapshotThreshold, raftTrailingLogs }
}

function timingOf({ dev, raftMultiplier }: RuntimeConfig): RaftTiming {
  if (dev) return DEV_TIMING
  return {
    heartbeatTimeoutMs: TIMING.heartbeatTimeoutMs * raftMultiplier,
    electionTimeoutMs: TIMING.electionTimeoutMs * raftMultiplier,
    leaderLeaseTimeoutMs: TIMING.leaderLeaseTimeoutMs * raftMultiplier,
    commitTimeoutMs: TIMING.commitTimeoutMs,
  }
}
