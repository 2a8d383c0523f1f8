/**
 * The server side of conditional reads (wire/rpc/revalidation.ts). The read itself runs like any other, with its
 * routing, consistency, ACLs and limits; this file only decides whether the caller already has its result.
 *
 * Recent results are remembered by validator. Rows are immutable, so comparing an unchanged result with the remembered
 * one mostly compares references, and a result is encoded and hashed only when it has to be sent.
 */
import { BoundedCache, type CacheLimits } from '../../base/bounded-cache.ts'
import { deepEqual } from '../../base/deep-equal.ts'
import type { Slices } from '../../base/slices.ts'
import type { QueryMeta } from '../../model/query.ts'
import type { Method } from '../../model/rpc.ts'
import { encodeInSlices } from '../../wire/msgpack/msgpack.ts'
import { methodCodec } from '../../wire/rpc/methods.ts'
import { NO_VALIDATOR, validatorOf, withoutMeta } from '../../wire/rpc/revalidation.ts'

/** Bytes are those of the encoded results. A forgotten result costs one more encoding, and is still not sent. */
const LIMITS: CacheLimits = { entriesMax: 8192, bytesMax: 32 << 20 }
/** Sending a smaller key costs less than hashing and caching it, and there can be far more keys than cache entries. */
const KEY_BYTES_MIN = 1024

export interface Validated {
  validator: string
  /** The encoded data; undefined if the caller has it. */
  body: Uint8Array | undefined
}

export class Validators {
  readonly #results = new BoundedCache<{ method: Method; data: QueryMeta }>(LIMITS);

  /**
   * @param reply the result of the read that has just run
   * @param cached the validator that the caller sent
   */
  *check(method: Method, reply: QueryMeta, cached: string): Slices<Validated> {
    const data = withoutMeta(reply)
    const known = this.#results.get(cached)
    if (known?.method === method && deepEqual(known.data, data)) {
      // The next result shares more references with this one than with the older one.
      known.data = data
      return { validator: cached, body: undefined }
    }
    const body = yield* encodeInSlices((w) => methodCodec(method)!.reply.write(w, data as never))
    const validator = method === 'KVS.Get' && body.length < KEY_BYTES_MIN ? NO_VALIDATOR : validatorOf(method, body)
    if (validator === NO_VALIDATOR) return { validator, body }
    this.#results.set(validator, { method, data }, body.length)
    return { validator, body: validator === cached ? undefined : body }
  }
}
