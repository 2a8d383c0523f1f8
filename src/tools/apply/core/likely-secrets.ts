/**
 * Recognizes the keys that an export must not put into Git, although nobody has marked them. A wrong guess costs an edit
 * of the manifest, and a miss cannot be undone. Only evident cases count.
 */
import { decodeByMark } from '../../../base/text/file-text.ts'
import type { Key } from './items.ts'

const SECRET_NAME = '(?:passw(?:or)?d|passphrase|secret|token|(?:api|private|secret|access)[_.-]?key(?:_base)?)'
/** A key's name ends in such a word. */
const KEY_NAME = new RegExp(`${SECRET_NAME}$`, 'i')
const ASSIGNMENT = String.raw`${SECRET_NAME}["']?[ \t]{0,64}[:=][ \t]{0,64}`
/** A setting in YAML, JSON, HCL, a properties file or a connection string: its quoted value, or the rest of its line. */
const SETTING = new RegExp(String.raw`${ASSIGNMENT}(?="([^"\n]{0,128})|'([^'\n]{0,128})|(\S.{0,127}))`, 'gi')
/** YAML's value on the following lines. */
const BLOCK = new RegExp(
  String.raw`${ASSIGNMENT}[|>][+-]?(?: {1,8}#.{0,128})?(?:\r?\n){1,4}[ \t]{1,64}(?!\$\{\})\S`,
  'i',
)
const PRIVATE_KEY = /-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----/
const URL_PASSWORD = /:\/\/[^\s/:@[]{0,128}:(?!\d{1,5}\/)([^\s"@]{1,128})@/g

/** A value that is kept elsewhere. A password can start with any character, so a bracket must be closed. */
const REFERENCE =
  /^(?:[$%#]\{[^}]*\}|[$%]\([^)]*\)|<%[^%]*%>|\{\{[^}]*\}\}|ENC\(|vault:|\/(?:etc|run|var|opt|srv|home|root|usr|mnt|tmp|data|secrets?|vault|config)\/)/
/** What is within one, such as a variable's name or a quote, is not part of the text around it. */
const INTERPOLATION = /\$\{[^{}\n]{0,256}\}|\{\{[^{}\n]{0,256}\}\}/g
const JSON_START = /^[{[]\s*["{[]/
/** A value in JSON that is long enough for a password. */
const LONG_STRING = /[:[,]\s{0,64}"[^"]{6,4096}"(?!\s{0,64}:)/
const SWITCHES = ['true', 'false', 'yes', 'no', 'on', 'off', 'null', 'none']
/** A switch, a short number, nothing, a variable or a placeholder. */
const WORD = [
  ...SWITCHES.flatMap((word) => [word, word.toUpperCase(), word[0]!.toUpperCase() + word.slice(1)]),
  String.raw`\d{1,4}|\{\}|\[\]`,
  String.raw`\$(?:[A-Z]+|[A-Z]*_[A-Z_\d]*)|%[A-Z_]+%|<[^<>]*>`,
].join('|')
const WHOLE_WORD = new RegExp(`^(?:${WORD})?$`)
/** Without quotes, a value ends at a separator. There may be a comment or a nested section in its place. */
const NO_BARE_SECRET = new RegExp(
  String.raw`^(?:(?:${WORD}|[|>][+-]?|#)(?:[}\]]*(?:$|[\s"',;])|&\w+=)|[,;]|[{[]\s*(?:$|["'{[]|\w+ ?[:=]))`,
)
/** The quote has closed a text that ends in such a name. */
const AFTER_TEXT = /^(?:\s|[,;)}\]\s]*$)/

const isSecret = (value: string) => !REFERENCE.test(value) && !WHOLE_WORD.test(value)

/** A value may be UTF-16 without a byte-order mark. Without its null bytes, the ASCII in it can be found. */
export const searchableText = (value: Uint8Array): string => decodeByMark(value).replaceAll('\0', '')

export function isLikelySecret({ name, value }: Key): boolean {
  const text = searchableText(value)
  const whole = text.trim()
  if (KEY_NAME.test(name) && isSecret(whole) && (!JSON_START.test(whole) || LONG_STRING.test(whole))) return true
  const settings = text.replaceAll('\\"', '"').replace(INTERPOLATION, '\x24{}')
  if (PRIVATE_KEY.test(text) || BLOCK.test(settings)) return true
  for (const [, password] of text.matchAll(URL_PASSWORD)) if (isSecret(password!)) return true
  for (const [, doubleQuoted, singleQuoted, bare] of settings.matchAll(SETTING)) {
    const found = doubleQuoted ?? singleQuoted ?? bare!
    if (isSecret(found) && !(bare === undefined ? AFTER_TEXT : NO_BARE_SECRET).test(found)) return true
  }
  return false
}
