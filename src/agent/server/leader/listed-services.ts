/**
 * Sets `KEEP_LISTED_SERVICES` once a gateway lists a service beside "*", and clears it while a server would ignore it.
 * So all servers give the same mappings, whatever their versions.
 */

import type { Millis } from '../../../base/text/units.ts'
import { hasFeatureLevel, type TaggedMember } from '../../../core/gossip/feature-support.ts'
import { gatewayEntries, keepsListedServices, listsBesideWildcard } from '../../../core/store/mesh/gateway-services.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { KEEP_LISTED_SERVICES } from '../../../model/cluster/system-metadata.ts'
import type { ConfigEntry } from '../../../model/config-entries/config-entry.ts'
import { EXACT_GATEWAYS_LEVEL } from '../../../model/features.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'

const RETRY_MS: Millis = 1_000

export interface ListedServicesDeps {
  host: Pick<Host, 'now' | 'wake'>
  store: Pick<Store, 'read' | 'onChange'>
  propose: Replica['propose']
  /** The servers in the LAN pool. */
  members(): readonly TaggedMember[]
}

/** Call `recheck` when the servers have changed. */
export function listedServicesDuty({ host, store, propose, members }: ListedServicesDeps): Duty & { recheck(): void } {
  let unsubscribe: Cancel | undefined
  let cancelRetry: Cancel | undefined
  let isNeeded = false
  let isWriting = false

  function recheck(): void {
    if (unsubscribe === undefined || isWriting) return
    const isSet = store.read(keepsListedServices)
    const isSupported = members().every((each) => each.status === 'left' || hasFeatureLevel(each, EXACT_GATEWAYS_LEVEL))
    if (isSet ? isSupported : !(isSupported && isNeeded)) return
    const Entry = { Key: KEEP_LISTED_SERVICES, Value: 'true', CreateIndex: 0, ModifyIndex: 0 }
    const settled = () => {
      isWriting = false
      if (unsubscribe !== undefined) cancelRetry = host.wake(host.now() + RETRY_MS, recheck)
    }
    cancelRetry?.()
    isWriting = true
    propose({ type: 'SystemMetadata', body: { Op: isSet ? 'delete' : 'upsert', Entry } }).then(settled, settled)
  }

  return {
    recheck,
    start() {
      isNeeded = store.read((txn) => gatewayEntries(txn).some(listsBesideWildcard))
      unsubscribe ??= store.onChange(['config-entries'], ({ changes }) => {
        if (isNeeded) return
        isNeeded = changes.some(
          ({ table, after }) => table === 'config-entries' && after && listsBesideWildcard(after as ConfigEntry),
        )
        if (isNeeded) recheck()
      })
      recheck()
    },
    stop() {
      unsubscribe?.()
      unsubscribe = undefined
      cancelRetry?.()
    },
  }
}
