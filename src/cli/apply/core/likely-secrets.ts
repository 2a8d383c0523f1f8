/**
 * Recognizes the keys that an export must not put into Git, although nobody has marked them. A wrong guess costs an edit
 * of the manifest, and a miss cannot be undone. Only evident cases count.
 */
import { textOfFile } from '../../../base/text/file-text.ts'
import type { Key } from './items.ts'

const SECRET_NAME = '(?:passw(?:or)?d|passphrase|secret|token|(?:api|private|secret|access)[_.-]?key)'
/** A key's name ends in such a word. */
const KEY_NAME = new RegExp(`${SECRET_NAME}$`, 'i')
/** A setting in YAML, JSON, HCL, a properties file or a connection string. */
const SETTING = new RegExp(String.raw`${SECRET_NAME}["']?[ \t]{0,64}[:=][ \t]{0,64}["']?([^\s"',;]{1,64})`, 'gi')
const PRIVATE_KEY = /-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----/
const URL_PASSWORD = /:\/\/[^\s/:@]{0,128}:([^\s/@]{1,128})@/g
/** A switch, a short number, a nested section, a file, or a reference to a value that is kept elsewhere. */
const NO_SECRET = /^(?:(?:true|false|yes|no|on|off|null|none|\d{0,4})$|[$%{[<#/|>]|ENC\(|vault:)/i

export function isLikelySecret({ name, value }: Key): boolean {
  const text = textOfFile(value)
  if (PRIVATE_KEY.test(text) || (KEY_NAME.test(name) && !NO_SECRET.test(text.trim()))) return true
  return [SETTING, URL_PASSWORD].some((pattern) =>
    [...text.matchAll(pattern)].some(([, each]) => !NO_SECRET.test(each!)),
  )
}
