/**
 * Bodies of JSON. Small ones are decoded at once. Large ones, which Consul takes in any size, are decoded in slices of a
 * few milliseconds with a turn of the event loop between them, since Raft, gossip and everybody else's questions run on
 * the same thread; and one after another, since a body taken apart is many times as large as its text.
 */
import { Resumable } from '../../../base/resumable.ts'
import { type Decode, decodeJson, decodeJsonSlowly, JsonError, JsonTooLarge } from '../../../wire/json/decode.ts'
import { HttpError } from '../framework/errors.ts'
import type { Exchange } from '../framework/exchange.ts'
import type { Slices } from '../framework/slicer.ts'

/** Two milliseconds of work, or so. */
const AT_ONCE_BYTES_MAX = 64 << 10
/** Rounds of a loop over a value that is decoded already, in one slice. */
const SLICE_ROUNDS = 2000

/**
 * Reads the body.
 * @param complaint of a body that is none, in the words of `JsonError`: Consul's endpoints have theirs around them
 * @throws HttpError 413 when it has more values than there may be in memory; and what `complaint` makes
 */
export async function readJson<T>(
  exchange: Exchange,
  decode: Decode<T>,
  complaint: (why: string) => Error,
): Promise<T | undefined> {
  const { request } = exchange
  try {
    if (isSmall(exchange)) return decodeJson(request.body, decode)
    return await exchange.door.slicer.run(exchange, decodeJsonSlowly(request.body, decode))
  } catch (error) {
    if (error instanceof JsonTooLarge) throw tooLarge()
    if (error instanceof JsonError) throw complaint(error.message)
    throw error
  }
}

/** Makes something of what was read of the body. @param compute as a `Resumable` wants it */
export async function makeOfBody<T>(exchange: Exchange, compute: () => T): Promise<T> {
  return isSmall(exchange) ? compute() : exchange.door.slicer.run(exchange, inSlices(compute))
}

function isSmall({ request }: Exchange): boolean {
  return request.body.byteLength <= AT_ONCE_BYTES_MAX
}

function tooLarge(): HttpError {
  return new HttpError(413, 'Request body too large')
}

function* inSlices<T>(compute: () => T): Slices<T> {
  const work = new Resumable(compute)
  while (!work.step(SLICE_ROUNDS)) yield
  return work.result!
}
