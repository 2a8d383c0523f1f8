/**
 * Cleans up after ended peerings while this server leads: deletes the imported data and then, if it was deleted
 * locally, the peering itself. Source: Consul's agent/consul/leader_peering.go, from `runPeeringDeletions` on.
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import { fold } from '../../core/store/engine/tables.ts'
import { catalogOf } from '../../core/store/peering/imported.ts'
import { isActive } from '../../core/store/peering/peering.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { Command } from '../../model/command.ts'
import { TERMINATED } from '../../model/peering.ts'
import type { TxnOp } from '../../model/txn.ts'
import type { Replica } from '../raft/replica.ts'
import type { Duty } from './leadership.ts'

/** Nodes deleted per command; few enough not to delay other writes. */
const BATCH = 64
/** Pause between commands, to limit the load. */
const PAUSE_MS: Millis = 100
const RETRY_MS: Millis = 5_000
const NO_OP: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }

export interface EndedPeeringsDeps {
  host: Pick<Host, 'now' | 'wake'>
  store: Store
  replica: Pick<Replica, 'propose'>
  log: Log
}

export function endedPeeringsDuty({ host, store, replica, log }: EndedPeeringsDeps): Duty & { end(): void } {
  let leading = false
  let next: Cancel | undefined

  function schedule(waitMs: Millis): void {
    next?.()
    next = leading ? host.wake(host.now() + waitMs, () => void work()) : undefined
  }

  async function work(): Promise<void> {
    next = undefined
    const command = nextCommand(store)
    if (command === undefined) return
    try {
      await replica.propose(command)
      schedule(PAUSE_MS)
    } catch (error) {
      log.error('failed to clean up after an ended peering, will retry', { error: messageOf(error) })
      schedule(RETRY_MS)
    }
  }

  const unsubscribe = store.onCommit(({ changes }) => {
    if (leading && next === undefined && changes.some(({ table }) => table === 'peerings')) schedule(PAUSE_MS)
  })

  return {
    start() {
      leading = true
      schedule(0)
    },
    stop() {
      leading = false
      next?.()
      next = undefined
    },
    end: unsubscribe,
  }
}

/** Returns the next cleanup command of any peering. */
function nextCommand(store: Store): Command | undefined {
  return store.read((txn) => {
    for (const peering of txn.prefix('peerings', '')) {
      if (isActive(peering)) continue
      const { Name, Partition, State } = peering
      const Ops: TxnOp[] = []
      for (const node of catalogOf(txn, Name).prefix('nodes', '')) {
        Ops.push({ ...NO_OP, Node: { Verb: 'delete', Node: node } })
        if (Ops.length === BATCH) break
      }
      if (Ops.length > 0) return { type: 'Txn', body: { Ops } }
      const body = { Name, Partition }
      if (txn.get('peering-trust-bundles', fold(Name)) !== undefined) return { type: 'PeeringTrustBundleDelete', body }
      // A peering terminated by the peer is kept, so that operators can see it.
      if (State !== TERMINATED) return { type: 'PeeringDelete', body }
    }
    return undefined
  })
}
