/** Converts KV values, which are bytes, to editable text: UTF-8 where possible, otherwise base64. */

export interface DisplayValue {
  text: string
  /** The value is shown as base64, because it is not UTF-8 or has control characters. */
  binary: boolean
}

/** All control characters but tab, line feed and carriage return. */
const CONTROL = /[\x00-\x08\x0b\x0c\x0e-\x1f]/

export function toDisplayValue(bytes: Uint8Array): DisplayValue {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    if (!CONTROL.test(text)) return { text, binary: false }
  } catch {
    // Not valid UTF-8.
  }
  return { text: toBase64(bytes), binary: true }
}

/** @throws if a binary value is not valid base64 */
export function bytesOf({ text, binary }: DisplayValue): Uint8Array<ArrayBuffer> {
  if (!binary) return new TextEncoder().encode(text)
  return Uint8Array.from(atob(text.replace(/\s+/g, '')), (char) => char.charCodeAt(0))
}

export function toBase64(bytes: Uint8Array): string {
  let text = ''
  const step = 0x8000
  for (let at = 0; at < bytes.length; at += step) text += String.fromCharCode(...bytes.subarray(at, at + step))
  return btoa(text)
}

export const LANGUAGES = ['text', 'json', 'yaml', 'hcl', 'ini', 'toml', 'xml'] as const
export type Language = (typeof LANGUAGES)[number]

const EXTENSIONS: readonly (readonly [RegExp, Language])[] = [
  [/\.json$/i, 'json'],
  [/\.ya?ml$/i, 'yaml'],
  [/\.(hcl|tf|nomad)$/i, 'hcl'],
  [/\.(ini|properties|env)$/i, 'ini'],
  [/\.toml$/i, 'toml'],
  [/\.xml$/i, 'xml'],
  [/\.txt$/i, 'text'],
]

/** Only starts that leave little doubt: a wrong guess would show a false syntax error. */
const STARTS: readonly (readonly [RegExp, Language])[] = [
  [/^(\{\s*["}]|\[\s*([{"\]]|\[\s*["\d[]|-?[\d.]+\s*(,|\]\s*$)))/, 'json'],
  [/^\[[^\]\r\n]+\]+[ \t]*[\r\n]/, 'ini'],
  [/^(---|%YAML)\s/, 'yaml'],
  [/^<\?xml\s/, 'xml'],
]

/** Detects the language from the key's extension, or else from the start of the value. */
export function languageOf(key: string, text: string): Language {
  const start = text.slice(0, 1000).trimStart()
  const found = EXTENSIONS.find(([name]) => name.test(key)) ?? STARTS.find(([pattern]) => pattern.test(start))
  return found?.[1] ?? 'text'
}

/** @returns the JSON syntax error, if any */
export function syntaxError(language: Language, text: string): string | undefined {
  if (language !== 'json' || text.trim() === '') return undefined
  try {
    JSON.parse(text.replace(/^\ufeff/, ''))
    return undefined
  } catch (error) {
    return (error as Error).message
  }
}
