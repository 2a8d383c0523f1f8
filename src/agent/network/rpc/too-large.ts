/** The error for a request or command that exceeds the size limit of RPC or of the Raft log. */
import { ConsulError } from '../../../model/errors.ts'
import { MsgpackError } from '../../../wire/msgpack/msgpack.ts'

/** @returns the client-facing error for a size violation; other errors unchanged */
export function tooLarge(error: unknown): Error {
  if (!(error instanceof MsgpackError) || error.reason !== 'too-large') return error as Error
  return new ConsulError('too-large', 'Request body too large', { cause: error })
}
