/**
 * The leader's part in the KV history. It proposes compaction steps for the versions that writes have not dropped, and
 * repeats the retention rules for servers that lost them: those that ran a release without history, or got their state
 * from one.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { type KVHistoryCommand, NO_HISTORY_COMMAND } from '../../../model/kv/history.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'

const CHECK_MS: Millis = 1_000

export interface KvHistoryDutyDeps {
  config?: { dev: boolean }
  host: Pick<Host, 'now' | 'date' | 'wake'>
  store: Pick<Store, 'applied' | 'history'>
  replica: Pick<Replica, 'propose'>
  /** Whether another server supports the history. */
  hasHistoryPeer(): boolean
  log: Log
}

export interface KvHistoryDuty extends Duty {
  /** Call when a server has joined or changed, since it may have been upgraded. */
  serverChanged(): void
}

export function kvHistoryDuty({ config, host, store, replica, hasHistoryPeer, log }: KvHistoryDutyDeps): KvHistoryDuty {
  /** Identifies the current leadership; undefined while following. */
  let leadership: object | undefined
  let cancel: Cancel | undefined
  let repeatsRules = false

  function schedule(waitMs: Millis): void {
    cancel?.()
    const own = leadership
    cancel = own && host.wake(host.now() + waitMs, () => void work(own))
  }

  function nextCommand(): Partial<KVHistoryCommand> | undefined {
    const { history } = store
    const { retention } = history
    const isRepeated = repeatsRules && retention !== undefined && hasHistoryPeer()
    repeatsRules = false
    if (isRepeated) {
      const Rules = retention.rules.map(({ limits }) => limits)
      return { Op: 'rules', Rules, RulesIndex: retention.rulesIndex, LoadedIndex: store.applied }
    }
    // Until the next stamp, no time since a snapshot restore can be read. Dev mode's indexes must stay those of Consul.
    const endsGap = !config?.dev && retention?.gaps.at(-1)?.untilTime === 0
    return endsGap || history.isCompactionDue(host.date()) ? { Op: 'compact' } : undefined
  }

  async function work(own: object): Promise<void> {
    const fields = nextCommand()
    if (fields === undefined) return schedule(CHECK_MS)
    const stamp = { time: Math.floor(host.date()), accessor: '' }
    try {
      await replica.propose({ type: 'KVHistory', body: { ...NO_HISTORY_COMMAND, ...fields }, stamp })
      // Another step follows at once only for a backlog, not for what has expired during this one.
      if (leadership === own) schedule(store.history.isCompactionDue(stamp.time) ? 0 : CHECK_MS)
    } catch (error) {
      if (leadership !== own) return
      log.warn('failed to maintain the KV history, will retry', { error: messageOf(error) })
      repeatsRules ||= fields.Op === 'rules'
      schedule(CHECK_MS)
    }
  }

  return {
    start() {
      leadership = {}
      repeatsRules = true
      schedule(0)
    },
    stop() {
      leadership = undefined
      schedule(0)
    },
    serverChanged() {
      repeatsRules = true
    },
  }
}
