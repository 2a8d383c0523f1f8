/** Escapes control characters, with which a text from a client could forge log lines or send commands to a terminal. */

/**
 * Controls except tab, the Unicode line separators, and the raw bytes that 8-bit terminals take for controls (text.ts).
 */
const CONTROL = /[^\P{Cc}\t]|[\u2028\u2029\udc80-\udc9f]/gu
const NAMED: Record<string, string> = { '\n': '\\n', '\r': '\\r' }

/** The result is one line. The escapes are JSON's, so JSON without line breaks stays valid. */
export function escapeControls(text: string): string {
  return text.replace(CONTROL, (char) => NAMED[char] ?? `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

export function escapeControlsInLines(text: string): string {
  return text.split(/\r?\n/).map(escapeControls).join('\n')
}
