/** Feeds a server's commits to its record of check status changes, and judges whether it applies them on time. */
import type { Disposables } from '../../../base/disposables.ts'
import { storedNodeName } from '../../../core/methods/catalog/acl.ts'
import { STATUS_CHANGES_KEY, StatusChanges, type Timeliness } from '../../../core/store/catalog/status-changes.ts'
import { catalogOf } from '../../../core/store/peering/imported.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { Replica } from '../../raft/replica.ts'

/** For this long after it has found a leader or loaded a snapshot, a follower may be applying a backlog. */
export const CATCH_UP_MS = 10_000

export interface StatusChangesSource {
  host: Pick<Host, 'now' | 'date'>
  store: Store
  replica: Pick<Replica, 'isCaughtUp' | 'role' | 'onRole'>
  disposables: Pick<Disposables, 'defer'>
}

export function recordStatusChanges({ host, store, replica, disposables }: StatusChangesSource): StatusChanges {
  let interruptedAt = host.now()
  replica.onRole(() => {
    interruptedAt = host.now()
  })

  function timeliness(): Timeliness {
    if (!replica.isCaughtUp()) return 'replayed'
    return replica.role().leading || host.now() - interruptedAt > CATCH_UP_MS ? 'live' : 'late'
  }

  const record = new StatusChanges(
    {
      date: () => host.date(),
      timeliness,
      nodeName: ({ Node, PeerName }) => store.read((txn) => storedNodeName(catalogOf(txn, PeerName), Node)),
    },
    store.applied,
  )
  disposables.defer(
    store.onCommit((commit) => {
      if (record.record(commit)) store.notify(STATUS_CHANGES_KEY)
    }),
  )
  disposables.defer(
    store.onReplace(() => {
      interruptedAt = host.now()
      record.reset(store.applied)
    }),
  )
  return record
}
