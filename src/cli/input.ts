/** Reads command input given as a literal, as `@file`, or as `-` for stdin. */
import { readFileSync } from 'node:fs'
import { codeOf, errnoMessage, openError } from '../base/errno.ts'
import { messageOf } from '../base/message-of.ts'
import { bytesFromText } from '../base/text.ts'
import type { Io } from './command.ts'

/** An input file or stdin could not be read. */
export class InputError extends Error {
  override name = 'InputError'
}

/** @throws InputError */
export function readArgument(text: string, io: Io): Uint8Array<ArrayBuffer> {
  if (text === '-') return readStdin(io)
  if (!text.startsWith('@')) return Uint8Array.from(bytesFromText(text))
  return readFileBytes(text.slice(1), 'Failed to read file')
}

/**
 * @param errorPrefix prefix of the error message
 * @throws InputError
 */
export function readFileBytes(path: string, errorPrefix: string): Uint8Array<ArrayBuffer> {
  try {
    return Uint8Array.from(readFileSync(Buffer.from(bytesFromText(path))))
  } catch (error) {
    throw new InputError(`${errorPrefix}: ${openError(error, path)}`, { cause: error })
  }
}

/**
 * Reads all of stdin.
 * @throws InputError
 */
export function readStdin(io: Io): Uint8Array<ArrayBuffer> {
  try {
    return Uint8Array.from(io.stdin())
  } catch (error) {
    const reason = errnoMessage(codeOf(error)) ?? messageOf(error)
    throw new InputError(`Failed to read stdin: read /dev/stdin: ${reason}`, { cause: error })
  }
}
