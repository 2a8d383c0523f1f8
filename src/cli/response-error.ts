/** Gives an agent's error response its code and kind. HTTP carries only the text, which model/errors.ts knows. */
import { ApiError } from '../api/index.ts'
import { type ConsulError, errorFromText } from '../model/errors.ts'

/** @returns undefined for any other error, such as that of a connection */
export function errorOfResponse(error: unknown): ConsulError | undefined {
  return error instanceof ApiError ? errorFromText(error.body.trim()) : undefined
}
