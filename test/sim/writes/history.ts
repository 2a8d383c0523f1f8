/** The calls of a run with their results, in a form that a real cluster and the sequential model share. */
import { ConsulError } from '../../../src/model/errors.ts'
import type { Args, Method, Reply } from '../../../src/model/rpc.ts'

/** The reply that an earlier call got. The cluster and the model each have their own IDs and indexes. */
export type ReplyOf = <M extends Method>(earlier: Operation<M>) => Reply<M>

export interface Call<M extends Method = Method> {
  method: M
  args(replyOf: ReplyOf): Args<M>
  /** The part of a reply that belongs to the subject. By default all of it. */
  view?(reply: Reply<M>): unknown
}

export interface Operation<M extends Method = Method> extends Call<M> {
  id: number
  /** The agent that was called. */
  at: string
  /** Positions in the order of all invocations and returns. */
  invoked: number
  returned: number
  /** For reports. */
  times: string
  /** `UNKNOWN`, `NO_EFFECT`, or what `resultOf` or `refusalOf` gives. */
  result: string
  reply?: Reply<M>
  /** Whether the arguments of a later call come from its reply. */
  isReferenced?: boolean
  /** Whether its caller stopped waiting. */
  isAbandoned?: boolean
}

/** The call may take effect once, at any time after its invocation, or never. */
export const UNKNOWN = 'unknown outcome'
export const NO_EFFECT = 'no effect'
export const REFUSED = 'refused'

export function call<M extends Method>(
  method: M,
  args: Args<M> | Call<M>['args'],
  view?: (reply: Reply<M>) => unknown,
): Call<M> {
  const argsOf = typeof args === 'function' ? (args as Call<M>['args']) : () => args
  return { method, args: argsOf, ...(view && { view }) }
}

const UUID = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g
/** What depends on the log's indexes, the clock or the answering server. */
const INCIDENTAL =
  /^(Index|(Create|Modify|Policy|Status)Index|Hash|(Create|LegacyCreate|LegacyUpdate|Expiration|GraceEnd)Time|(Cre|Upd)atedAt|LastContact|KnownLeader|SourceDatacenter|What|fromEntry)$/

/** Leaves out empty values, since codecs differ in which they omit, and sorts lists, since many are ordered by ID. */
function canonical(value: unknown): string {
  if (value instanceof Uint8Array) return Buffer.from(value).toString()
  if (typeof value !== 'object' || value === null) return value ? String(value).replace(UUID, 'ID') : ''
  const parts = Array.isArray(value)
    ? value.map(canonical)
    : Object.entries(value).map(([name, field]) => {
        const text = INCIDENTAL.test(name) ? '' : canonical(field)
        return text && `${name.replace(UUID, 'ID')}:${text}`
      })
  const text = parts.filter(Boolean).sort().join(' ')
  return text && `{${text}}`
}

export function resultOf({ view }: Call, reply: unknown): string {
  return `ok ${canonical(view ? view(reply as never) : reply)}`
}

/** A write that loses a race is refused by the store, in other words than by its method. */
export function refusalOf(error: unknown): string {
  if (!(error instanceof ConsulError)) throw error
  return REFUSED
}

const LOST_CONNECTION =
  /making call: (EOF|ECONNRESET|i\/o |.*(connection reset|session shutdown|server has failed|server is unhealthy|closed the stream))/

/** Classifies an error of the cluster. Agents repeat a write after `no-leader`, so that must mean "not applied". */
export function failureOf(error: unknown): string {
  if (!(error instanceof ConsulError)) throw error
  const { code, kind, message } = error
  if (code === 'no-leader' || code === 'no-servers' || kind === 'overloaded') return NO_EFFECT
  if (/rpc error getting client|write timed out|keeps? (being rewritten|changing)/.test(message)) return NO_EFFECT
  const isLost = code === 'leadership-lost' || code === 'not-leader' || code === 'shutting-down'
  return isLost || LOST_CONNECTION.test(message) ? UNKNOWN : refusalOf(error)
}

export function describe(operation: Operation): string {
  const { id, times, at, method, result } = operation
  return `#${id} ${times} at ${at}: ${method} ${canonical(operation.args((earlier) => earlier.reply!))} => ${result}`
}
