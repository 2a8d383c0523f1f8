/**
 * Removes what a peering brought once it has ended, while this server leads, and then the peering itself if it was an
 * operator here who ended it. Source: Consul's agent/consul/leader_peering.go, from `runPeeringDeletions` on.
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

/** Nodes that go at once, with all that is on them: few enough that nobody waits for it. */
const BATCH = 64
/** Between two commands: nobody is in a hurry. */
const PAUSE_MS: Millis = 100
const RETRY_MS: Millis = 5_000
const NOTHING: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }

export interface EndedPeeringsParts {
  host: Pick<Host, 'now' | 'wake'>
  store: Store
  replica: Pick<Replica, 'propose'>
  log: Log
}

export function endedPeeringsDuty({ host, store, replica, log }: EndedPeeringsParts): Duty & { end(): void } {
  let leading = false
  let next: Cancel | undefined

  function later(waitMs: Millis): void {
    next?.()
    next = leading ? host.wake(host.now() + waitMs, () => void work()) : undefined
  }

  async function work(): Promise<void> {
    next = undefined
    const command = nextCommand(store)
    if (command === undefined) return
    try {
      await replica.propose(command)
      later(PAUSE_MS)
    } catch (error) {
      log.error('failed to remove what an ended peering left', { error: messageOf(error) })
      later(RETRY_MS)
    }
  }

  const unlisten = store.onCommit(({ changes }) => {
    if (leading && next === undefined && changes.some(({ table }) => table === 'peerings')) later(PAUSE_MS)
  })

  return {
    start() {
      leading = true
      later(0)
    },
    stop() {
      leading = false
      next?.()
      next = undefined
    },
    end: unlisten,
  }
}

/** What is to be removed next, of whichever peering. */
function nextCommand(store: Store): Command | undefined {
  return store.read((txn) => {
    for (const peering of txn.prefix('peerings', '')) {
      if (isActive(peering)) continue
      const { Name, Partition, State } = peering
      const Ops: TxnOp[] = []
      for (const node of catalogOf(txn, Name).prefix('nodes', '')) {
        Ops.push({ ...NOTHING, Node: { Verb: 'delete', Node: node } })
        if (Ops.length === BATCH) break
      }
      if (Ops.length > 0) return { type: 'Txn', body: { Ops } }
      const body = { Name, Partition }
      if (txn.get('peering-trust-bundles', fold(Name)) !== undefined) return { type: 'PeeringTrustBundleDelete', body }
      // One that the other cluster ended stays, so that operators learn of it.
      if (State !== TERMINATED) return { type: 'PeeringDelete', body }
    }
    return undefined
  })
}
