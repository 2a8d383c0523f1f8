/**
 * A server's share of the replicated state, built from its parts: what its disk holds, the Raft core over it, the peers,
 * and the snapshots that keep the log short.
 */
import { close, type Ends, stop } from '../../base/ends.ts'
import { loadRegexpEngine } from '../../base/go-regexp.ts'
import { joinHostPort } from '../../base/host-port.ts'
import { limitReporter } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import type { ServerId } from '../../base/units.ts'
import type { SerfMember } from '../../core/gossip/serf.ts'
import { serverOf } from '../../core/leader/autopilot.ts'
import type { ConfigurationCodec, RaftTiming, Server } from '../../core/raft/messages.ts'
import { makeRaft } from '../../core/raft/raft.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import type { Disk, Host } from '../../host/host.ts'
import { decodeConfiguration, decodePeers, encodeConfiguration } from '../../wire/raft/log.ts'
import type { Reloads } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { isAtLeast, watchMemory } from '../telemetry/memory.ts'
import { restoreMeter } from '../telemetry/raft-meters.ts'
import { unreadableAmong } from './apply.ts'
import { type OpenedState, openState } from './durable.ts'
import { limitGrowth } from './growth.ts'
import { makeSink, makeSource } from './install.ts'
import { keepSnapshots, type SnapshotSettings } from './keep-snapshots.ts'
import { keepLastSeen, refuseLongAway } from './last-seen.ts'
import { isRecovery, recover } from './recovery.ts'
import { makeReplica, type Replica } from './replica.ts'
import { makeTransport, type Transport } from './transport.ts'

/** Consul's timeouts before the multiplier, and those of dev mode. */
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
/** The database, its lock, and the mark that it was open. */
const OLD_ROWS = /^state(-\d+)?\.mdb(-lock|\.open)?$/

const CONFIGURATION_CODEC: ConfigurationCodec = {
  encode: encodeConfiguration,
  decode: (type, data) => (type === 'configuration' ? decodeConfiguration(data) : decodePeers(data)),
}

export interface RaftParts {
  /** With the port that peers reach. */
  config: RuntimeConfig
  nodeId: string
  /** Who begins a new cluster, each of them told the same. This server alone, when absent and it may bootstrap. */
  cluster?: Server[] | undefined
  host: Host
  disk: Disk
  reloads: Pick<Reloads, 'onReload'>
  log: Log
  ends: Ends
}

export interface RaftState extends Pick<OpenedState, 'store' | 'snapshots' | 'kept' | 'chunks'> {
  /** Of this server in Raft. */
  id: string
  replica: Replica
  /** Learns from gossip where a server is now. */
  meet(member: SerfMember): void
  /** Takes over a connection that a peer opened for Raft. */
  accept: Transport['accept']
}

export async function openRaft(parts: RaftParts): Promise<RaftState> {
  const { config, nodeId, cluster, host, disk, reloads, log, ends } = parts
  const { raftProtocol } = config
  const address = joinHostPort(config.advertiseAddr, config.ports.server)
  const self = { id: raftProtocol < 3 ? address : nodeId, address }
  // Applying a query template compiles a pattern, and applying a log entry must not fail on a file.
  if (!config.dev) loadRegexpEngine()
  const rows = memoryRows()
  const store = ends.adopt(makeStore(rows), close)
  const memory = ends.adopt(watchMemory({ host, config, onReload: reloads.onReload, rows, log }), stop)
  const restored = restoreMeter(host.metrics)
  const opened = await openState(store, disk, log, {
    meter: { now: host.now, restored },
    accepted: !config.dev && (await isRecovery(disk)),
    self: { id: self.id, bootstraps: mayBegin(config) },
  })
  ends.adopt(opened.logDisk, close)
  await removeOldRows(disk)
  const saved = config.dev ? opened.saved : await recover({ disk, host, opened, raftProtocol, log })
  const raft = makeRaft({
    ...self,
    timing: timingOf(config),
    random: host.random,
    preVote: true,
    trailingLogs: config.raftTrailingLogs,
    appendEntriesMax: APPEND_ENTRIES_MAX,
    codec: CONFIGURATION_CODEC,
    saved,
    now: host.now(),
  })
  const { logDisk, snapshots, kept, chunks } = opened
  const state = { host, store, snapshots, kept, chunks }
  const installs = { ...state, restored, replica: () => replica }
  /** Of the servers that gossip has met, by their ids in Raft. */
  const addresses = new Map<ServerId, string>()
  const transport = makeTransport({
    host,
    source: makeSource(installs),
    sink: (restore, size, drained) => makeSink(installs, restore, size, drained),
    addressOf: (id) => addresses.get(id),
    log: log.named('raft'),
  })
  const replica: Replica = ends.adopt(
    makeReplica({
      ...{ ...state, raft, disk: logDisk, transport, restored: saved.snapshot, log: log.named('raft') },
      unreadable: unreadableAmong(saved.entries),
    }),
    stop,
  )
  const lastSeen = {
    ...{ host, disk, dataDir: config.dataDir, ageMaxMs: config.serverRejoinAgeMax, log },
    servers: replica.status().configuration.servers.length,
  }
  if (!config.dev) await refuseLongAway(lastSeen)
  const untouched = saved.snapshot === null && saved.entries.length === 0
  const first = cluster ?? (mayBegin(config) ? [{ ...self, suffrage: 'voter' as const }] : undefined)
  replica.begin(untouched && first !== undefined ? { servers: first } : null)
  if (!config.dev) ends.defer(keepLastSeen(lastSeen))
  const snapshotSettings: SnapshotSettings = snapshotSettingsOf(config)
  reloads.onReload((fresh) => void Object.assign(snapshotSettings, snapshotSettingsOf(fresh)))
  const isMemoryFull = () => isAtLeast(memory.pressure(), 'full')
  ends.defer(
    keepSnapshots({ ...state, logDisk, isMemoryFull, config: snapshotSettings, replica, log: log.named('snapshot') }),
  )
  return {
    ...{ id: self.id, store, snapshots, kept, chunks, accept: transport.accept },
    replica: limitGrowth(replica, store, memory, limitReporter(host)),
    meet(member) {
      const server = serverOf(member, config.datacenter)
      if (server !== undefined) addresses.set(server.id, server.address)
    },
  }
}

/**
 * Older versions could keep the state's rows in a file beside snapshot and log. Nothing was ever in them alone: every entry
 * was in the log first, and the log reaches back to the newest snapshot.
 */
async function removeOldRows(disk: Disk): Promise<void> {
  const files = await disk.listFiles('raft')
  await Promise.all(files.filter((name) => OLD_ROWS.test(name)).map((name) => disk.removeFile(`raft/${name}`)))
}

function snapshotSettingsOf(config: RuntimeConfig): SnapshotSettings {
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

/** Whether this server may make a cluster of itself alone. */
function mayBegin({ dev, bootstrap, bootstrapExpect }: RuntimeConfig): boolean {
  return dev || bootstrap || bootstrapExpect === 1
}
