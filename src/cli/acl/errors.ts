/** Error handling for ACL commands: each request adds its own context to the error message. */
import { ApiError, type Consul } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { withAgent } from '../client.ts'
import type { Io } from '../command-types.ts'
import type { HttpFlagValues } from '../http-flags.ts'

const NOT_FOUND = 404

/** An error whose message is printed without a prefix. */
export class CommandError extends Error {
  override name = 'CommandError'
}

/** @param step prefix of the error message */
export async function withContext<T>(step: string, work: Promise<T>): Promise<T> {
  try {
    return await work
  } catch (error) {
    throw new CommandError(`${step}: ${messageOf(error)}`)
  }
}

/**
 * Like `withContext`, for a lookup.
 * @param missing the error message if the object does not exist
 */
export async function requireFound<T>(step: string, missing: string, work: Promise<T>): Promise<T> {
  const result = work.catch((error: unknown) => {
    if (error instanceof ApiError && error.status === NOT_FOUND) return undefined
    throw error
  })
  const found = await withContext(step, result)
  if (found === undefined) throw new CommandError(missing)
  return found
}

/** @param action returns the exit code or throws a CommandError */
export function runWithAgent(
  io: Io,
  flags: HttpFlagValues,
  action: (consul: Consul) => Promise<number>,
): Promise<number> {
  return withAgent(io, flags, '', action)
}
