/**
 * Reads JSON bodies. Small ones are decoded synchronously. Large ones, which Consul accepts at any size, are decoded in
 * time slices of a few milliseconds so that they do not block Raft, gossip and other requests.
 */
import { Resumable } from '../../../base/resumable.ts'
import { type BodyLimits, REQUEST_LIMITS } from '../../../model/request-limits.ts'
import {
  type Decode,
  decodeJson,
  decodeJsonInSlices,
  JsonError,
  JsonTooLarge,
  NamespaceFieldError,
} from '../../../wire/json/decode.ts'
import { HttpError } from '../framework/errors.ts'
import type { RpcExchange } from '../framework/exchange.ts'
import { runSlices, type Slices } from '../framework/slicer.ts'

/** Loop iterations per time slice when processing an already decoded value. */
const SLICE_ITERATIONS = 2000

/**
 * Reads and decodes the body.
 * @param makeError wraps a `JsonError` message in the endpoint's own error
 * @throws HttpError 413 if the body has too many objects or values; the result of `makeError` if it is invalid
 */
export async function readJson<T>(
  exchange: RpcExchange,
  decode: Decode<T>,
  makeError: (reason: string, error: JsonError) => Error,
  limits = REQUEST_LIMITS,
): Promise<T | undefined> {
  const { request } = exchange
  try {
    if (exchange.context.slicer.isSmall(exchange)) return decodeJson(request.body, decode, limits)
    return await exchange.context.slicer.run(exchange, decodeJsonInSlices(request.body, decode, limits))
  } catch (error) {
    if (error instanceof JsonTooLarge) throw new HttpError(413, `Request body too large: it has ${error.message}`)
    if (error instanceof JsonError) throw makeError(error.message, error)
    throw error
  }
}

/** Like `readJson`, but adds Consul's note about Enterprise to the error for a `Namespace` field. */
export function readNamespaced<T>(exchange: RpcExchange, decode: Decode<T>, prefix: string, limits?: BodyLimits) {
  const makeError = (reason: string, error: JsonError) => {
    const note = error instanceof NamespaceFieldError ? ' - Namespaces are a Consul Enterprise feature' : ''
    return new HttpError(400, `${prefix}: ${reason}${note}`)
  }
  return readJson(exchange, decode, makeError, limits)
}

/**
 * Runs a computation on the decoded body, in time slices. Filling in the structs of the largest config entry takes 300
 * ms.
 * @param compute must meet the requirements of `Resumable`
 */
export async function computeFromBody<T>(exchange: RpcExchange, compute: () => T): Promise<T> {
  const slices = inSlices(compute)
  const { slicer } = exchange.context
  return slicer.isSmall(exchange) ? runSlices(exchange, slices) : slicer.run(exchange, slices)
}

function* inSlices<T>(compute: () => T): Slices<T> {
  const work = new Resumable(compute)
  while (!work.step(SLICE_ITERATIONS)) yield
  return work.result!
}
