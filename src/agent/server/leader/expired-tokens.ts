/** Deletes expired ACL tokens while this server leads. Source: Consul's agent/consul/acl_token_exp.go. */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { Deadlines } from '../../../base/time/deadlines.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { wakeAtDate } from '../../../host/wall-steps.ts'
import type { AclToken } from '../../../model/acl/acl.ts'
import { msOf } from '../../../model/time.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'

/** Tokens that expire within this interval are deleted together. */
const ROUND_MS: Millis = 1_000
const BATCH = 4_096

export interface ExpiredTokensDeps {
  host: Pick<Host, 'now' | 'wake' | 'date' | 'wallSteps'>
  store: Store
  replica: Pick<Replica, 'propose'>
  /** Whether this datacenter is responsible for deleting the token. */
  mayDelete(token: AclToken): boolean
  log: Log
}

export function expiredTokensDuty({ host, store, replica, mayDelete, log }: ExpiredTokensDeps): Duty & { end(): void } {
  /** Expiry times on the wall clock, by accessor ID. */
  const deadlines = new Deadlines<string>()
  let leading = false
  let next: Cancel | undefined
  let deleting = false

  function track(token: AclToken): void {
    const { ExpirationTime: expires } = token
    if (expires === null || !mayDelete(token)) return
    deadlines.set(token.AccessorID, Math.max(msOf(expires), host.date()))
  }

  const unsubscribe = store.onChange(['acl-tokens'], ({ changes }) => {
    if (!leading) return
    for (const { table, before, after } of changes) {
      if (table !== 'acl-tokens') continue
      if (after !== undefined) track(after as AclToken)
      else if (before !== undefined) deadlines.delete((before as AclToken).AccessorID)
    }
    arm()
  })

  function arm(): void {
    next?.()
    const at = deadlines.next()
    if (!leading || deleting || at === null) return
    next = wakeAtDate(host, at + ROUND_MS, () => void remove())
  }

  async function remove(): Promise<void> {
    const TokenIDs: string[] = []
    const now: number = host.date()
    for (let id = deadlines.takeDue(now); id !== undefined; id = deadlines.takeDue(now)) {
      TokenIDs.push(id)
      if (TokenIDs.length === BATCH) break
    }
    deleting = true
    try {
      if (TokenIDs.length > 0) {
        log.info('deleting expired ACL tokens', { amount: TokenIDs.length })
        await replica.propose({ type: 'ACLTokenDelete', body: { TokenIDs } })
      }
    } catch (error) {
      log.error('error reaping expired ACL tokens', { error: messageOf(error) })
      for (const id of TokenIDs) deadlines.set(id, now)
    }
    deleting = false
    arm()
  }

  return {
    start() {
      leading = true
      deadlines.clear()
      for (const token of store.read((txn) => [...txn.prefix('acl-tokens', '')])) track(token)
      arm()
    },
    stop() {
      leading = false
      next?.()
    },
    end: unsubscribe,
  }
}
