/**
 * Makes a data directory of ours from that of a stopped agent of Consul, so that the node goes on as the same node with the
 * same data. The old directory is only read.
 */
import { resolve, sep } from 'node:path'
import type { Log } from '../../base/log.ts'
import type { Index } from '../../base/units.ts'
import type { Entry } from '../../core/raft/messages.ts'
import {
  type ConsulData,
  type ConsulLog,
  type ConsulSnapshot,
  openConsulData,
} from '../../host/consul-data/consul-data.ts'
import { DiskError } from '../../host/disk/error.ts'
import { makeData, type NewData } from '../../host/disk/new-data.ts'
import { encodeMeta } from '../../wire/archive/snapshot-meta.ts'
import { type Registrations, readRegistrations } from './registrations.ts'

/** Read by both in the same form. */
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
/** Of what lies in the directory itself. The last is about looking for newer versions of Consul. */
const KNOWN = new Set([
  ...FILES.map((name) => name.split('/')[0]!),
  'services',
  'checks',
  'checkpoint-signature',
  'lost+found',
])

export interface Progress {
  part: 'state' | 'log'
  /** Bytes of the state, entries of the log. */
  done: number
  all: number
}

export interface TakeoverParts {
  from: string
  to: string
  log: Log
  progress(now: Progress): void
  signal: AbortSignal
}

export interface Takeover {
  /** Of a server. */
  state: { last: Index; snapshot: Index; entries: number } | undefined
  registrations: Pick<Registrations, 'counts' | 'unreadable'>
  /** The files that were taken as they are. */
  files: string[]
  /** Files and folders that no agent of ours has. */
  left: string[]
}

/** @throws DiskError that names what is in the way; the new directory is then as it was */
export async function takeOver({ from, to, log, progress, signal }: TakeoverParts): Promise<Takeover> {
  if (`${resolve(to)}${sep}`.startsWith(`${resolve(from)}${sep}`)) {
    throw new DiskError('foreign', `"${to}" lies in "${from}", which stays as it is: take another place`)
  }
  const old = await openConsulData(from)
  const source = await old.openLog()
  try {
    const fresh = await makeData(to, old.owner, log)
    try {
      const state = await takeState({ old, source, fresh, progress, signal })
      const files: string[] = []
      for (const name of FILES) {
        const bytes = await old.read(name)
        if (bytes === undefined) continue
        await fresh.files.write(name, bytes)
        files.push(name)
      }
      const { files: registered, counts, unreadable } = await readRegistrations(old)
      for (const [name, bytes] of registered) await fresh.files.write(name, bytes)
      await old.seeUnchanged()
      signal.throwIfAborted()
      await fresh.finish()
      const left = old.names.filter((name) => !KNOWN.has(name)).sort()
      return { state, files, registrations: { counts, unreadable }, left }
    } catch (error) {
      await fresh.discard()
      throw error
    }
  } finally {
    source?.close()
  }
}

interface StateParts extends Pick<TakeoverParts, 'progress' | 'signal'> {
  old: ConsulData
  source: ConsulLog | undefined
  fresh: NewData
}

async function takeState({ old, source, fresh, progress, signal }: StateParts): Promise<Takeover['state']> {
  const [snapshot] = await old.snapshots()
  if (source === undefined) {
    if (snapshot === undefined) return undefined
    throw new DiskError('corrupt', `"${snapshot.path}" is there, but the Raft log that belongs to it is not`)
  }
  const covered = snapshot?.meta.index ?? 0
  // After a snapshot from another server, what the log still has may end before it.
  const { hardState, first, last } = source.last < covered ? { ...source, first: covered + 1, last: covered } : source
  if (first > covered + 1) {
    const begins = `the Raft log begins with entry ${first}`
    const why = snapshot === undefined ? 'there is no snapshot' : `the newest snapshot ends with entry ${covered}`
    throw new DiskError('corrupt', `${begins}, and ${why}: what was between them is missing`)
  }
  if (snapshot !== undefined) await takeSnapshot(snapshot, fresh, progress, signal)
  const all = last - first + 1

  function* entries(): Generator<Entry> {
    let done = 0
    if (all === 0) return
    for (const entry of source!.entries()) {
      signal.throwIfAborted()
      yield entry
      progress({ part: 'log', done: ++done, all })
    }
  }

  await fresh.writeLog({ hardState, first, entries: entries() })
  return { last, snapshot: covered, entries: all }
}

async function takeSnapshot(
  { name, meta, size, state }: ConsulSnapshot,
  fresh: NewData,
  progress: TakeoverParts['progress'],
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
  const snapshots = await fresh.openSnapshots()
  await snapshots.save(name, encodeMeta(meta, name, size), chunks())
}
