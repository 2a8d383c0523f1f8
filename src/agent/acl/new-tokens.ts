/**
 * Keeps a follower from refusing a token that the leader has just acknowledged. A follower applies an entry a moment
 * after the leader, and a client uses its new token at once. So an unknown secret waits for one catch-up, within a
 * budget that a flood of invented secrets uses up without delaying much.
 */
import { ignoreError } from '../../base/ignore-error.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { uuidError } from '../../base/uuid.ts'
import type { Entry } from '../../core/raft/messages.ts'
import type { Host } from '../../host/host.ts'
import { COMMAND_NUMBERS } from '../../model/command.ts'

const GRANTS = new Set<number>([COMMAND_NUMBERS.ACLTokenSet, COMMAND_NUMBERS.ACLPolicySet, COMMAND_NUMBERS.ACLRoleSet])

/** A follower asks to learn of such an entry's commit at once, since a client may use the new permissions next. */
export const changesGrants = ({ type, data }: Entry): boolean => type === 'command' && GRANTS.has(data[0]!)

const WINDOW_MS: Millis = 1000
/** Once this many secrets have waited in vain within a window, no other waits until it ends. */
const REFUSED_MAX = 64
const WAITING_MAX = 1024

/**
 * Resolves once the state has all that the leader had acknowledged at the call, or that has taken too long.
 * @returns undefined if there is nothing to wait for
 */
export type CatchUp = (secret: string) => Promise<unknown> | undefined

export class NewTokens {
  readonly #host: Pick<Host, 'now'>
  readonly #catchUp: CatchUp
  /** The secrets that have waited in vain in this window. A deleted token thus waits only once in each. */
  readonly #refused = new Set<string>()
  #windowEnd: Instant = 0
  #waiting = 0

  constructor(host: Pick<Host, 'now'>, catchUp: CatchUp) {
    this.#host = host
    this.#catchUp = catchUp
  }

  /** @returns the result of `find` after a catch-up; undefined if the secret is to be refused at once */
  retry<T>(secret: string, find: () => T | undefined | Promise<T | undefined>): Promise<T | undefined> | undefined {
    // The API creates no token with another kind of secret.
    if (uuidError(secret) !== undefined) return undefined
    const now = this.#host.now()
    if (now >= this.#windowEnd) {
      this.#refused.clear()
      this.#windowEnd = now + WINDOW_MS
    }
    if (this.#refused.has(secret) || this.#refused.size >= REFUSED_MAX || this.#waiting >= WAITING_MAX) return undefined
    const caughtUp = this.#catchUp(secret)
    return caughtUp && this.#findAfter(caughtUp, secret, find)
  }

  async #findAfter<T>(caughtUp: Promise<unknown>, secret: string, find: () => T | undefined | Promise<T | undefined>) {
    this.#waiting++
    await caughtUp.catch(ignoreError('the state decides as it is'))
    this.#waiting--
    const found = await find()
    if (found === undefined) this.#refused.add(secret)
    return found
  }
}
