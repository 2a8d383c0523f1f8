/**
 * Tracks restores of user-supplied snapshots (`restoreSnapshot` in core/raft/leader-requests.ts).
 *
 * Each snapshot is persisted before it replaces the state, because the core then drops its whole log, and a restart has
 * nothing else to load. If the restore is aborted, the snapshot is removed from disk. Its index is beyond the end of
 * the log, so a restart would otherwise load it in place of the state that the cluster continued with.
 */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Index } from '../../base/text/units.ts'
import type { SnapshotMeta } from '../../core/raft/messages.ts'
import type { Host } from '../../host/host.ts'
import { sleep } from '../../host/sleep.ts'

/** A user-supplied snapshot that has been decoded and verified. */
export interface UserSnapshot {
  /** Stores it durably with this metadata. */
  persist(meta: SnapshotMeta): Promise<void>
  /** Replaces the state with it, synchronously. */
  commit(index: Index): void
  /** Removes it permanently. May be called again after a failure. */
  discard(): Promise<void>
}

interface Restore {
  snapshot: UserSnapshot
  /** It is being persisted, so `store` is responsible for discarding it. */
  storing: boolean
  /** False once the core has aborted the restore. */
  wanted: boolean
}

/** Delay between attempts to discard a snapshot. */
const DISCARD_RETRY_MS = 1000

export interface RestoresDeps {
  host: Pick<Host, 'now' | 'wake'>
  /** Performs the core's pending effects. */
  flush(): void
  /** Replaces the state with the snapshot. */
  replace(meta: SnapshotMeta, commit: () => void): void
  log: Log
}

export class Restores {
  #deps: RestoresDeps
  /** Restores that await the core's decision or are being stored, by ticket. */
  #restores = new Map<number, Restore>()
  #stopped = false

  constructor(deps: RestoresDeps) {
    this.#deps = deps
  }

  add(ticket: number, snapshot: UserSnapshot): void {
    this.#restores.set(ticket, { snapshot, storing: false, wanted: true })
  }

  /** Call when the core aborts the restore. */
  refused(ticket: number): void {
    const restore = this.#restores.get(ticket)
    if (restore === undefined) return
    restore.wanted = false
    if (restore.storing) return
    this.#restores.delete(ticket)
    void this.discard(restore.snapshot)
  }

  /**
   * Persists the snapshot, then replaces the state unless the restore was aborted meanwhile.
   * @returns whether the state was replaced, and any disk error
   */
  async store(ticket: number, meta: SnapshotMeta): Promise<{ ok: boolean; diskError?: string }> {
    const { flush, replace, log } = this.#deps
    const restore = this.#restores.get(ticket)!
    const { snapshot } = restore
    restore.storing = true
    let diskError: string | undefined
    try {
      await snapshot.persist(meta)
    } catch (error) {
      diskError = messageOf(error)
      log.error('failed to store a snapshot to restore', { error: diskError })
    }
    // The core may have lost leadership during the write. Its refusal must reach `refused` before we read `wanted`.
    flush()
    const ok = diskError === undefined && !this.#stopped && restore.wanted
    if (ok) replace(meta, () => snapshot.commit(meta.index))
    else await this.discard(snapshot)
    this.#restores.delete(ticket)
    return diskError === undefined ? { ok } : { ok, diskError }
  }

  /**
   * Removes the snapshot from disk, retrying until that succeeds. The Raft core accepts no entries meanwhile, because
   * after a restart the snapshot would supersede them.
   */
  async discard(snapshot: UserSnapshot): Promise<void> {
    const { host, log } = this.#deps
    for (;;) {
      try {
        return await snapshot.discard()
      } catch (error) {
        log.error('failed to remove a snapshot that was not restored', { error: messageOf(error) })
        if (this.#stopped) return
      }
      await sleep(host, DISCARD_RETRY_MS)
    }
  }

  stop(): void {
    this.#stopped = true
    for (const ticket of [...this.#restores.keys()]) this.refused(ticket)
  }
}
