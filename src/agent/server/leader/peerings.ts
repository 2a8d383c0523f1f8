/**
 * Cleans up after ended peerings while this server leads: deletes the imported data and then, if it was deleted
 * locally, the peering itself.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { nextCleanup } from '../../../core/store/peering/cleanup.ts'
import { isActive } from '../../../core/store/peering/peering.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { Command } from '../../../model/command.ts'
import type { Peering } from '../../../model/peering/peering.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'

const RETRY_MS: Millis = 5_000

export interface EndedPeeringsDeps {
  host: Pick<Host, 'now' | 'wake'>
  store: Store
  replica: Pick<Replica, 'propose' | 'barrier'>
  log: Log
}

export function endedPeeringsDuty({ host, store, replica, log }: EndedPeeringsDeps): Duty & { end(): void } {
  let leading = false
  let isWorking = false
  let cancelTimer: Cancel | undefined
  /**
   * Rows of ended peerings after which a barrier has passed. The importer stops when it sees such a row, but what it
   * proposed before may follow that row in the log.
   */
  const settled = new WeakSet<Peering>()

  function schedule(waitMs: Millis): void {
    cancelTimer?.()
    cancelTimer = leading ? host.wake(host.now() + waitMs, () => void work()) : undefined
  }

  async function work(): Promise<void> {
    if (isWorking) return
    isWorking = true
    try {
      for (let next = nextStep(); next !== undefined; next = nextStep()) {
        if ('command' in next) await propose(next.command)
        else {
          await replica.barrier()
          settled.add(next.unsettled)
        }
      }
    } catch (error) {
      if (leading) log.error('failed to clean up after an ended peering, will retry', { error: messageOf(error) })
      schedule(RETRY_MS)
    } finally {
      isWorking = false
    }
  }

  function nextStep(): { command: Command } | { unsettled: Peering } | undefined {
    if (!leading) return undefined
    return store.read((txn) => {
      for (const peering of txn.prefix('peerings', '')) {
        if (isActive(peering)) continue
        if (!settled.has(peering)) return { unsettled: peering }
        const command = nextCleanup(txn, peering)
        if (command !== undefined) return { command }
      }
      return undefined
    })
  }

  async function propose(command: Command): Promise<void> {
    const { result } = await replica.propose(command)
    if (result.kind === 'failed') throw new Error(result.message)
    if (result.kind === 'txn' && result.response.Errors) throw new Error(result.response.Errors[0]?.What)
  }

  const cancels = [
    store.onChange(['peerings'], () => {
      if (leading) schedule(0)
    }),
    store.onReplace(() => schedule(0)),
  ]

  return {
    start() {
      leading = true
      schedule(0)
    },
    stop() {
      leading = false
      schedule(0)
    },
    end() {
      for (const cancel of cancels) cancel()
    },
  }
}
