/**
 * The client side of conditional reads (wire/rpc/revalidation.ts): decoded results with their validators. A cached
 * result is never served on its own. It is returned only in place of a response that says it is unchanged, and keeps
 * its identity, so that encoded HTTP bodies are reused too.
 */
import type { Entry, Results } from '../../../core/live/results.ts'
import type { IndexedCheckServiceNodes } from '../../../model/catalog/health-methods.ts'
import { NO_VALIDATOR } from '../../../wire/rpc/revalidation.ts'
import type { ResponseHeader } from '../../../wire/rpc/rpc.ts'
import type { Condition } from './pool.ts'
import { SharedInstances } from './shared-instances.ts'

/** Number of recent reads that the admission filter remembers; a power of two. */
const RECENT_SLOTS = 4096
/** The instances of a larger result are kept as they were decoded, since sharing them would take over a millisecond. */
const SHARED_BYTES_MAX = 128 << 10

interface CachedResult extends Entry {
  validator: string
  data: object
}

export class ConditionalReads {
  readonly #results: Results
  /** Reads that differ in token or arguments often have equal results, and then share one copy. */
  readonly #byValidator = new Map<string, CachedResult>()
  readonly #instances = new SharedInstances()
  /** Hashes of recent keys, each in the slot of its low bits. */
  readonly #recent = new Int32Array(RECENT_SLOTS)

  constructor(results: Results) {
    this.#results = results
  }

  /**
   * @param key identifies the method, the arguments and the token
   * @returns undefined for a read that is not worth caching, which is sent unconditionally
   */
  conditionFor(key: string): Condition | undefined {
    // Held by the condition, so that an eviction during the RPC does no harm.
    const cached = this.#results.get<CachedResult>('conditional', key)
    if (cached === undefined && !this.#isRepeated(key)) return undefined
    return {
      validator: cached?.validator ?? NO_VALIDATOR,
      unchangedReply: ({ Validator, Meta }) =>
        cached !== undefined && Validator === cached.validator ? { ...cached.data, ...Meta } : undefined,
      replyOf: (header, decoded, bytes) => ({ ...this.#store(key, header, decoded, bytes), ...header.Meta }),
    }
  }

  /** @returns the data that the cache holds, or `decoded` if it holds none */
  #store(
    key: string,
    { ServiceMethod, Validator: validator = NO_VALIDATOR }: ResponseHeader,
    decoded: object,
    bytes: number,
  ): object {
    const before = this.#results.get<CachedResult>('conditional', key)
    if (before !== undefined) this.#results.drop(before)
    if (validator === NO_VALIDATOR) return decoded
    const data = this.#byValidator.get(validator)?.data ?? this.#retained(ServiceMethod, decoded, bytes)
    const result: CachedResult = { policy: 'conditional', key, validator, data, close: () => this.#onClose(result) }
    if (this.#results.put(result, key.length + bytes)) this.#byValidator.set(validator, result)
    return data
  }

  #onClose(result: CachedResult): void {
    if (this.#byValidator.get(result.validator) === result) this.#byValidator.delete(result.validator)
  }

  #retained(method: string, decoded: object, bytes: number): object {
    if (method === 'Health.ServiceNodes' && bytes <= SHARED_BYTES_MAX) {
      const reply = decoded as IndexedCheckServiceNodes
      reply.Nodes &&= reply.Nodes.map((instance) => this.#instances.share(instance))
    }
    return freezeFields(decoded)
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
