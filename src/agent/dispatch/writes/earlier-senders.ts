/**
 * Fences off the writes that earlier processes of this agent have left on their way
 * (docs/internals/exactly-once.md#after-a-crash). The kernel goes on sending them for minutes after a crash, and a
 * paused server runs them when it resumes.
 */
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import { finalWriteId } from '../../../core/retry/sender.ts'
import type { Disk, Host } from '../../../host/host.ts'
import { settledWithin, sleep } from '../../../host/sleep.ts'
import { ConsulError, isAclError } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import { idRefusalOf, type WriteId } from '../../../model/write-id.ts'
import type { FeatureGate } from '../feature-gate.ts'
import { failureOf } from '../servers/failures.ts'
import type { IdentifiedWrites } from './identified-writes.ts'

/** The IDs of the senders whose writes may still arrive, one per line, the oldest first. */
export const SENDERS_FILE = 'write-senders'
const SENDER_ID = /^[0-9a-f-]{36}$/gm
/** Bounds the file of an agent that keeps crashing while it reaches no leader. */
const SENDERS_MAX = 16
/** The servers may refuse its token, and then its `Since`. */
const CALLS_PER_ATTEMPT_MAX = 3
/** Enough for a leader that responds. A silent server must not keep a write from trying the others. */
const WRITE_DELAY_MS_MAX: Millis = 1_000
const RETRY: BackoffPolicy = { firstMs: 100, maxMs: 3_000, jitter: 0.5 }

export interface EarlierSendersDeps {
  host: Pick<Host, 'now' | 'wake' | 'random' | 'log'>
  disk: Pick<Disk, 'readFile' | 'writeFile' | 'removeFile'>
  writes: Pick<IdentifiedWrites, 'watchSender' | 'isSettled' | 'beforeWrite'>
  caller: Pick<Caller, 'call'>
  features: Pick<FeatureGate, 'lacking'>
  token(): string
}

export class EarlierSenders {
  readonly #deps: EarlierSendersDeps
  readonly #stopping = new AbortController()
  readonly #earlier: Set<string>
  /** Those in progress, by sender. */
  readonly #attempts = new Map<string, Promise<void>>()
  #current: string | undefined
  #onFenced: (() => void) | undefined

  static async open(deps: EarlierSendersDeps): Promise<EarlierSenders> {
    const bytes = await deps.disk.readFile(SENDERS_FILE).catch((error: unknown) => {
      deps.host.log.warn('failed to read which writes the previous process has sent', { error: messageOf(error) })
    })
    const text = bytes === undefined ? '' : Buffer.from(bytes).toString()
    return new EarlierSenders(deps, (text.match(SENDER_ID) ?? []).slice(-SENDERS_MAX))
  }

  private constructor(deps: EarlierSendersDeps, earlier: string[]) {
    this.#deps = deps
    this.#earlier = new Set(earlier)
    deps.writes.watchSender((id) => {
      this.#current = id
      if (!this.#stopping.signal.aborted) void this.#save()
    })
  }

  /** Tries until it succeeds or the agent stops. Meanwhile, each write begins with a further attempt. */
  async fenceAll(onFenced: () => void): Promise<void> {
    const { host, writes } = this.#deps
    const { signal } = this.#stopping
    this.#onFenced = onFenced
    const attempt = () => Promise.all([...this.#earlier].map((sender) => this.#fence(sender)))
    const isPending = () => this.#earlier.size > 0 && !signal.aborted
    writes.beforeWrite = () => (isPending() ? settledWithin(host, WRITE_DELAY_MS_MAX, attempt()) : undefined)
    for (let failures = 1; isPending(); failures++) {
      await attempt()
      if (isPending()) await sleep(host, backoffMs(RETRY, failures, host.random.float()), signal)
    }
    writes.beforeWrite = undefined
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    if (this.#current === undefined || !this.#deps.writes.isSettled) return
    this.#current = undefined
    await this.#save()
  }

  #fence(sender: string): Promise<void> {
    let attempt = this.#attempts.get(sender)
    attempt ??= this.#send(sender).then((isFenced) => {
      this.#attempts.delete(sender)
      if (isFenced) this.#earlier.delete(sender)
      if (this.#earlier.size > 0 || this.#stopping.signal.aborted) return
      void this.#save()
      this.#onFenced?.()
    })
    this.#attempts.set(sender, attempt)
    return attempt
  }

  /** @returns whether the fence is committed, or the servers know no identities */
  async #send(sender: string): Promise<boolean> {
    const { host, caller, features, token } = this.#deps
    if (features.lacking('exactly-once') !== undefined) return true
    const { signal } = this.#stopping
    let Token = token()
    let since: WriteId['Since'] = null
    for (let calls = 0; calls < CALLS_PER_ATTEMPT_MAX; calls++) {
      try {
        await caller.call('Txn.Apply', { Ops: [], Token }, { writeId: finalWriteId(sender, since), signal })
        return true
      } catch (error) {
        if (failureOf(error) === 'unknown-method') return true
        host.log.debug('failed to fence off the writes of an earlier process', { error: messageOf(error) })
        // Unlike another write, a fence may be applied twice, so it can take any index that the leader names.
        const start = idRefusalOf(messageOf(error))?.start
        if (start !== undefined) since = { [start.datacenter]: start.index }
        // A fence needs no permission. The token only exempts it from a rate limit.
        else if (Token !== '' && error instanceof ConsulError && isAclError(error.code)) Token = ''
        else return false
      }
    }
    return false
  }

  /** Writes do not wait for this, since a full or hung disk must not stop them. */
  async #save(): Promise<void> {
    const { host, disk } = this.#deps
    const senders = this.#current === undefined ? [...this.#earlier] : [...this.#earlier, this.#current]
    try {
      if (senders.length === 0) await disk.removeFile(SENDERS_FILE)
      else await disk.writeFile(SENDERS_FILE, Buffer.from(`${senders.join('\n')}\n`))
    } catch (error) {
      host.log.debug('failed to save the sender of writes', { error: messageOf(error) })
    }
  }
}
