/** Converts KV values, which are bytes, to editable text: UTF-8 where possible, otherwise base64. */

export interface DisplayValue {
  text: string
  /** The value is shown as base64, because it is not UTF-8 or has bytes that an editor would not preserve. */
  binary: boolean
}

export function toDisplayValue(bytes: Uint8Array): DisplayValue {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    // A text area converts carriage returns to line feeds and drops control characters.
    const isEditable = [...text].every((char) => char >= ' ' || char === '\n' || char === '\t')
    if (isEditable) return { text, binary: false }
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

export type Language = 'text' | 'json' | 'yaml' | 'hcl'

/** Detects the language from the key's extension, or else from the start of the value. */
export function languageOf(key: string, text: string): Language {
  const extension = /\.(json|ya?ml|hcl|tf)$/i.exec(key)?.[1]?.toLowerCase()
  if (extension !== undefined) return extension === 'json' ? 'json' : extension.startsWith('y') ? 'yaml' : 'hcl'
  if (/^\s*[[{]/.test(text)) return 'json'
  return /^---\s/.test(text) ? 'yaml' : 'text'
}

/** @returns the JSON syntax error, if any */
export function syntaxError(language: Language, text: string): string | undefined {
  if (language !== 'json' || text.trim() === '') return undefined
  try {
    JSON.parse(text)
    return undefined
  } catch (error) {
    return (error as Error).message
  }
}
