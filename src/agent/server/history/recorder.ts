/** Turns a server's commits into events, for its journal and for its cache of status changes. */
import type { Disposables } from '../../../base/disposables.ts'
import { concernsHistory, eventsOf } from '../../../core/store/catalog/history-events.ts'
import { STATUS_CHANGES_KEY, StatusChanges, type Timeliness } from '../../../core/store/catalog/status-changes.ts'
import type { Commit, Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Journal } from './journal.ts'

/** For this long after it has found a leader or loaded a snapshot, a follower may be applying a backlog. */
export const CATCH_UP_MS = 10_000

export interface RecorderDeps {
  host: Pick<Host, 'now' | 'date'>
  store: Store
  replica: Pick<Replica, 'isCaughtUp' | 'role' | 'onRole'>
  /** Absent if the history is off. */
  journal?: Pick<Journal, 'record' | 'skipTo'> | undefined
  redact(text: string): string
  disposables: Pick<Disposables, 'defer'>
}

export function recordCommits({ host, store, replica, journal, redact, disposables }: RecorderDeps): StatusChanges {
  const context = { date: () => host.date(), redact }
  const statusChanges = new StatusChanges(context.date, store.applied)
  let interruptedAt = host.now()
  replica.onRole(() => {
    interruptedAt = host.now()
  })

  /** Consul and earlier releases put no time into the entries that they propose. */
  function timelinessOf({ command }: Commit): Timeliness {
    if (command?.stamp !== undefined) return 'live'
    if (!replica.isCaughtUp()) return 'replayed'
    return replica.role().leading || host.now() - interruptedAt > CATCH_UP_MS ? 'live' : 'late'
  }

  disposables.defer(
    store.onCommit((commit) => {
      if (!concernsHistory(commit)) return
      const events = store.read((txn) => eventsOf(commit, txn, context))
      const timeliness = timelinessOf(commit)
      // An event with a wrong time would mislead more than a gap does.
      if (timeliness === 'replayed' && events.length > 0) journal?.skipTo(commit.index, 'not-recorded')
      else journal?.record(commit.index, events)
      if (statusChanges.record(commit, events, timeliness)) store.notify(STATUS_CHANGES_KEY)
    }),
  )
  disposables.defer(
    store.onReplace(() => {
      interruptedAt = host.now()
      statusChanges.reset(store.applied)
      journal?.skipTo(store.applied, 'snapshot')
    }),
  )
  return statusChanges
}
