/** Ends drains while this server leads: those whose end has come, and those whose target is gone for good. */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis, WallMs } from '../../../base/text/units.ts'
import { isRegistered, stopCommand } from '../../../core/methods/catalog/drain.ts'
import { isInEffect, storedDrains } from '../../../core/store/catalog/drain-records.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import type { Store } from '../../../core/store/store.ts'
import { systemMetadataIndex } from '../../../core/store/system-metadata.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { wakeAtDate } from '../../../host/wall-steps.ts'
import { MISSING_TARGET_MS, type StoredDrain } from '../../../model/catalog/drain.ts'
import { originOf } from '../../../model/catalog/origin.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'

/** Changes within this time cause one review, and a failed proposal is repeated after it. */
const REVIEW_DELAY_MS: Millis = 250
const BATCH = 256

export interface DrainsDeps {
  datacenter: string
  host: Pick<Host, 'now' | 'wake' | 'date' | 'wallSteps'>
  store: Pick<Store, 'read' | 'onCommit'>
  propose: Replica['propose']
  log: Log
}

export function drainsDuty({ datacenter, host, store, propose, log }: DrainsDeps): Duty {
  /** Since when this leader has seen each target missing, by the ID of its drain. */
  let missingSince = new Map<string, WallMs>()
  /** The index of the drains at the last review. */
  let reviewed = 0
  let timer: Cancel | undefined
  let isReviewNear = false
  let unsubscribe: Cancel | undefined

  function reviewSoon(): void {
    if (isReviewNear || unsubscribe === undefined) return
    isReviewNear = true
    timer?.()
    timer = host.wake(host.now() + REVIEW_DELAY_MS, () => store.read(review))
  }

  function endOf(txn: ReadTxn, drain: StoredDrain, missing: Map<string, WallMs>): WallMs {
    if (isInEffect(txn, drain)) return drain.EndsAt || Number.POSITIVE_INFINITY
    // Servers without drains have removed the check. The target has been in service since, and stays so.
    if (isRegistered(txn, drain)) return 0
    missing.set(drain.ID, missingSince.get(drain.ID) ?? host.date())
    return drain.EndsAt || missing.get(drain.ID)! + MISSING_TARGET_MS
  }

  function review(txn: ReadTxn): void {
    isReviewNear = false
    reviewed = systemMetadataIndex(txn)
    const missing = new Map<string, WallMs>()
    const due: StoredDrain[] = []
    let next = Number.POSITIVE_INFINITY
    for (const drain of storedDrains(txn)) {
      const end = endOf(txn, drain, missing)
      if (end > host.date()) next = Math.min(next, end)
      else if (due.length < BATCH) due.push(drain)
    }
    missingSince = missing
    timer = wakeAtDate(host, next, () => store.read(review))
    if (due.length === 0) return
    // Its commit causes the next review.
    propose({ ...stopCommand(txn, datacenter, due), origin: originOf('expired') }).then(
      () => {
        for (const { ID, Node, ServiceID } of due) log.info('drain ended', { id: ID, node: Node, service: ServiceID })
      },
      (error: unknown) => {
        log.warn('failed to end drains', { error: messageOf(error) })
        reviewSoon()
      },
    )
  }

  function stop(): void {
    unsubscribe?.()
    unsubscribe = undefined
    timer?.()
    isReviewNear = false
    missingSince.clear()
  }

  return {
    start() {
      stop()
      unsubscribe = store.onCommit(() => {
        if (store.read(systemMetadataIndex) !== reviewed) reviewSoon()
      })
      reviewSoon()
    },
    stop,
  }
}
