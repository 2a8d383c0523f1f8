/**
 * Redacts keys, tokens and passwords anywhere in the configuration, for the HTTP API and the log. Source of the rule:
 * Consul's agent/config/runtime.go (Sanitized), which does not redact passwords.
 */
import { HIDDEN, passwordsIn, withoutPassword } from '../../base/without-password.ts'
import type { Setting } from './settings.ts'

export { HIDDEN } from '../../base/without-password.ts'

const SECRET = /key|token|secret|password|passwd|credential|authorization|cookie/i
/** Names that match the pattern but are not secrets. */
const NOT_SECRET = new Set(['TokenLocality', 'IntroTokenFile'])

export function isSecret(name: string): boolean {
  return SECRET.test(name) && !NOT_SECRET.has(name)
}

/** Whether a join address is a cloud auto-join string. */
export function isDiscovery(address: string): boolean {
  return address.includes('provider=')
}

/** Matches a secret setting such as `secret_access_key=...`. Values may be quoted and contain spaces. */
const SETTING = new RegExp(
  String.raw`([\w.-]*(?:${SECRET.source})[\w.-]*)=("(?:[^"\\]|\\.)*"?|'(?:[^'\\]|\\.)*'?|(?:\\.|[^\s\\])*)`,
  'gi',
)

/** Redacts a join address such as `provider=aws secret_access_key=...`. */
export function redactAddress(address: string): string {
  return withoutPassword(address.replaceAll(SETTING, `$1=${HIDDEN}`))
}

/** Redacts, at any depth, the strings whose name looks like a secret. */
export function redactValue(value: unknown, name = ''): unknown {
  if (Array.isArray(value)) return value.map((each) => redactValue(each, name))
  if (typeof value === 'object' && value !== null) {
    return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, redactValue(inner, key)]))
  }
  if (typeof value !== 'string') return value
  return isSecret(name) ? HIDDEN : withoutPassword(value)
}

/** Names that are definitely secrets. `isSecret` is broader and has false positives. */
const DEFINITE_SECRET =
  /(?:^|[._-])token$|^encrypt$|secret|password|passwd|credential|authorization|cookie|(?:api|access|private)_?key/i
/** The name of the block (`acl.tokens`) whose values are all tokens, whatever their names. */
const TOKENS = 'tokens'

/** Collects all secrets in a configuration, so that they can be redacted from logs. */
export function secretsIn(value: Setting, name = ''): string[] {
  if (Array.isArray(value)) return value.flatMap((each) => secretsIn(each, name))
  // Free-form blocks, such as a proxy's `config`, may contain null.
  if (typeof value === 'object' && value !== null) {
    // A name-value pair of `metrics_proxy.add_headers`.
    const { name: header, value: secret } = value as { [key: string]: Setting | undefined }
    if (typeof header === 'string' && typeof secret === 'string' && isSecret(header)) return [withoutScheme(secret)]
    return Object.entries(value).flatMap(([key, inner]) => secretsIn(inner, name === TOKENS ? 'token' : key))
  }
  if (typeof value !== 'string') return []
  if (DEFINITE_SECRET.test(name)) return [withoutScheme(value)]
  const settings = [...value.matchAll(SETTING)].filter(([, key = '']) => DEFINITE_SECRET.test(key))
  return [...settings.map(([, , secret = '']) => secret.replace(/^(["'])(.*)\1$/, '$2')), ...passwordsIn(value)]
}

function withoutScheme(authorization: string): string {
  return authorization.replace(/^(?:bearer|basic) +/i, '')
}
