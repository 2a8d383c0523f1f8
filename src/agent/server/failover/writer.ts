/** Plans and proposes rows of the system metadata, one plan at a time, so that each sees the writes of the last. */
import { ignoreError } from '../../../base/ignore-error.ts'
import type { Slices } from '../../../base/slices.ts'
import type { RowWrite } from '../../../core/leader/failover-rows.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { Command, Result } from '../../../model/command.ts'
import { ConsulError, refused } from '../../../model/errors.ts'

/** The proposals of one tick share a write to the log. */
const BATCH = 128

export interface WriterDeps {
  datacenter: string
  host: Pick<Host, 'scheduler'>
  store: Pick<Store, 'snapshot'>
  propose(command: Command): Promise<{ result: Result }>
}

export class Writer {
  readonly #deps: WriterDeps
  readonly #signal: { aborted: boolean }
  #last: Promise<unknown> = Promise.resolve()

  constructor(deps: WriterDeps, signal: { aborted: boolean }) {
    this.#deps = deps
    this.#signal = signal
  }

  /** Resolves once the writes are applied. */
  write(plan: (txn: ReadTxn) => Slices<RowWrite[]>): Promise<void> {
    const done = this.#last.then(() => this.#run(plan))
    this.#last = done.catch(ignoreError('the caller gets it'))
    return done
  }

  async #run(plan: (txn: ReadTxn) => Slices<RowWrite[]>): Promise<void> {
    const { host, store } = this.#deps
    const { rows } = store.snapshot()
    let writes: RowWrite[]
    try {
      writes = await host.scheduler.run(plan(rows), this.#signal, 'streams')
    } finally {
      rows.release()
    }
    for (let at = 0; at < writes.length; at += BATCH) {
      if (this.#signal.aborted) throw new ConsulError('no-leader')
      const outcomes = await Promise.allSettled(writes.slice(at, at + BATCH).map((write) => this.#propose(write)))
      for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    }
  }

  async #propose([Key, Value]: RowWrite): Promise<void> {
    const Entry = { Key, Value: Value ?? '', CreateIndex: 0, ModifyIndex: 0 }
    const body = { Datacenter: this.#deps.datacenter, Op: Value === undefined ? 'delete' : 'upsert', Entry } as const
    const { result } = await this.#deps.propose({ type: 'SystemMetadata', body })
    if (result.kind === 'failed') throw refused(result.message)
  }
}
