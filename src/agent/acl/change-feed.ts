/**
 * The server side of `ACL.WatchChanges`, a blocking RPC that Consul lacks: it reports which tokens, policies and roles
 * were updated or deleted, so that agents drop them from their caches (dispatch/servers/acl-watcher.ts) before the TTL
 * runs out.
 *
 * The feed lives in memory and its index is local to this process. It needs no token, because it carries only digests
 * of IDs: a caller recognizes the rows it already knows and learns nothing about the others.
 */

import { pushAll } from '../../base/data/lists.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Change } from '../../core/store/engine/rows.ts'
import { recordedIdentity } from '../../core/store/identity.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { AclPolicy, AclRole, AclToken } from '../../model/acl/acl.ts'
import type { AclChanges } from '../../model/acl/methods.ts'
import { FIRST_TOKEN_COPY, type SystemMetadata } from '../../model/cluster/system-metadata.ts'
import { ConsulError } from '../../model/errors.ts'
import type { CancelSignal } from '../../model/rpc.ts'
import { changeDigest, WATCH_WAIT_MS } from './change-protocol.ts'

/** Changes retained. A watcher that falls further behind must expire its whole cache. */
const HISTORY_MAX = 1_024
/**
 * The pause between two batches of changes grows by this much for each watcher woken, so a server answers at most 500
 * watches a second however often ACLs change.
 */
const PAUSE_MS_PER_WATCHER: Millis = 2
const PAUSE_MS_MAX: Millis = 5_000
/** Watchers woken in one event loop tick. */
const WAKE_SLICE = 64

export interface ChangeFeed {
  /** Resolves with the changes after that index, or with none after `WATCH_WAIT_MS`. Index 0 resolves at once. */
  watch(after: number, signal?: CancelSignal): Promise<AclChanges>
  /** Adds changes that are not in this server's state: those of the primary datacenter. */
  relay(changes: AclChanges): void
  stop(): void
}

export function makeChangeFeed(host: Pick<Host, 'now' | 'wake' | 'scheduler'>, store: Store): ChangeFeed {
  /** Published digests, oldest first; the last one has the index `index`. */
  let history: string[] = []
  let index = 1
  /** IDs are hashed when they are published, not while the commit is applied. */
  let pending = { ids: [] as string[], digests: [] as string[], reset: false }
  let cancelPublish: Cancel | undefined
  let pausedUntil: Instant = 0
  const watchers = new Set<() => void>()

  function schedule(): void {
    if (pending.ids.length + pending.digests.length > HISTORY_MAX) pending = { ids: [], digests: [], reset: true }
    cancelPublish ??= host.wake(pausedUntil, publish)
  }

  function publish(): void {
    const { ids, digests, reset } = pending
    pending = { ids: [], digests: [], reset: false }
    cancelPublish = undefined
    const batch = reset ? [] : [...digests, ...ids.map(changeDigest)]
    history = reset ? [] : [...history, ...batch].slice(-HISTORY_MAX)
    index += reset ? 1 : batch.length
    pausedUntil = host.now() + Math.min(watchers.size * PAUSE_MS_PER_WATCHER, PAUSE_MS_MAX)
    host.scheduler.wakeAll([...watchers], (wake) => wake(), WAKE_SLICE)
  }

  function changesAfter(after: number): AclChanges {
    const count = index - after
    const Reset = count < 0 || count > history.length
    return { Index: index, Reset, Changed: Reset ? [] : history.slice(history.length - count) }
  }

  const unsubscribe = store.onChange(['acl-tokens', 'acl-policies', 'acl-roles', 'system-metadata'], ({ changes }) => {
    for (const change of changes) {
      const id = changedId(change)
      if (id !== undefined) pending.ids.push(id)
      else if (endsFirstCopy(change)) pending.reset = true
      else continue
      schedule()
    }
  })

  /** A snapshot restore produces no commit but fires every watch, so a watch on a nonexistent row detects it. */
  const watchRestore = (): Cancel =>
    store.watch({ keys: new Set(['acl-policies\0']), prefixes: new Set() }, (replaced) => {
      pending.reset ||= replaced
      schedule()
      unwatchRestore = watchRestore()
    })
  let unwatchRestore = watchRestore()

  return {
    async watch(after, signal) {
      if (after === index) {
        await new Promise<void>((resolve) => {
          const wake = () => {
            cancel()
            watchers.delete(wake)
            signal?.removeEventListener('abort', wake)
            resolve()
          }
          const cancel = host.wake(host.now() + WATCH_WAIT_MS, wake)
          watchers.add(wake)
          signal?.addEventListener('abort', wake)
          if (signal?.aborted) wake()
        })
      }
      if (signal?.aborted) throw new ConsulError('shutting-down')
      const DataID = after === 0 ? store.read(recordedIdentity).DataID : ''
      return { ...changesAfter(after), ...(DataID && { DataID }) }
    },

    relay({ Reset, Changed }) {
      pending.reset ||= Reset
      pushAll(pending.digests, Changed ?? [])
      schedule()
    },

    stop() {
      unsubscribe()
      unwatchRestore()
      cancelPublish?.()
      for (const wake of [...watchers]) wake()
    },
  }
}

/** A new row is in no cache, so only updates and deletions count. */
function changedId({ table, before }: Change): string | undefined {
  if (before === undefined) return undefined
  if (table === 'acl-tokens') return (before as AclToken).AccessorID
  return table === 'acl-policies' || table === 'acl-roles' ? (before as AclPolicy | AclRole).ID : undefined
}

/** Until then, agents have cached rows of the primary, which may have changed or gone before they were copied. */
function endsFirstCopy({ table, before, after }: Change): boolean {
  return table === 'system-metadata' && after === undefined && (before as SystemMetadata).Key === FIRST_TOKEN_COPY
}
