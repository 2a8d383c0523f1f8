/** Reads command input given as a literal, as `@file`, or as `-` for stdin. */
import { readFileSync } from 'node:fs'
import { codeOf, errnoMessage, openError } from '../base/errno.ts'
import { messageOf } from '../base/message-of.ts'
import { textOfFile } from '../base/text/file-text.ts'
import { bytesFromText } from '../base/text/text.ts'
import { checkedToken } from '../client/credentials.ts'
import type { Io } from './command.ts'

const readPath = (path: string): Uint8Array => readFileSync(Buffer.from(bytesFromText(path)))

/** An input file or stdin could not be read. */
export class InputError extends Error {
  override name = 'InputError'
}

/**
 * Like `readArgument`, for text that people write, such as rules or JSON.
 * @throws InputError
 */
export function readTextArgument(io: Io, text = ''): string {
  const name = text === '-' ? 'standard input' : text.startsWith('@') ? text.slice(1) : 'the argument'
  return decodeText(readArgument(text, io), name)
}

/**
 * A file usually ends in a newline, with which no token would match.
 * @throws InputError or ClientConfigError
 */
export function readTokenArgument(io: Io, text: string): string {
  return checkedToken(readTextArgument(io, text).trim(), 'the token')
}

/**
 * @param errorPrefix prefix of the message if the file cannot be read; "" for none
 * @throws InputError
 */
export function readTextFile(path: string, errorPrefix = '', read = readPath): string {
  return decodeText(readFileBytes(path, errorPrefix, read), path)
}

/** Refuses a legacy encoding: its letters would be stored as replacement characters, and the code page is unknown. */
function decodeText(bytes: Uint8Array, name: string): string {
  const text = textOfFile(bytes, (reason) => new InputError(`${name}: ${reason}`))
  const invalid = /\p{Surrogate}/u.exec(text)
  if (invalid === null) return text
  const line = text.slice(0, invalid.index).split('\n').length
  const byte = bytesFromText(invalid[0])[0]!.toString(16).toUpperCase()
  throw new InputError(
    `${name}: line ${line}: the byte 0x${byte} is not valid UTF-8. Save the text as UTF-8; if it is Windows-1252, "iconv -f WINDOWS-1252 -t UTF-8" converts it`,
  )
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
export function readFileBytes(path: string, errorPrefix: string, read = readPath): Uint8Array<ArrayBuffer> {
  try {
    return Uint8Array.from(read(path))
  } catch (error) {
    throw new InputError(`${errorPrefix && `${errorPrefix}: `}${openError(error, path)}`, { cause: error })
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
