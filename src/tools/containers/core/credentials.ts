/**
 * Recognizes credentials in what the sync would publish: Traefik's labels, and the output of checks. A label that counts
 * costs its container all routes, so those rules are narrow. Output only loses a word, so its rules are wide.
 */
import { SECRET_LENGTH_MIN } from '../../../base/logging/secrets.ts'
import { HIDDEN } from '../../../base/text/without-password.ts'

const SECRET_WORD =
  /authorization|cookie$|passw|passphrase|secret|token|credential|(api|private|access|signing|auth|bypass).?key/i
/** These suggest a secret only as the whole name of a parameter, in a URL or a rule. */
const SECRET_PARAMETER = /^(key|auth|pass|pwd|sig|signature|jwt)$/i
/** Such a parameter makes a choice, as in `auth=sso`. */
const CHOICE = /^(key|auth)=[a-z]{1,10}$/
/** An empty value removes a header, and the others are switches. */
const HARMLESS_VALUE = /^(|true|false|yes|no|on|off|0|1)$/i

/** The options that hold a credential. */
const CREDENTIAL_OPTIONS = [/^(basic|digest)auth\.users(\[|$)/, /\.tls\.key$/, /^plugin\..*(key|keys|users)(\[|$)/]
/** The options whose names the user chooses. */
const FREE_OPTIONS =
  /^(headers\.custom(request|response)headers|loadbalancer\.healthcheck\.headers|plugin|ratelimit\.redis)\./
/** Every visitor receives it. */
const RESPONSE_COOKIE = /^headers\.customresponseheaders\..*cookie$/
const AUTHORIZATION_VALUE = /^(bearer|basic) [\w.~+/-]{8,}=*$/i
const PRIVATE_KEY = /-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----/
/** Everyone is `git` in the URL of a repository. */
const URL_WITH_USER = /:\/\/(?!git@)[^/\s@]{1,512}@/
/** A value that starts with one of the excluded characters is a pattern, or stands for a part of the request. */
const URL_PARAMETER = /[?&;]([\w.-]{1,256})=(?![$({[.\\])(?=([^&;\s`"]{1,16}))/g
const LISTED_HEADER = /(?:^|\|\|)([^:|]{1,256}):[^|]/g
/** A rule's matcher, with its name and value. Traefik 2 has both in one string, as ``Query(`a=b`)``. */
const MATCHER = /(?:headers?|query)(regexp)?\(\s?[`"]([^`"=]{1,256})(?:=|[`"]\s*,\s*[`"])?(?=([^`]{0,512}))/gi
/** All of a pattern but its own letters and digits: flags, classes, counts, escapes, and an `Authorization`'s scheme. */
const PATTERN_SYNTAX = /\(\?\w{1,4}\)|\[[^[\]]*\]|\{[\d,]+\}|\\.|b?(asic|earer)|[\W_]/gi
/** A pattern with no more of them tests only the form of a value, as `^Bearer sk-` does. */
const PREFIX_CHARS_MAX = 3
/** The options that can name a file, which then holds the secret. */
const FILE_OPTION = /(file|\.tls\.key)$/
const PATH = /^[\w.-]*(\/[\w.-]+)+$/

/** @param option the end of the key in lower case, after the name of its middleware, router or service */
export function holdsCredential({ key, option, value }: { key: string; option: string; value: string }): boolean {
  if (HARMLESS_VALUE.test(value) || (FILE_OPTION.test(option) && PATH.test(value))) return false
  if (urlHoldsCredential(value) || PRIVATE_KEY.test(value)) return true
  // Traefik 1 has no sections, as in `traefik.frontend.auth.basic.users`.
  if (/\.auth\.(basic|digest)(\.users)?$/i.test(key)) return true
  if (/\.customrequestheaders$/i.test(key))
    return [...value.matchAll(LISTED_HEADER)].some(([, name]) => SECRET_WORD.test(name!))
  if (CREDENTIAL_OPTIONS.some((pattern) => pattern.test(option))) return true
  if (FREE_OPTIONS.test(option))
    return AUTHORIZATION_VALUE.test(value) || (SECRET_WORD.test(option) && !RESPONSE_COOKIE.test(option))
  // Redis's command, in a TCP health check.
  if (option === 'loadbalancer.healthcheck.send') return /^auth \S/i.test(value)
  return option === 'rule' && [...value.matchAll(MATCHER)].some(matchesSecret)
}

function matchesSecret([, isPattern, name, value]: RegExpExecArray): boolean {
  if (!isSecret(name!, value!)) return false
  return !isPattern || value!.replace(PATTERN_SYNTAX, '').length > PREFIX_CHARS_MAX
}

/** Whether a URL or a path in the text has a user, or a parameter whose name suggests a secret. */
export function urlHoldsCredential(text: string): boolean {
  // A parameter can hold another URL.
  const decoded = text.replace(/%([2-7][0-9a-f])/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  const hasSecret = (form: string) =>
    URL_WITH_USER.test(form) || [...form.matchAll(URL_PARAMETER)].some(([, name, value]) => isSecret(name!, value!))
  return hasSecret(text) || (decoded !== text && hasSecret(decoded))
}

const isSecretName = (name: string) => SECRET_WORD.test(name) || SECRET_PARAMETER.test(name)
const isSecret = (name: string, value: string) =>
  isSecretName(name) && !HARMLESS_VALUE.test(value) && !CHOICE.test(`${name}=${value}`)

const SCHEME_END = /:\/\//g
/** A password that is not escaped can hold any character, and a user can be an email address. */
const USER_INFO = /^(?:[^\s/:]*:\S*|[^\s/]+)@/
const USER_INFO_CHARS_MAX = 770
/** The name in `name=value`, `Name: value` or `"name": "value"`, with the scheme if it is an `Authorization`. */
const VALUE_NAME = /(?<![\w-])([\w-]{1,256})(?:=["']?|["']?: ?["']?)(?:(?:bearer|basic) )?/gi
const VALUE = /[^\s&"']*/y
const SECRET_VARIABLE = /_(pass|pwd|key)$/i

type Span = readonly [start: number, end: number]

/**
 * Every rule reads the original output, because one rule's replacement can remove what another would recognize.
 * @param variables the container's, as `NAME=VALUE`: a check can print one without its name
 */
export function withoutCredentials(output: string, variables: readonly string[] = []): string {
  const isHidden = new Uint8Array(output.length)
  for (const spans of [userInfoSpans(output), variableSpans(output, variables), namedValueSpans(output)])
    for (const [start, end] of spans) isHidden.fill(1, start, end)
  let redacted = ''
  for (let i = 0; i < output.length; i++) {
    if (!isHidden[i]) redacted += output[i]
    else if (!isHidden[i - 1]) redacted += HIDDEN
  }
  return redacted
}

function* userInfoSpans(text: string): Generator<Span> {
  for (const { 0: separator, index } of text.matchAll(SCHEME_END)) {
    const start = index + separator.length
    const [userInfo] = USER_INFO.exec(text.slice(start, start + USER_INFO_CHARS_MAX)) ?? []
    if (userInfo !== undefined) yield [start, start + userInfo.length - '@'.length]
  }
}

function* variableSpans(text: string, variables: readonly string[]): Generator<Span> {
  for (const variable of variables) {
    const [, name = '', value = ''] = /^(\w+)=(.*)$/s.exec(variable) ?? []
    const holdsSecret = (SECRET_WORD.test(name) || SECRET_VARIABLE.test(name)) && value.length >= SECRET_LENGTH_MIN
    if (!holdsSecret) continue
    for (let start = text.indexOf(value); start >= 0; start = text.indexOf(value, start + value.length))
      yield [start, start + value.length]
  }
}

function* namedValueSpans(text: string): Generator<Span> {
  let end = 0
  for (const { 0: label, 1: name, index } of text.matchAll(VALUE_NAME)) {
    if (index < end || !isSecretName(name!)) continue
    const start = index + label.length
    VALUE.lastIndex = start
    end = start + VALUE.exec(text)![0].length
    yield [start, end]
  }
}
