/**
 * Elects one snapshot agent with a lock that is compatible with Consul's. Unlike api/lock.ts it preserves the key's
 * value from one holder to the next: that is the record of the schedule, and the documented ACLs allow no other key.
 */
import { holdSession } from '../../api/held-session.ts'
import { ApiError, type Consul } from '../../api/index.ts'
import { LOCK_FLAGS } from '../../api/lock-format.ts'
import type { Host } from '../../host/host.ts'
import { sleep } from '../../host/sleep.ts'
import { type BackupRecord, parseBackupRecord } from '../../model/cluster/backup.ts'
import { forCleanup, timed } from './connection.ts'

const WAIT_MS = 60_000
/** Pause after a transient error, and while a free lock is in its lock delay. */
const RETRY_MS = 1_000

export interface ElectionDeps {
  consul: Consul
  host: Pick<Host, 'now' | 'wake'>
  key: string
  signal: AbortSignal
  /** Called whenever another agent is seen to hold the lock. */
  onStandby(): void
}

export interface Leadership {
  /** The record that the previous holder left. */
  record: BackupRecord | undefined
  /** Aborts when the lock is lost, or with the caller's signal. */
  signal: AbortSignal
  save(record: BackupRecord): Promise<void>
}

/** Waits for the lock, and holds it while `lead` runs. @throws the reason if the session or the lock is lost */
export async function whileElected(deps: ElectionDeps, lead: (leadership: Leadership) => Promise<void>): Promise<void> {
  const { consul, key } = deps
  const { create, renew, destroy } = consul.session
  const session = await holdSession(
    { create: (request) => create(request, timed(deps.signal)), renew, destroy: (id) => destroy(id, forCleanup()) },
    { Name: 'Consul Snapshot Agent' },
  )
  const ended = new AbortController()
  const signal = AbortSignal.any([deps.signal, session.lost, ended.signal])
  try {
    const record = await acquire(deps, session.id, signal)
    let value = record === undefined ? '' : JSON.stringify(record)
    const write = async () => {
      const isHeld = await consul.kv.put(key, value, { flags: LOCK_FLAGS, acquire: session.id, ...timed(signal) })
      if (!isHeld) ended.abort(new Error('the lock is no longer held'))
    }
    // Writes are serialized, so that the last one has the newest value.
    let writing = Promise.resolve()
    const enqueue = () => {
      writing = writing.then(write, write)
      return writing
    }
    // The restore of a snapshot brings back an older value.
    const onValue = (stored: string) => void (stored !== value && enqueue().catch(() => {}))
    monitor(deps, session.id, signal, onValue).catch((error: unknown) => ended.abort(error))
    await lead({
      record,
      signal,
      save(next) {
        value = JSON.stringify(next)
        return enqueue()
      },
    })
    if (!deps.signal.aborted) signal.throwIfAborted()
    ended.abort()
    // Destroying the session alone would hold up the next agent for the lock delay.
    await consul.kv.put(key, value, { flags: LOCK_FLAGS, release: session.id, ...forCleanup() })
  } finally {
    ended.abort()
    await session.release().catch(() => {})
  }
}

async function acquire(deps: ElectionDeps, session: string, signal: AbortSignal): Promise<BackupRecord | undefined> {
  const { consul, host, key } = deps
  for (let index = 0; ; ) {
    signal.throwIfAborted()
    const { value: pair, meta } = await consul.kv.get(key, { index, waitMs: WAIT_MS, ...timed(signal, WAIT_MS) })
    if (pair !== null && pair.Flags !== LOCK_FLAGS) throw new Error(`the key ${key} exists, and is not a lock`)
    index = pair?.Session ? meta.index : 0
    if (pair?.Session) {
      deps.onStandby()
      continue
    }
    const options = { flags: LOCK_FLAGS, acquire: session, ...timed(signal) }
    if (await consul.kv.put(key, pair?.Value ?? '', options)) return parseBackupRecord(pair?.Value)
    await sleep(host, RETRY_MS, signal)
  }
}

/** Rejects when the lock is lost. It outlasts elections of the servers: the session's TTL bounds how long it retries. */
async function monitor(deps: ElectionDeps, session: string, signal: AbortSignal, onValue: (value: string) => void) {
  const { consul, host, key } = deps
  for (let index = 0; !signal.aborted; ) {
    const options = { index, consistent: true, waitMs: WAIT_MS, ...timed(signal, WAIT_MS) }
    const reply = await consul.kv.get(key, options).catch((error: unknown) => {
      if (error instanceof ApiError && error.status === 403) throw error
    })
    index = reply?.meta.index ?? 0
    if (reply === undefined) await sleep(host, RETRY_MS, signal)
    else if (reply.value?.Session !== session) throw new Error('the lock is no longer held')
    else onValue(new TextDecoder().decode(reply.value.Value))
  }
}
