/**
 * Redacts keys, tokens and passwords anywhere in the configuration, for the HTTP API and the log. Source of the rule:
 * Consul's agent/config/runtime.go (Sanitized), which does not redact passwords.
 */
import { quoteGo } from '../../../base/go/quote.ts'
import { SECRET_NAME, withoutScheme, withoutUrlPath, withoutUrlSecrets } from '../../../base/text/url-secrets.ts'
import { HIDDEN, passwordsIn, withoutArguments, withoutPassword } from '../../../base/text/without-password.ts'
import { commandOf, isDiscovery, isExec, parseArguments } from '../blocks/auto-join.ts'
import type { Setting } from './settings.ts'

export { HIDDEN } from '../../../base/text/without-password.ts'

/** Names that match the pattern but are not secrets. */
const NOT_SECRET = new Set(['TokenLocality', 'IntroTokenFile'])

export function isSecret(name: string): boolean {
  return SECRET_NAME.test(name) && !NOT_SECRET.has(name)
}

/**
 * Matches a secret setting such as `secret_access_key=...`. It is more lenient than `parseArguments`, because an
 * address is logged above all when it is malformed.
 */
const SETTING = new RegExp(
  String.raw`(?<![\w.-])(?=[\w.-]*?(?:${SECRET_NAME.source}))([\w.-]+"?)\s*=\s*("(?:[^"\\]|\\.)*"?|'(?:[^'\\]|\\.)*'?|(?:\\.|[^\s\\])*)`,
  'gis',
)
/** Also matches the words without a key that follow: they are the rest of a value that lacks its quotes. */
const SETTING_AND_REST = new RegExp(String.raw`${SETTING.source}\S*(?:\s+[^\s=]+(?=\s+[^\s=]|\s*$))*`, 'gis')

/** Longer text is hidden whole: API clients choose join addresses. */
const ADDRESS_LENGTH_MAX = 2_048

/** Redacts a join address such as `provider=aws secret_access_key=...`. Any argument of a command may be a secret. */
export function redactAddress(address: string): string {
  if (address.length > ADDRESS_LENGTH_MAX) return HIDDEN
  if (isExec(address)) {
    const [program = '', ...args] = commandOf(address)
    return `exec=${program}${args.length === 0 ? '' : ` ${HIDDEN}`}`
  }
  const args = isDiscovery(address) ? parseArguments(address) : undefined
  if (typeof args !== 'object') return withoutPassword(address.replaceAll(SETTING_AND_REST, `$1=${HIDDEN}`))
  const word = (text: string) => (/^[^\s"=]+$/.test(text) ? text : quoteGo(text))
  const pairs = Object.entries(args).map(([key, value]) => `${word(key)}=${isSecret(key) ? HIDDEN : word(value)}`)
  return withoutPassword(pairs.join(' '))
}

/**
 * Values in which a secret can have any name: the login of a Vault auth method, the headers that a config entry adds,
 * the arguments of an Envoy extension, and raw Envoy configuration.
 */
const OPAQUE = /^(?:params|add|set|arguments|envoy_\w+_(?:json|tpl))$/i
const URL_IN_TEXT = /:\/\/\S+/g

/** Redacts, at any depth, the strings whose name looks like a secret, and the credentials in URLs. */
export function redactValue(value: unknown, name = ''): unknown {
  if (OPAQUE.test(name)) return redactAll(value)
  if (Array.isArray(value)) return value.map((each) => redactValue(each, name))
  if (typeof value === 'object' && value !== null) {
    return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, redactValue(inner, key)]))
  }
  if (typeof value !== 'string') return value
  return isSecret(name) ? HIDDEN : value.replace(URL_IN_TEXT, (url) => `:${withoutUrlSecrets(url.slice(1))}`)
}

/** Redacts every string that is not empty, and keeps the names. */
export function redactAll(value: unknown): unknown {
  if (typeof value === 'string') return value && HIDDEN
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(redactAll)
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, redactAll(inner)]))
}

/** Keeps only the program of a command, which is a list of words or one line. */
export function redactCommand(command: unknown): unknown {
  if (typeof command === 'string') return withoutArguments(command)
  if (!Array.isArray(command)) return redactAll(command)
  return command.map((word, at) => (at === 0 ? redactCommand(word) : HIDDEN))
}

/** The keys of a watch, and of its HTTP handler, that say only what is watched and how. */
const PUBLIC_IN_WATCH = new Set([
  ...['type', 'datacenter', 'prefix', 'service', 'service_id', 'tag', 'state', 'name', 'filter'],
  ...['handler_type', 'method', 'timeout'],
])

/** A watch is free-form, so a key that is unknown or misspelled is redacted too. */
export function redactWatch(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(redactWatch)
  if (typeof value !== 'object' || value === null) return redactAll(value)
  const shown = (key: string, inner: unknown) => {
    if (key === 'http_handler_config') return redactWatch(inner)
    if (key === 'args' || key === 'handler') return redactCommand(inner)
    if (key === 'path' && typeof inner === 'string') return withoutUrlPath(inner)
    return PUBLIC_IN_WATCH.has(key) ? inner : redactAll(inner)
  }
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, shown(key, inner)]))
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
  const settings = settingsIn(value).filter(([key]) => DEFINITE_SECRET.test(key) && !/[_-]file$/.test(key))
  return [...settings.map(([, secret]) => secret), ...passwordsIn(value)]
}

function settingsIn(text: string): [key: string, value: string][] {
  // In a command, the value of an option is the next word or follows "=".
  if (isExec(text)) {
    return commandOf(text).flatMap((word, at, words): [string, string][] =>
      word.startsWith('-') && !word.includes('=') ? [[word, words[at + 1] ?? '']] : settingsMatching(word),
    )
  }
  const args = isDiscovery(text) ? parseArguments(text) : undefined
  return typeof args === 'object' ? Object.entries(args) : settingsMatching(text)
}

function settingsMatching(text: string): [key: string, value: string][] {
  return [...text.matchAll(SETTING)].map(([, key = '', value = '']) => [key, value.replace(/^(["'])(.*)\1$/, '$2')])
}

const LIKE_A_SECRET = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?<![a-z0-9+/])[a-z0-9+/]{22,}={1,2}/gi

/** Hides tokens and keys in an error that quotes an invalid configuration, whose secrets are not known. */
export const withoutLikelySecrets = (text: string): string => text.replace(LIKE_A_SECRET, 'hidden')
