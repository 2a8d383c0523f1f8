/**
 * The audit log of the HTTP API: an event when a request comes, and one when its answer is known. They have the form that
 * Consul Enterprise documents, and besides the query, and an id that both events of a request share. Bodies and headers are
 * never told, and secrets are taken out of all else.
 */
import { joinHostPort } from '../../../base/host-port.ts'
import { microTime } from '../../../base/log-lines.ts'
import { withoutSecret } from '../../../base/secrets.ts'
import type { WallMs } from '../../../base/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { HttpHandler, HttpRequest, HttpResponse } from '../../../host/host.ts'
import type { AclToken } from '../../../model/acl.ts'
import { timeJson } from '../../../wire/json/fields.ts'
import type { Backend } from '../../backend.ts'
import { shownToken } from './options.ts'
import { NO_PARAMS, parseQuery } from './params.ts'

export interface AuditOptions {
  backend: Pick<Backend, 'authorize' | 'date' | 'tokens' | 'log'>
  /** The stored token for which an authorizer speaks. */
  bearerOf(can: Authorizer): AclToken | undefined
  /** A new id in the form of a UUID. */
  nextId(): string
  /** One event, as JSON. */
  write(event: string): void
}

/** Of what an asker makes up: path, query, the program's name. */
const TEXT_MAX = 4096

export function audited(handle: HttpHandler, options: AuditOptions): HttpHandler {
  const { backend, bearerOf, nextId, write } = options
  const { secrets } = backend.log
  /** The `auth` of an event, by the rights of the token: worked out once for as long as these hold. */
  const known = new WeakMap<Authorizer, string>()
  const time = makeClock()

  function describe(can: Authorizer): string {
    const found = known.get(can)
    if (found !== undefined) return found
    const token = bearerOf(can)
    const accessor = can.accessor === undefined ? '' : `"accessor_id":${JSON.stringify(can.accessor)}`
    const more =
      token === undefined
        ? ''
        : `,"description":${JSON.stringify(secrets.shown(token.Description))},"create_time":${timeJson(token.CreateTime)}`
    const text = `"auth":{${accessor}${more}},`
    known.set(can, text)
    return text
  }

  /** Who asks. A token that nobody knows says nothing of its bearer. */
  function bearer(secret: string): string | Promise<string> {
    try {
      const can = backend.authorize(secret)
      return can instanceof Promise ? can.then(describe, () => NOBODY) : describe(can)
    } catch {
      return NOBODY
    }
  }

  function event(stage: string, at: number, auth: string, rest: string): void {
    const created = time(backend.date())
    const payload = `"id":"${nextId()}","version":"1","type":"HTTPEvent","timestamp":"${time(at)}",${auth}${rest}`
    write(`{"created_at":"${created}","event_type":"audit","payload":{${payload},"stage":"${stage}"}}`)
  }

  return (request) => {
    const at = backend.date()
    const shown = secretOf(request)
    const auth = bearer(shown || (backend.tokens?.get('default') ?? ''))
    const asked = requestJson(request, shown, nextId(), secrets.shown)
    const started = (who: string) => event('OperationStart', at, who, asked)
    if (typeof auth === 'string') started(auth)
    else void auth.then(started)
    const finish = (response: HttpResponse): HttpResponse => {
      const done = backend.date()
      const rest = `${asked},"response":{"status":"${response.status}"}`
      const ended = (who: string) => event('OperationComplete', done, who, rest)
      if (typeof auth === 'string') ended(auth)
      else void auth.then(ended)
      return response
    }
    const response = handle(request)
    return response instanceof Promise ? response.then(finish) : finish(response)
  }
}

const NOBODY = '"auth":{"accessor_id":""},'

/** "" where none is shown. */
function secretOf(request: HttpRequest): string {
  const mark = request.url.indexOf('?')
  const params = mark < 0 ? NO_PARAMS : (parseQuery(request.url.slice(mark + 1)) ?? NO_PARAMS)
  return shownToken({ request, params })
}

function requestJson(request: HttpRequest, secret: string, id: string, shown: (text: string) => string): string {
  const { method, url, remote } = request
  const text = (value: string) => JSON.stringify(value.slice(0, TEXT_MAX))
  const without = (value: string) => withoutSecret(shown(value), secret)
  const target = without(url)
  const mark = target.indexOf('?')
  const path = text(mark < 0 ? target : target.slice(0, mark))
  const query = mark < 0 ? '' : `,"query":${text(target.slice(mark + 1))}`
  const from = JSON.stringify(joinHostPort(remote.host, remote.port))
  const agent = text(without(request.header('user-agent') ?? ''))
  const host = text(request.header('host') ?? '')
  return `"request":{"id":"${id}","operation":${text(method)},"endpoint":${path}${query},"remote_addr":${from},"user_agent":${agent},"host":${host}}`
}

/** Many requests come within a millisecond. */
function makeClock(): (at: WallMs) => string {
  let last = { at: Number.NaN, text: '' }
  return (at) => {
    if (at !== last.at) last = { at, text: microTime(at) }
    return last.text
  }
}
