/**
 * The audit log of the HTTP and gRPC APIs: one event when a request arrives and one when its response is ready. Events
 * have the format that Consul Enterprise documents, plus the query string, a request ID shared by both events, and the
 * identity of a login. Bodies and headers are never logged, and secrets are redacted from everything else.
 */

import { microTime } from '../../../base/logging/log-lines.ts'
import { withoutSecret } from '../../../base/logging/secrets.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { escapeControls } from '../../../base/text/controls.ts'
import type { WallMs } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { HttpRequest } from '../../../host/host.ts'
import { type AclToken, loginIdentityOf } from '../../../model/acl/acl.ts'
import { timeJson } from '../../../wire/json/fields.ts'
import type { Backend } from '../../backend.ts'
import { requestToken } from './options.ts'
import { NO_PARAMS, Params, parseQuery } from './params.ts'

export interface AuditOptions {
  backend: Pick<Backend, 'authorize' | 'date' | 'tokens' | 'log'>
  /** Returns the stored token that an authorizer was built from. */
  bearerOf(authorizer: Authorizer): AclToken | undefined
  /** Returns a new UUID. */
  nextId(): string
  /** Writes one event as JSON. */
  write(event: string): void
}

/** Maximum length of client-controlled strings: path, query and user agent. */
const STRING_CHARS_MAX = 4096

type AuditedRequest = Pick<HttpRequest, 'method' | 'url' | 'remote' | 'header'>

export interface RoutedTarget {
  /** In canonical percent-encoding. */
  path: string
  /** The names of the query parameters that the endpoint reads. */
  parameters(): string[]
}

/** Records the arrival of a request. @returns the function that records the status of its response */
export type Auditor = (request: AuditedRequest, routed?: RoutedTarget) => (status: number) => void

export function makeAuditor(options: AuditOptions): Auditor {
  const { backend, bearerOf, nextId, write } = options
  const { secrets } = backend.log
  /** Caches the `auth` field of events per authorizer. */
  const authCache = new WeakMap<Authorizer, string>()
  const time = makeTimeFormatter()

  function describe(authorizer: Authorizer): string {
    const cached = authCache.get(authorizer)
    if (cached !== undefined) return cached
    const token = bearerOf(authorizer)
    const accessor = authorizer.accessor === undefined ? '' : `"accessor_id":${JSON.stringify(authorizer.accessor)}`
    const more =
      token === undefined
        ? ''
        : `,"description":${escapeControls(JSON.stringify(secrets.redact(token.Description)))},"create_time":${timeJson(token.CreateTime)}`
    const identity = loginIdentityOf(token)
    const login =
      identity === undefined ? '' : `,"identity":${escapeControls(JSON.stringify(secrets.redact(identity)))}`
    const text = `"auth":{${accessor}${more}${login}},`
    authCache.set(authorizer, text)
    return text
  }

  /** Identifies the caller. An unknown token yields an empty accessor ID. */
  function authOf(secret: string): string | Promise<string> {
    try {
      const authorizer = backend.authorize(secret)
      return authorizer instanceof Promise ? authorizer.then(describe, () => UNKNOWN_AUTH) : describe(authorizer)
    } catch {
      return UNKNOWN_AUTH
    }
  }

  function event(stage: string, at: number, auth: string, rest: string): void {
    const created = time(backend.date())
    const payload = `"id":"${nextId()}","version":"1","type":"HTTPEvent","timestamp":"${time(at)}",${auth}${rest}`
    write(`{"created_at":"${created}","event_type":"audit","payload":{${payload},"stage":"${stage}"}}`)
  }

  return (request, routed) => {
    const at = backend.date()
    const secret = secretOf(request)
    const auth = authOf(secret || (backend.tokens?.get('default') ?? ''))
    const requestField = requestJson(request, routed, secret, nextId(), secrets.redact)
    const started = (authField: string) => event('OperationStart', at, authField, requestField)
    if (typeof auth === 'string') started(auth)
    else void auth.then(started)
    return (status) => {
      const done = backend.date()
      const rest = `${requestField},"response":{"status":"${status}"}`
      const ended = (authField: string) => event('OperationComplete', done, authField, rest)
      if (typeof auth === 'string') ended(auth)
      else void auth.then(ended)
    }
  }
}

const UNKNOWN_AUTH = '"auth":{"accessor_id":""},'

/** Returns the request's token secret, or "". */
function secretOf(request: AuditedRequest): string {
  const mark = request.url.indexOf('?')
  const params = mark < 0 ? NO_PARAMS : (parseQuery(request.url.slice(mark + 1)) ?? NO_PARAMS)
  return requestToken({ request, params })
}

function requestJson(
  request: AuditedRequest,
  routed: RoutedTarget | undefined,
  secret: string,
  id: string,
  redactKnown: (text: string) => string,
): string {
  const { method, url, remote } = request
  const text = (value: string) => escapeControls(JSON.stringify(value.slice(0, STRING_CHARS_MAX)))
  const redact = (value: string) => withoutSecret(redactKnown(value), secret)
  const search = url.includes('?') ? url.slice(url.indexOf('?')) : ''
  const target = redact(routed === undefined ? url : routed.path + search)
  const mark = target.indexOf('?')
  const path = text(mark < 0 ? target : target.slice(0, mark))
  const query = mark < 0 ? '' : `,"query":${text(fitQuery(target.slice(mark + 1), routed))}`
  const from = JSON.stringify(joinHostPort(remote.host, remote.port))
  const agent = text(redact(request.header('user-agent') ?? ''))
  const host = text(request.header('host') ?? '')
  return `"request":{"id":"${id}","operation":${text(method)},"endpoint":${path}${query},"remote_addr":${from},"user_agent":${agent},"host":${host}}`
}

/** Maximum length of one parameter in a query that is too long. */
const PARAMETER_CHARS_MAX = 160

/** Reorders a long query so that padding cannot push the parameters that take effect out of the event. */
function fitQuery(query: string, routed: RoutedTarget | undefined): string {
  if (query.length <= STRING_CHARS_MAX || routed === undefined) return query
  const params = parseQuery(query)
  if (params === undefined) return query
  const effective = [...new Set(routed.parameters())]
    .filter((name) => params.has(name))
    .map((name) => new Params([name], [params.get(name).slice(0, PARAMETER_CHARS_MAX)]))
    .map((one) => one.encode().slice(0, PARAMETER_CHARS_MAX))
  return [...effective, `...${query}`].join('&')
}

/** Returns a timestamp formatter that caches its last result: many requests arrive within one millisecond. */
function makeTimeFormatter(): (at: WallMs) => string {
  let last = { at: Number.NaN, text: '' }
  return (at) => {
    if (at !== last.at) last = { at, text: microTime(at) }
    return last.text
  }
}
