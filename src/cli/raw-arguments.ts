/**
 * Handles arguments that are not valid UTF-8. A program receives bytes (execve(2)), but Node decodes them and silently
 * replaces invalid sequences. Commands that pass arguments on as bytes get the originals, in strings that represent
 * invalid bytes as lone surrogates (base/text/text.ts). Other commands reject such an argument, because JSON encoding
 * would change it.
 */
import { readFileSync } from 'node:fs'
import { textFromBytes } from '../base/text/text.ts'

/** Commands that send keys, values or child process arguments as raw bytes. */
const BINARY_SAFE_COMMANDS = new Set(['kv', 'lock', 'watch'])

/**
 * @param argv the arguments without the program name
 * @param line the raw command line, with a NUL after each argument
 * @returns the arguments with their original bytes
 * @throws Error if the command cannot accept an argument that is not UTF-8
 */
export function rawArguments(argv: readonly string[], line = readFileSync('/proc/self/cmdline')): string[] {
  const given = line.subarray(0, -1).toString('latin1').split('\0').slice(-argv.length)
  const raw = given.map((text) => textFromBytes(Buffer.from(text, 'latin1')))
  const changed = raw.findIndex((text, at) => text !== argv[at])
  if (changed < 0 || BINARY_SAFE_COMMANDS.has(argv[0]!)) return raw
  const escaped = given[changed]!.replace(/[^ -~]/g, (char) => `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`)
  throw new Error(`argument ${changed + 1} is not UTF-8 text: "${escaped}"`)
}
