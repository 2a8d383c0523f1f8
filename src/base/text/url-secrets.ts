/** Redacts the credentials in a URL that a user has configured, so that it can be shown in output and logs. */
import { attempt } from '../attempt.ts'
import { HIDDEN } from './without-password.ts'

/** Suggests that a header, a parameter or a setting holds a secret. */
export const SECRET_NAME = /key|token|secret|password|passwd|credential|authorization|cookie/i
const SECRET_PARAMETER = /auth|pass|pwd|sig|jwt|code|pin/i
/** A switch, a word or an amount, as in `standbyok=true`, `mode=ready` and `lag=10MB`. Any other value may be a key. */
const PLAIN_VALUE = /^(?:.{0,5}|[a-z]{6,10}|\d{1,4}[a-zA-Z]{0,2})$/
const SWITCH = /^(?:true|false|\d{0,3})$/
const PLAIN_FLAG = /^(?:.{0,5}|[a-z_-]{6,16})$/
/** A shorter value under a harmless name may well be an ordinary word of other text, so it counts only with its name. */
const KEY_CHARS_MIN = 16
/** Each is a search through a response. */
const REQUEST_SECRETS_MAX = 32
/** A user of this length with such a password is a key. */
const USER_KEY_CHARS_MIN = 6
const PLACEHOLDER_PASSWORD = /^(?:x?|x-oauth-basic)$/i

/** The scheme, the user info, the host with its port, the path, the query and the fragment. */
const PARTS = /^((?:[a-z][a-z\d+.-]*:)?\/\/|)(?:([^/?#]*)@)?([^/?#]*)([^?#]*)(?:\?([^#]*))?(?:#(.*))?$/is

interface UrlParts {
  scheme: string
  userInfo: string | undefined
  host: string
  path: string
  query: string | undefined
  fragment: string | undefined
}

function partsOf(url: string): UrlParts {
  const [, scheme = '', userInfo, host = '', path = '', query, fragment] = PARTS.exec(url)!
  // An unescaped `/`, `?` or `#` in a password ends the authority early, and leaves an invalid port.
  const at = url.lastIndexOf('@')
  if (userInfo !== undefined || at < 0 || !/^[^[:]*:\d*\D/.test(host))
    return { scheme, userInfo, host, path, query, fragment }
  return { ...partsOf(`//${url.slice(at + 1)}`), scheme, userInfo: url.slice(scheme.length, at) }
}

/**
 * Hides the password, a key in place of the user, and every parameter that may be a key.
 * @param password what stands for the password
 */
export function withoutUrlSecrets(url: string, password = HIDDEN): string {
  return redact(url, password, () => {})
}

/** The secrets of a request that a response may repeat, as error pages and redirects do. */
export function requestSecrets(url: string, headers: Readonly<Record<string, readonly string[]>>): string[] {
  const secrets = new Set<string>()
  redact(url, HIDDEN, (secret) => secrets.add(secret).add(attempt(() => decodeURIComponent(secret)) ?? secret))
  for (const [name, values] of Object.entries(headers))
    if (SECRET_NAME.test(name)) for (const value of values) secrets.add(withoutScheme(value))
  return [...secrets].slice(0, REQUEST_SECRETS_MAX)
}

export function withoutScheme(authorization: string): string {
  return authorization.replace(/^(?:bearer|basic) +/i, '')
}

/** For a webhook, whose path is often its credential. */
export function withoutUrlPath(url: string): string {
  const { scheme, host, path, query } = partsOf(url)
  return scheme + host + (path.length > 1 || query !== undefined ? `/${HIDDEN}` : path)
}

function redact(url: string, password: string, found: (secret: string) => void): string {
  const hide = (secret: string, shown = HIDDEN) => {
    found(secret)
    return shown
  }
  function user(info: string): string {
    const [name, secret = ''] = cut(info, ':')
    if (PLACEHOLDER_PASSWORD.test(secret) && name.length >= USER_KEY_CHARS_MIN) return hide(name)
    return secret === '' ? info : `${name}:${hide(secret, password)}`
  }
  function parameter(text: string): string {
    const [name, value] = cut(text, '=')
    // Base64 ends in `=`.
    if (value === undefined || /^=*$/.test(value)) return PLAIN_FLAG.test(name) ? text : hide(text)
    const isNamed = SECRET_NAME.test(name) || SECRET_PARAMETER.test(name)
    if ((isNamed ? SWITCH : PLAIN_VALUE).test(value)) return text
    return `${name}=${hide(isNamed || value.length >= KEY_CHARS_MIN ? value : text)}`
  }
  const parameters = (mark: string, text: string | undefined) =>
    text === undefined ? '' : mark + text.split('&').map(parameter).join('&')
  const { scheme, userInfo, host, path, query, fragment } = partsOf(url)
  const authority = userInfo === undefined ? host : `${user(userInfo)}@${host}`
  return scheme + authority + path + parameters('?', query) + parameters('#', fragment)
}

function cut(text: string, mark: string): [string, string | undefined] {
  const at = text.indexOf(mark)
  return at < 0 ? [text, undefined] : [text.slice(0, at), text.slice(at + 1)]
}
