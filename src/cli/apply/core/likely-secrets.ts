/**
 * Recognizes the keys that an export must not put into Git, although nobody has marked them. A wrong guess costs an edit
 * of the manifest, and a miss cannot be undone. Only evident cases count.
 */
import { textOfFile } from '../../../base/text/file-text.ts'
import type { Key } from './items.ts'

const SECRET_NAME = '(?:passw(?:or)?d|passphrase|secret|token|(?:api|private|secret|access)[_.-]?key(?:_base)?)'
/** A key's name ends in such a word. */
const KEY_NAME = new RegExp(`${SECRET_NAME}$`, 'i')
/** A setting in YAML, JSON, HCL, a properties file or a connection string. */
const SETTING = new RegExp(String.raw`${SECRET_NAME}["']?[ \t]{0,64}[:=][ \t]{0,64}["']?([^\s"',;]{1,64})`, 'gi')
const PRIVATE_KEY = /-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----/
const URL_PASSWORD = /:\/\/[^\s/:@]{0,128}:([^\s/@]{1,128})@/g
/** A password can start with any character, so each of these needs more than one to match. */
const NO_SECRET = new RegExp(
  [
    // A switch, a short number, or the start of a nested section.
    String.raw`^(?:[Tt]rue|TRUE|[Ff]alse|FALSE|yes|no|on|off|null|[Nn]one|\d{0,4}|[|>][+-]?|[{[#]|\{\}|\[\])$`,
    String.raw`^[{[]\s*["'{[]`,
    // A reference to a value that is kept elsewhere.
    String.raw`^(?:[$%#]\{|\$\(|<%|ENC\(|vault:)`,
    String.raw`^(?:\$[A-Z_]+|%[A-Z_]+%|<[^<>]*>)$`,
    '^/(?:etc|run|var|opt|srv|home|root|usr|mnt|tmp|secrets?|vault|config)/',
  ].join('|'),
)

export function isLikelySecret({ name, value }: Key): boolean {
  const text = textOfFile(value)
  if (PRIVATE_KEY.test(text) || (KEY_NAME.test(name) && !NO_SECRET.test(text.trim()))) return true
  return [SETTING, URL_PASSWORD].some((pattern) =>
    [...text.matchAll(pattern)].some(([, each]) => !NO_SECRET.test(each!)),
  )
}
