/** What an enrolled leader does by itself: repairs, the expiry of records, and the exchange with other datacenters. */
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { sleep } from '../../host/sleep.ts'
import type { Duty } from '../server/leader/leadership.ts'
import { Expiry } from './expiry.ts'
import type { Federation } from './federation.ts'
import { Repairs } from './repairs.ts'
import { recordIn } from './rows.ts'
import type { EnrolledServer } from './server.ts'

const ROUND_MS: Millis = 2_000
/** A leader starts its duties just before it serves requests. */
const STARTING_MS: Millis = 50

export function enrollmentDuty(server: EnrolledServer, federation: Pick<Federation, 'tick'>): Duty {
  const { host, raft, pools, enrollment, isLeading, log } = server
  let stopped = new AbortController()
  let current: Repairs | undefined
  pools.onMember('wan', (event) => {
    if (event === 'join' && current !== undefined) current.isDue = true
  })

  async function lead(signal: AbortSignal): Promise<void> {
    const [repairs, expiry] = [new Repairs(server), new Expiry(server)]
    current = repairs
    const unsubscribe = raft.store.onChange(['acl-policies', 'acl-tokens', 'system-metadata'], ({ changes }) => {
      for (const change of changes) {
        repairs.onChange(change)
        const record = recordIn(change)
        if (record !== undefined) expiry.onRecord(record)
      }
    })
    let [lastProblem, state] = ['', enrollment.own.current]
    const report = (error: unknown) => {
      if (messageOf(error) === lastProblem || signal.aborted) return
      lastProblem = messageOf(error)
      log.warn('failed to update the records or ACL tokens of enrollment, will retry', { error: lastProblem })
    }
    while (!signal.aborted && !isLeading()) await sleep(host, STARTING_MS, signal)
    // A server that has just adopted enrollment could not register before.
    enrollment.refreshSoon()
    for (; !signal.aborted; await sleep(host, ROUND_MS, signal)) {
      repairs.isDue ||= state !== enrollment.own.current
      state = enrollment.own.current
      federation.tick()
      await repairs.run().catch(report)
      await expiry.run().catch(report)
    }
    unsubscribe()
  }

  return {
    start() {
      stopped.abort()
      stopped = new AbortController()
      void lead(stopped.signal)
    },
    stop: () => stopped.abort(),
  }
}
