/**
 * Size limits of RPC arguments, checked before they are decoded. The HTTP API has its own
 * (serve/http/framework/body-limits.ts).
 */

import type { Limit } from '../../../base/limits/limits.ts'
import { type ArgumentSize, traitsOf } from '../../../model/method-traits.ts'
import type { Method } from '../../../model/rpc.ts'
import type { CallHeader } from '../../../wire/rpc/rpc.ts'

/** Twice the HTTP limit of a login, so that any login that a client agent accepts can be forwarded. */
const SMALL_ARGUMENT_BYTES_MAX = 256 << 10
/** Twice the HTTP limit of a body with one object, and four times that of a URL. */
const ARGUMENT_BYTES_MAX = 4 << 20
/** The HTTP limit of a registration, and the names of the fields that its body may omit. */
export const DOCUMENT_BYTES_MAX = 40 << 20
/** Values up to this size are accepted even if only the client agent's limits were raised. */
const VALUE_BYTES_MIN = 8 << 20
/** Room for the key, whose limit is that of a URL, and the other fields. */
const KEY_BYTES_MAX = 2 << 20

export const ARGUMENT_SIZE: Limit = {
  name: 'rpc_argument_size',
  message: 'rejected RPC request: its arguments are over the size limit of the method; check what the client sends',
}

const carriesValues = (size: ArgumentSize) => size === 'values' || size === 'transaction'

/** @param valueBytesMax the larger of this server's `kv_max_value_size` and `txn_max_req_len` */
export function argumentBytesMax({ ServiceMethod }: CallHeader, valueBytesMax = 0): number {
  const { size } = traitsOf(ServiceMethod as Method)
  if (size === 'small') return SMALL_ARGUMENT_BYTES_MAX
  if (size === 'ordinary') return ARGUMENT_BYTES_MAX
  return carriesValues(size) ? Math.max(valueBytesMax, VALUE_BYTES_MIN) + KEY_BYTES_MAX : DOCUMENT_BYTES_MAX
}

/** The end of the error message, for the methods whose limit has a setting. */
export function argumentSizeAdvice(method: string): string {
  return carriesValues(traitsOf(method as Method).size)
    ? '; raise limits.kv_max_value_size or limits.txn_max_req_len on the servers'
    : ''
}
