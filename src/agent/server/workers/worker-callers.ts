/** A worker's callers. It passes their usage on to the main thread's record: when its table is full, and when asked. */
import type { Callers, OpenWatches, Watch } from '../../../base/metrics/callers.ts'
import { type Account, type CallerUsage, UsageTable } from '../../../base/metrics/usage-table.ts'

/** The main thread takes about a millisecond to add this many. */
const ACCOUNTS_MAX = 512

export class WorkerCallers implements Callers {
  readonly watches = new Set<Watch>()
  onRequest: Callers['onRequest']
  readonly #send: (usage: CallerUsage[]) => void
  readonly #table = new UsageTable(ACCOUNTS_MAX, (evicted) => this.#pass(evicted))

  constructor(send: (usage: CallerUsage[]) => void) {
    this.#send = send
  }

  account(method: string, address: string, token: string | null): Account {
    return this.#table.account(method, address, token)
  }

  flush(): void {
    this.#pass(this.#table.take())
  }

  openWatches(): OpenWatches[] {
    const counts = new Map<string, OpenWatches>()
    for (const { method, address, token } of this.watches) {
      const key = JSON.stringify([method, address, token])
      counts.set(key, { method, address, token, watches: (counts.get(key)?.watches ?? 0) + 1 })
    }
    return [...counts.values()]
  }

  /** An activity charges the time of its own thread as `mainMs`. */
  #pass(accounts: Account[]): void {
    if (accounts.length > 0)
      this.#send(accounts.map((account) => ({ ...account, mainMs: 0, workerMs: account.mainMs })))
  }
}
