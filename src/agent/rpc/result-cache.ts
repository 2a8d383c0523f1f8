/**
 * The client side of conditional reads (wire/rpc/revalidation.ts): decoded results with their validators. A cached
 * result is never served on its own. It is returned only in place of a response that says it is unchanged, and keeps
 * its identity, so that encoded HTTP bodies are reused too.
 */
import { RETENTIONS } from '../../core/live/policies.ts'
import { Results, type Retention } from '../../core/live/results.ts'
import { NO_VALIDATOR } from '../../wire/rpc/revalidation.ts'
import type { Condition } from './pool.ts'

/** Number of recent reads that the admission filter remembers; a power of two. */
const RECENT_SLOTS = 4096

interface CachedResult {
  key: string
  validator: string
  data: object
}

export class ResultCache {
  readonly #results: Results<CachedResult>
  /** Hashes of recent keys, each in the slot of its low bits. */
  readonly #recent = new Int32Array(RECENT_SLOTS)

  constructor(retention: Retention = RETENTIONS.conditional) {
    this.#results = new Results(retention)
  }

  /**
   * @param key identifies the method, the arguments and the token
   * @returns undefined for a read that is not worth caching, which is sent unconditionally
   */
  conditionFor(key: string): Condition | undefined {
    // Held by the condition, so that an eviction during the RPC does no harm.
    const cached = this.#results.get(key)
    if (cached === undefined && !this.#isRepeated(key)) return undefined
    return {
      validator: cached?.validator ?? NO_VALIDATOR,
      unchangedReply: ({ Validator, Meta }) =>
        cached !== undefined && Validator === cached.validator ? { ...cached.data, ...Meta } : undefined,
      replyOf: ({ Validator: validator = NO_VALIDATOR, Meta }, data, bytes) => {
        const stored =
          validator !== NO_VALIDATOR &&
          this.#results.set({ key, validator, data: freezeFields(data) }, key.length + bytes)
        if (!stored && cached !== undefined) this.#results.drop(cached)
        return { ...data, ...Meta }
      },
    }
  }

  /** Admits a key the second time that it is seen, so that one-time keys cost neither side any memory or hashing. */
  #isRepeated(key: string): boolean {
    let hash = 0x811c9dc5
    for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
    const slot = (hash ^ (hash >>> 16)) & (RECENT_SLOTS - 1)
    const repeated = this.#recent[slot] === hash
    this.#recent[slot] = hash
    return repeated
  }
}

/** Sorting a shared list in place then throws, and the HTTP layer knows that it may cache the encoding. */
function freezeFields(data: object): object {
  for (const field of Object.values(data)) Object.freeze(field)
  return data
}
