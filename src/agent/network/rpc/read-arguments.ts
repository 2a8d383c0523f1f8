/**
 * Decodes the arguments of an RPC within limits on their nesting, their number of values and their text. Any caller
 * gets a few milliseconds of decoding. Only a write or a batch read may need more, and its token is checked first.
 */

import type { Limit } from '../../../base/limits/limits.ts'
import {
  ARGUMENT_VALUES_MAX,
  DOCUMENT_EXTRA_KEYS_MAX,
  ENTRY_VALUES_MAX,
  EXTRA_KEYS_MAX,
  NESTING_MAX,
  RULES_BYTES_MAX,
  TEXT_BYTES_MAX,
} from '../../../base/limits/table.ts'
import { drain, type Slices } from '../../../base/slices.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { denied } from '../../../core/acl/denied.ts'
import { writtenResources } from '../../../core/acl/required-permissions.ts'
import { ConsulError } from '../../../model/errors.ts'
import { type ArgumentSize, traitsOf } from '../../../model/method-traits.ts'
import { FREE_KEYS, REQUEST_LIMITS, STORED_NESTING_MAX } from '../../../model/request-limits.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import { type ExceededLimit, isExceededLimit } from '../../../wire/msgpack/format.ts'
import { type Allowance, decodeInSlices, MsgpackError, type Reader, ReadLimits } from '../../../wire/msgpack/msgpack.ts'
import { type Codec, struct, text } from '../../../wire/schema.ts'
import { DOCUMENT_BYTES_MAX } from './argument-limits.ts'

const ANY_CALLER: Allowance = {
  nesting: NESTING_MAX,
  values: ARGUMENT_VALUES_MAX,
  textBytes: TEXT_BYTES_MAX,
  allTextBytes: 2 << 20,
  freeKeys: FREE_KEYS,
  extraKeys: EXTRA_KEYS_MAX,
}
const WRITE: Allowance = { ...ANY_CALLER, allTextBytes: 32 << 20, extraKeys: DOCUMENT_EXTRA_KEYS_MAX }
/** With all fields spelled out, these hold what the HTTP API accepts (model/request-limits.ts). */
const CATALOG_WRITE: Allowance = { ...WRITE, values: REQUEST_LIMITS.values + ANY_CALLER.values }
const LARGE: Record<ArgumentSize, Allowance> = {
  small: WRITE,
  ordinary: WRITE,
  values: WRITE,
  document: WRITE,
  transaction: CATALOG_WRITE,
  registration: CATALOG_WRITE,
  'config-entry': { ...WRITE, values: ENTRY_VALUES_MAX + ANY_CALLER.values },
  policy: { ...WRITE, textBytes: RULES_BYTES_MAX },
  // A million IDs.
  ids: { ...ANY_CALLER, values: 1 << 20, allTextBytes: DOCUMENT_BYTES_MAX },
}
const ENTRY_METHODS: readonly Method[] = ['ConfigEntry.Apply', 'ConfigEntry.Delete']
const HIGHER_FOR_WRITES: readonly MsgpackError['reason'][] = ['too-many', 'too-wide', 'too-long', 'too-much-text']

export const ARGUMENT_VALUES: Limit = {
  name: 'rpc_argument_values',
  message:
    'rejected RPC request: its arguments have too many values or too much text, or are nested too deeply; split the request',
}

export class ArgumentsTooLarge extends ConsulError {
  constructor(method: Method, limit: string) {
    super('too-large', `RPC request too large: the arguments of ${method} are limited to ${limit}`)
  }
}

export interface LargeWrites {
  authorize(token: string): Promise<Authorizer>
  /** Yields to the event loop. */
  nextTick(): Promise<void>
  /** The nesting of the stored values that this registration may repeat. */
  storedNesting(request: Args<'Catalog.Register'>): number
}

/**
 * @param largeWrites if absent, no request may exceed the limit for all callers
 * @param joining fills `body`, if that is huge
 * @returns a promise only for arguments that take several time slices
 * @throws ConsulError, or MsgpackError if the arguments are malformed
 */
export function readArguments(
  method: Method,
  codec: Codec<Args<Method>>,
  body: Reader,
  largeWrites: LargeWrites | undefined,
  joining?: Slices<void>,
): Args<Method> | Promise<Args<Method>> {
  if (joining !== undefined) {
    if (largeWrites !== undefined)
      return finish(joining, largeWrites.nextTick).then(() => readArguments(method, codec, body, largeWrites))
    drain(joining)
  }
  const start = body.at
  body.limits = new ReadLimits(ANY_CALLER)
  // Their values are copied into a command, and so need no buffers of their own.
  body.shared = method === 'KVS.Apply' || method === 'Txn.Apply'
  try {
    return codec.read(body)
  } catch (error) {
    return readBeyondLimits(error, method, codec, () => body.from(start), largeWrites)
  }
}

/** Each slice gets a tick, and so does the method. */
async function finish<T>(slices: Slices<T>, nextTick: LargeWrites['nextTick']): Promise<T> {
  await nextTick()
  for (;;) {
    const step = slices.next()
    await nextTick()
    if (step.done === true) return step.value
  }
}

/** @param error of decoding within the limits for all callers */
function readBeyondLimits(
  error: unknown,
  method: Method,
  codec: Codec<Args<Method>>,
  reread: () => Reader,
  largeWrites: LargeWrites | undefined,
): Args<Method> | Promise<Args<Method>> {
  const isDeep = error instanceof MsgpackError && error.reason === 'too-deep'
  if (isDeep && method === 'Catalog.Register' && largeWrites !== undefined)
    return readDeepRegistration(codec, reread, largeWrites)
  const isLong = error instanceof MsgpackError && HIGHER_FOR_WRITES.includes(error.reason)
  const mayBeLarge = traitsOf(method).size === 'ids' || writtenResources(method).length > 0
  if (!isLong || largeWrites === undefined || !mayBeLarge) throw refusal(error, method, ANY_CALLER)
  return readLarge(method, codec, reread, largeWrites)
}

/** Agents repeat what an earlier version has stored, so a registration may be nested as deeply as that. */
function readDeepRegistration(
  codec: Codec<Args<Method>>,
  reread: () => Reader,
  { storedNesting }: LargeWrites,
): Args<Method> {
  const read = (nesting: number) =>
    codec.read(Object.assign(reread(), { limits: new ReadLimits({ ...ANY_CALLER, nesting }) }))
  try {
    return read(storedNesting(read(STORED_NESTING_MAX) as Args<'Catalog.Register'>))
  } catch (error) {
    throw refusal(error, 'Catalog.Register', ANY_CALLER)
  }
}

/** The token is read in one step, and the arguments in many. */
async function readLarge(
  method: Method,
  codec: Codec<Args<Method>>,
  reread: () => Reader,
  { authorize, nextTick }: LargeWrites,
): Promise<Args<Method>> {
  const allowance = LARGE[traitsOf(method).size]
  const limited = (limits: Allowance) => Object.assign(reread(), { limits: new ReadLimits(limits) })
  try {
    await nextTick()
    const authorizer = await authorize(
      (ENTRY_METHODS.includes(method) ? readEntryToken : readToken)(
        limited({ ...ANY_CALLER, values: allowance.values }),
      ),
    )
    authorizeLarge(method, authorizer)
    return await finish(
      decodeInSlices(limited(allowance), (r) => codec.read(r)),
      nextTick,
    )
  } catch (error) {
    throw refusal(error, method, allowance)
  }
}

function authorizeLarge(method: Method, authorizer: Authorizer): void {
  if (traitsOf(method).size === 'ids') {
    if (!authorizer.allowed('acl', 'read', '')) throw denied(authorizer, 'acl', 'read', '')
    return
  }
  const resources = writtenResources(method)
  if (!resources.some((resource) => authorizer.allowed(resource, 'write-any', '')))
    throw denied(authorizer, resources[0]!, 'write', '')
}

/** Skips all other fields, which is about ten times as fast as decoding them. */
const tokenOnly = struct<{ Token: string }>({ Token: text })

const readToken = (r: Reader) => tokenOnly.read(r).Token

/** A request with a config entry is embedded as bytes, after the entry's kind. */
function readEntryToken(r: Reader): string {
  const inner = r.embedded(r.bytes() ?? new Uint8Array())
  inner.skip()
  return readToken(inner)
}

function refusal(error: unknown, method: Method, { values, textBytes, allTextBytes, extraKeys }: Allowance): unknown {
  if (!(error instanceof MsgpackError) || !isExceededLimit(error.reason)) return error
  const limits: Record<ExceededLimit, string> = {
    'too-many': `${values} values`,
    'too-deep': `${NESTING_MAX} levels of nesting; flatten its free-form values, such as a proxy's Config`,
    'too-wide': `${extraKeys} keys beyond the first ${FREE_KEYS} of each map`,
    'too-long': `${textBytes} bytes per string`,
    'too-much-text': `${allTextBytes} bytes of text`,
  }
  return new ArgumentsTooLarge(method, limits[error.reason])
}
