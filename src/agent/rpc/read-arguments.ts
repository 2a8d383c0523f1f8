/**
 * Decodes the arguments of an RPC within limits on their nesting and their number of values. Any caller gets a few
 * milliseconds of decoding. Only a write may need more, and its token is checked first.
 */
import type { Limit } from '../../base/limits.ts'
import type { Authorizer, Resource } from '../../core/acl/authorizer.ts'
import { denied } from '../../core/acl/denied.ts'
import { METHOD_PERMISSIONS } from '../../core/acl/required-permissions.ts'
import { ConsulError } from '../../model/errors.ts'
import { NESTING_MAX } from '../../model/request-limits.ts'
import type { Args, Method } from '../../model/rpc.ts'
import { MsgpackError, type Reader, ReadLimits } from '../../wire/msgpack/msgpack.ts'
import { type Codec, struct, text } from '../../wire/schema.ts'

const VALUES_MAX = 65_536
/** With all fields spelled out, these hold what the HTTP API accepts (model/request-limits.ts). */
const WRITE_VALUES_MAX = 600_000
const CONFIG_ENTRY_VALUES_MAX = 2_000_000

export const ARGUMENT_VALUES: Limit = {
  name: 'rpc_argument_values',
  message: 'rejected RPC request: its arguments have too many values or are nested too deeply; split the request',
}

export class ArgumentsTooLarge extends ConsulError {
  constructor(method: Method, limit: string) {
    super('too-large', `RPC request too large: the arguments of ${method} are limited to ${limit}`)
  }
}

export type Authorize = (token: string) => Promise<Authorizer>

/**
 * @param authorize if absent, no request may exceed the limit for all callers
 * @returns a promise only for a large write
 * @throws ConsulError, or MsgpackError if the arguments are malformed
 */
export function readArguments(
  method: Method,
  codec: Codec<Args<Method>>,
  body: Reader,
  authorize: Authorize | undefined,
): Args<Method> | Promise<Args<Method>> {
  const start = body.at
  try {
    body.limits = new ReadLimits(NESTING_MAX, VALUES_MAX)
    return codec.read(body)
  } catch (error) {
    const isLong = error instanceof MsgpackError && error.reason === 'too-many'
    if (!isLong || authorize === undefined || writtenResources(method).length === 0)
      throw refusal(error, method, VALUES_MAX)
    return readLargeWrite(method, codec, () => body.from(start), authorize)
  }
}

async function readLargeWrite(
  method: Method,
  codec: Codec<Args<Method>>,
  reread: () => Reader,
  authorize: Authorize,
): Promise<Args<Method>> {
  const isEntry = method === 'ConfigEntry.Apply' || method === 'ConfigEntry.Delete'
  const valuesMax = isEntry ? CONFIG_ENTRY_VALUES_MAX : WRITE_VALUES_MAX
  const limited = () => Object.assign(reread(), { limits: new ReadLimits(NESTING_MAX, valuesMax) })
  try {
    const authorizer = await authorize((isEntry ? readEntryToken : readToken)(limited()))
    const resources = writtenResources(method)
    if (!resources.some((resource) => authorizer.allowed(resource, 'write-any', '')))
      throw denied(authorizer, resources[0]!, 'write', '')
    return codec.read(limited())
  } catch (error) {
    throw refusal(error, method, valuesMax)
  }
}

function writtenResources(method: Method): Resource[] {
  const required = METHOD_PERMISSIONS[method].refused ?? []
  return required.flatMap((each) => (each.endsWith(':write') ? [each.split(':')[0] as Resource] : []))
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

function refusal(error: unknown, method: Method, valuesMax: number): unknown {
  if (!(error instanceof MsgpackError)) return error
  if (error.reason === 'too-many') return new ArgumentsTooLarge(method, `${valuesMax} values`)
  return error.reason === 'too-deep' ? new ArgumentsTooLarge(method, `${NESTING_MAX} levels of nesting`) : error
}
