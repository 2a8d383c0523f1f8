/**
 * The server side of conditional reads (wire/rpc/revalidation.ts). The read itself runs like any other, with its
 * routing, consistency, ACLs and limits; this file only decides whether the caller already has its result.
 *
 * Recent results are remembered by validator. Rows are immutable, so comparing an unchanged result with the remembered
 * one mostly compares references, and a result is encoded and hashed only when it has to be sent.
 */
import { BoundedCache, type CacheLimits } from '../../../base/cache/bounded-cache.ts'
import { deepEqual } from '../../../base/data/deep-equal.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { IndexedCheckServiceNodes } from '../../../model/catalog/health-methods.ts'
import type { QueryMeta } from '../../../model/query.ts'
import type { Method } from '../../../model/rpc.ts'
import { encodeInSlices } from '../../../wire/msgpack/msgpack.ts'
import { methodCodec } from '../../../wire/rpc/methods.ts'
import { NO_VALIDATOR, validatorOf, withoutMeta } from '../../../wire/rpc/revalidation.ts'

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
    if (known?.method === method && (yield* sameData(method, known.data, data))) {
      // The next result shares more references with this one than with the older one.
      known.data = data
      return { validator: cached, body: undefined }
    }
    const body = yield* encodeInSlices((w) => methodCodec(method)!.reply.write(w, data as never))
    const isSmallKey = method === 'KVS.Get' && body.length < KEY_BYTES_MIN
    const validator = isSmallKey ? NO_VALIDATOR : validatorOf(method, body)
    if (validator === NO_VALIDATOR) return { validator, body }
    this.#results.set(validator, { method, data }, body.length)
    return { validator, body: validator === cached ? undefined : body }
  }
}

function* sameData(method: Method, one: QueryMeta, other: QueryMeta): Slices<boolean> {
  if (method !== 'Health.ServiceNodes') return deepEqual(one, other)
  const { Nodes: ours, ...rest } = one as IndexedCheckServiceNodes
  const { Nodes: theirs, ...otherRest } = other as IndexedCheckServiceNodes
  if (ours?.length !== theirs?.length || !deepEqual(rest, otherRest)) return false
  const slice = new SliceCounter()
  for (let i = 0; ours && i < ours.length; i++) {
    if (ours[i] === theirs![i]) continue
    if (!deepEqual(ours[i], theirs![i])) return false
    // A follower compares the rows that it has decoded from the leader's replies field by field.
    if (slice.full(ours[i]!.Service === theirs![i]!.Service ? 1 : 16)) yield
  }
  return true
}
