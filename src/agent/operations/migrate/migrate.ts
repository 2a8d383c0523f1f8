/**
 * Converts the data directory of a stopped Consul agent into a new one of ours, keeping the node's identity and data.
 * The old directory is only read.
 */
import { basename, dirname, resolve, sep } from 'node:path'
import type { Log } from '../../../base/logging/log.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Configuration, Entry } from '../../../core/raft/messages.ts'
import {
  type ConsulData,
  type ConsulLog,
  type ConsulSnapshot,
  openConsulData,
} from '../../../host/consul-data/consul-data.ts'
import { GUARD_FILE, isGuarded } from '../../../host/consul-data/stale-guard.ts'
import { DiskError } from '../../../host/disk/error.ts'
import { LOST_AND_FOUND, makeData, type NewData } from '../../../host/disk/new-data.ts'
import { encodeMeta } from '../../../wire/archive/snapshot-meta.ts'
import { decodeConfiguration } from '../../../wire/raft/log.ts'
import { type Registrations, readRegistrations } from './registrations.ts'

/** Files that have the same format in Consul and Proconsul, and are copied unchanged. */
const FILES = [
  'node-id',
  'acl-tokens.json',
  'acl-bootstrap-reset',
  'auto-config.json',
  'server_metadata.json',
  'serf/local.keyring',
  'serf/remote.keyring',
  'serf/local.snapshot',
  'serf/remote.snapshot',
  'raft/peers.info',
  'raft/peers.json',
]
/** Expected top-level names. `checkpoint-signature` belongs to Consul's update check. */
export const KNOWN_NAMES: ReadonlySet<string> = new Set([
  ...FILES.map((name) => name.split('/')[0]!),
  'services',
  'checks',
  'checkpoint-signature',
])

const isKnown = (name: string) => KNOWN_NAMES.has(name) || name === LOST_AND_FOUND

export interface Progress {
  part: 'state' | 'log'
  /** In bytes for the state, in entries for the log. */
  done: number
  all: number
}

export interface MigrateOptions {
  from: string
  to: string
  /** Allows `to` to be a subdirectory of `from`. */
  nested?: boolean | undefined
  /** Root has checked both directories, and keeps all other processes out of the new one (tools/migrate/as-root.ts). */
  isPrivate?: boolean
  log: Log
  progress(now: Progress): void
  signal: AbortSignal
}

export interface MigrationResult {
  /** Undefined for a client agent. */
  state: { last: Index; snapshot: Index; entries: number } | undefined
  /** The RPC addresses in the latest Raft configuration. */
  servers: string[]
  registrations: Pick<Registrations, 'counts' | 'unreadable'>
  /** The files that were copied unchanged. */
  files: string[]
  /** Unrecognized files and directories, which were not copied. */
  left: string[]
}

/** @throws DiskError if the new directory is inside the old one, and may not be */
export function checkTarget({ from, to, nested }: Pick<MigrateOptions, 'from' | 'to' | 'nested'>): void {
  const isAllowed = nested && resolve(dirname(to)) === resolve(from) && !isKnown(basename(to))
  if (!isAllowed && `${resolve(to)}${sep}`.startsWith(`${resolve(from)}${sep}`)) {
    throw new DiskError('foreign', `"${to}" is inside "${from}", which must stay unchanged: choose another directory`)
  }
}

/** @throws DiskError that names the problem, after undoing all changes to the new directory */
export async function migrateDataDir(options: MigrateOptions): Promise<MigrationResult> {
  const { from, to, isPrivate, log, progress, signal } = options
  if (!isPrivate) checkTarget(options)
  const old = await openConsulData(from, isPrivate)
  if (isGuarded(from)) {
    const advice = `To convert it anyway, delete "${from}/${GUARD_FILE}"`
    throw new DiskError('foreign', `"${from}" is stale, since Proconsul has taken this server over. ${advice}`)
  }
  const source = await old.openLog()
  try {
    const target = await makeData(to, log, isPrivate)
    try {
      let servers: string[] = []
      const onConfiguration = (found: Configuration) => {
        servers = found.servers.map(({ address }) => address)
      }
      const state = await migrateState({ old, source, fresh: target, progress, signal, onConfiguration })
      const files: string[] = []
      for (const name of FILES) {
        const bytes = await old.read(name)
        if (bytes === undefined) continue
        await target.files.write(name, bytes)
        files.push(name)
      }
      const { files: registered, counts, unreadable } = await readRegistrations(old)
      for (const [name, bytes] of registered) await target.files.write(name, bytes)
      await old.assertUnchanged()
      signal.throwIfAborted()
      await target.finish()
      const left = old.names.filter((name) => !isKnown(name)).sort()
      return { state, servers, files, registrations: { counts, unreadable }, left }
    } catch (error) {
      await target.discard()
      throw error
    }
  } finally {
    source?.close()
  }
}

interface StateDeps extends Pick<MigrateOptions, 'progress' | 'signal'> {
  old: ConsulData
  source: ConsulLog | undefined
  fresh: NewData
  /** Called for each Raft configuration, the latest last. */
  onConfiguration(configuration: Configuration): void
}

async function migrateState({
  old,
  source,
  fresh: target,
  progress,
  signal,
  onConfiguration,
}: StateDeps): Promise<MigrationResult['state']> {
  const [snapshot] = await old.snapshots()
  if (source === undefined) {
    if (snapshot === undefined) return undefined
    throw new DiskError('corrupt', `"${snapshot.path}" exists, but its Raft log is missing`)
  }
  const covered = snapshot?.meta.index ?? 0
  // If the server installed a snapshot from the leader, its log may end before that snapshot. The log then counts as
  // empty.
  const { hardState, first, last } = source.last < covered ? { ...source, first: covered + 1, last: covered } : source
  if (first > covered + 1) {
    const begins = `the Raft log begins with entry ${first}`
    const why = snapshot === undefined ? 'there is no snapshot' : `the newest snapshot ends with entry ${covered}`
    throw new DiskError('corrupt', `${begins}, and ${why}: the entries in between are missing`)
  }
  if (snapshot !== undefined) await migrateSnapshot(snapshot, target, progress, signal)
  if (snapshot !== undefined) onConfiguration(snapshot.meta.configuration)
  const all = last - first + 1

  function* entries(): Generator<Entry> {
    let done = 0
    if (all === 0) return
    for (const entry of source!.entries()) {
      signal.throwIfAborted()
      if (entry.type === 'configuration' && entry.index > covered) onConfiguration(decodeConfiguration(entry.data))
      yield entry
      progress({ part: 'log', done: ++done, all })
    }
  }

  await target.writeLog({ hardState, first, entries: entries() })
  return { last, snapshot: covered, entries: all }
}

async function migrateSnapshot(
  { name, meta, size, state }: ConsulSnapshot,
  target: NewData,
  progress: MigrateOptions['progress'],
  signal: AbortSignal,
): Promise<void> {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    let done = 0
    for await (const chunk of state()) {
      signal.throwIfAborted()
      yield chunk
      done += chunk.length
      progress({ part: 'state', done, all: size })
    }
  }
  const snapshots = await target.openSnapshots()
  await snapshots.save(name, encodeMeta(meta, name, size), chunks())
}
