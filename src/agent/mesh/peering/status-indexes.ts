/**
 * Lets blocking queries see changes of a peering's state, which is in the leader's memory. A change takes the index of
 * a Raft barrier that follows it. Barriers change no row, so they cannot race with a write to the peering, Consul's
 * servers accept them, and the index is below that of any later write and of any later leader's first entry.
 */
import type { Index, Millis } from '../../../base/text/units.ts'
import { STREAM_INDEX_KEY } from '../../../core/store/peering/peering.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { Replica } from '../../raft/replica.ts'

/** Between two barriers, however often the streams of all peerings change. */
const PAUSE_MS: Millis = 500

export interface StatusIndexesDeps {
  host: Pick<Host, 'now' | 'wake'>
  store: Pick<Store, 'applied' | 'notify'>
  replica: Pick<Replica, 'barrier'>
}

export interface StatusIndexes {
  of(id: string): Index
  raise(id: string): void
  /** For a new leader, whose own barrier has just been applied. */
  raiseNow(id: string): void
  /** Forgets the peerings that are gone. */
  retain(ids: { has(id: string): boolean }): void
  reset(): void
}

export function makeStatusIndexes({ host, store, replica }: StatusIndexesDeps): StatusIndexes {
  const indexes = new Map<string, Index>()
  const changed = new Set<string>()
  /** Set from the moment that a barrier is scheduled until it is applied. */
  let cancel: Cancel | undefined
  let nextAt = 0

  function schedule(): void {
    if (cancel !== undefined || changed.size === 0) return
    const own = host.wake(Math.max(host.now(), nextAt), async () => {
      const ids = [...changed]
      changed.clear()
      const isApplied = await replica.barrier().then(
        () => true,
        () => false,
      )
      if (cancel !== own) return
      cancel = undefined
      nextAt = host.now() + PAUSE_MS
      if (isApplied) publish(ids)
      else for (const id of ids) changed.add(id)
      schedule()
    })
    cancel = own
  }

  function publish(ids: readonly string[]): void {
    for (const id of ids) indexes.set(id, store.applied)
    store.notify(STREAM_INDEX_KEY)
  }

  return {
    of: (id) => indexes.get(id) ?? 0,
    raise(id) {
      changed.add(id)
      schedule()
    },
    raiseNow: (id) => publish([id]),
    retain(ids) {
      for (const id of indexes.keys()) if (!ids.has(id)) indexes.delete(id)
    },
    reset() {
      cancel?.()
      cancel = undefined
      indexes.clear()
      changed.clear()
    },
  }
}
