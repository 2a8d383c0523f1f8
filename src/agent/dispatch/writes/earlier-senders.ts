/**
 * Fences off the writes that earlier processes of this agent have left on their way
 * (docs/internals/exactly-once.md#after-a-crash). The kernel goes on sending them for minutes after a crash, and a
 * paused server runs them when it resumes.
 */
import { messageOf } from '../../../base/message-of.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import { finalWriteId } from '../../../core/retry/sender.ts'
import type { Disk, Host } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import type { Caller } from '../../../model/rpc.ts'
import { idRefusalOf, type WriteId } from '../../../model/write-id.ts'
import type { FeatureGate } from '../feature-gate.ts'
import { failureOf } from '../servers/retry.ts'
import type { IdentifiedWrites } from './identified-writes.ts'

/** The IDs of the senders whose writes may still arrive, one per line, the oldest first. */
export const SENDERS_FILE = 'write-senders'
const SENDER_ID = /^[0-9a-f-]{36}$/gm
/** Bounds the file of an agent that keeps crashing while it reaches no leader. */
const SENDERS_MAX = 16
const RETRY: BackoffPolicy = { firstMs: 100, maxMs: 3_000, jitter: 0.5 }

export interface EarlierSendersDeps {
  host: Pick<Host, 'now' | 'wake' | 'random' | 'log'>
  disk: Pick<Disk, 'readFile' | 'writeFile' | 'removeFile'>
  writes: Pick<IdentifiedWrites, 'watchSender' | 'isSettled'>
  caller: Pick<Caller, 'call'>
  features: Pick<FeatureGate, 'lacking'>
  token(): string
}

export class EarlierSenders {
  readonly #deps: EarlierSendersDeps
  readonly #stopping = new AbortController()
  readonly #earlier: string[]
  #current: string | undefined

  static async open(deps: EarlierSendersDeps): Promise<EarlierSenders> {
    const bytes = await deps.disk.readFile(SENDERS_FILE).catch((error: unknown) => {
      deps.host.log.warn('failed to read which writes the previous process has sent', { error: messageOf(error) })
    })
    const text = bytes === undefined ? '' : Buffer.from(bytes).toString()
    return new EarlierSenders(deps, (text.match(SENDER_ID) ?? []).slice(-SENDERS_MAX))
  }

  private constructor(deps: EarlierSendersDeps, earlier: string[]) {
    this.#deps = deps
    this.#earlier = earlier
    deps.writes.watchSender((id) => {
      this.#current = id
      if (!this.#stopping.signal.aborted) void this.#save()
    })
  }

  /** Tries until it succeeds or the agent stops. @returns whether it has fenced off any sender */
  async fenceAll(): Promise<boolean> {
    if (this.#earlier.length === 0) return false
    while (this.#earlier.length > 0) {
      await this.#fence(this.#earlier.at(-1)!)
      if (this.#stopping.signal.aborted) return false
      this.#earlier.pop()
    }
    void this.#save()
    return true
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    if (this.#current === undefined || !this.#deps.writes.isSettled) return
    this.#current = undefined
    await this.#save()
  }

  async #fence(sender: string): Promise<void> {
    const { host, caller, features, token } = this.#deps
    const { signal } = this.#stopping
    let since: WriteId['Since'] = null
    for (let failures = 1; !signal.aborted && features.lacking('exactly-once') === undefined; failures++) {
      try {
        await caller.call('Txn.Apply', { Ops: [], Token: token() }, { writeId: finalWriteId(sender, since), signal })
        return
      } catch (error) {
        if (failureOf(error) === 'unknown-method') return
        // Unlike another write, a fence may be applied twice, so it can take any index that the leader names.
        const start = idRefusalOf(messageOf(error))?.start
        if (start !== undefined) since = { [start.datacenter]: start.index }
        host.log.debug('failed to fence off the writes of an earlier process', { error: messageOf(error) })
      }
      await sleep(host, backoffMs(RETRY, failures, host.random.float()), signal)
    }
  }

  /** Writes do not wait for this, since a full or hung disk must not stop them. */
  async #save(): Promise<void> {
    const { host, disk } = this.#deps
    const senders = this.#current === undefined ? this.#earlier : [...this.#earlier, this.#current]
    try {
      if (senders.length === 0) await disk.removeFile(SENDERS_FILE)
      else await disk.writeFile(SENDERS_FILE, Buffer.from(`${senders.join('\n')}\n`))
    } catch (error) {
      host.log.debug('failed to save the sender of writes', { error: messageOf(error) })
    }
  }
}
