/**
 * Shows keys and values to an operator. Anyone with write access to a key controls that text, so nothing that a
 * terminal would interpret is printed as it is.
 */
import { quoteGo } from '../../base/go/quote.ts'
import { bytesFromText, textFromBytes } from '../../base/text/text.ts'
import { isWindows } from '../../host/process/platform/os.ts'

/** Control and format characters, such as ESC and bidirectional overrides, and bytes that are not UTF-8. */
const UNPRINTABLE = /[^\p{L}\p{M}\p{N}\p{P}\p{S} \t]/gu
const PREVIEW_CHARS = 48

/** An unset shell variable leaves an empty argument or none, which must not select every key. */
export const MISSING_PREFIX = 'Missing PREFIX argument. For the whole store, use /'

/** Replaces what is not printable with Go's escapes. */
export function escapeText(text: string): string {
  return text.replace(UNPRINTABLE, (char) => quoteGo(char).slice(1, -1))
}

/** Quotes a key only if it could be misread. */
export function showKey(key: string): string {
  const quoted = quoteGo(key)
  return key === '' || key.includes(' ') || quoted !== `"${key}"` ? quoted : key
}

/** @returns undefined for a binary value: one with a zero byte, or that is not UTF-8 */
export function textOfValue(value: Uint8Array): string | undefined {
  const text = textFromBytes(value)
  return text.includes('\0') || !text.isWellFormed() ? undefined : text
}

/** The start of a value, for one cell of a table. */
export function previewValue(value: Uint8Array): string {
  const text = textOfValue(value)
  if (text === undefined) return `(binary, ${showBytes(value.length)})`
  const head = [...text.slice(0, 2 * PREVIEW_CHARS)].slice(0, PREVIEW_CHARS).join('')
  return head === text ? quoteGo(text) : `${quoteGo(head)}... (${showBytes(value.length)})`
}

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

export function showBytes(bytes: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), UNITS.length - 1)
  return `${Number((bytes / 1024 ** power).toFixed(1))} ${UNITS[power]}`
}

/** As in GNU tools: K and KiB are 1024 bytes, and KB is 1000. */
export function parseSize(text: string): number | undefined {
  const [, number, prefix = '', suffix] = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i?b)?|b)?$/.exec(text.toLowerCase()) ?? []
  if (number === undefined) return undefined
  const power = prefix === '' ? 0 : 'kmgt'.indexOf(prefix) + 1
  const bytes = Math.round(Number(number) * (suffix === 'b' ? 1000 : 1024) ** power)
  return Number.isSafeInteger(bytes) ? bytes : undefined
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

export const singleQuoted = (text: string) => `'${text.replaceAll("'", "'\\''")}'`

/** Quotes a word of a suggested command, so that pasting it into a POSIX shell passes exactly this text. */
export function shellWord(text: string): string {
  if (/^[\w@%+=:,./-]+$/.test(text)) return text
  if (escapeText(text) === text && !text.includes('\t')) return singleQuoted(text)
  const escaped = Array.from(bytesFromText(text), (byte) => {
    const char = String.fromCharCode(byte)
    return /[\w./-]/.test(char) ? char : `\\x${byte.toString(16).padStart(2, '0')}`
  })
  return `$'${escaped.join('')}'`
}

/** A path in a suggested command. On Windows it has backslashes, and cmd.exe knows no single quotes. */
export function shellPath(path: string): string {
  if (!isWindows) return shellWord(path)
  return /^[\w:\\/.~-]+$/.test(path) ? path : `"${path}"`
}
