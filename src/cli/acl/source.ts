/** Reads text given as a literal, as `@path` or as `-` for stdin, and decodes it like a text file. */
import { textOfFile } from '../../base/file-text.ts'
import type { Io } from '../command-types.ts'
import { readArgument } from '../input.ts'

/** @throws InputError */
export function readTextArgument(io: Io, text = ''): string {
  return textOfFile(readArgument(text, io))
}
