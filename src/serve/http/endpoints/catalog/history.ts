/** `/v1/history`, and the operator's endpoints for it and its notifications. Consul has none of them. */

import { messageOf } from '../../../../base/message-of.ts'
import type { WallMs } from '../../../../base/text/units.ts'
import { parseAge } from '../../../../base/time/age.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { PAGE_EVENTS_MAX, parseEventId } from '../../../../model/catalog/history.ts'
import { kindOf } from '../../../../model/errors.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { done, type Exchange, jsonCompact, pushMeta, refuseNamespace } from '../../framework/exchange.ts'
import { consistencyOf, datacenter, quoteGo, readFilter, readOptions, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

const RFC_3339 = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?(Z|[+-]\d\d:\d\d)$/i

export async function history(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const { params } = exchange
  const args = {
    ...readOptions(exchange),
    ...readFilter(exchange),
    Node: params.get('node'),
    ServiceName: params.get('service'),
    ServiceID: params.get('service-id'),
    PeerName: params.get('peer'),
    Since: readTime(exchange, 'since'),
    Until: readTime(exchange, 'until'),
    After: readId(exchange, 'after'),
    Before: readId(exchange, 'before'),
    Limit: readLimit(exchange),
  }
  if (args.Until !== 0 && args.Until < args.Since) throw badRequest('until is earlier than since')
  try {
    return await callRpc(exchange, 'History.List', args, (_, reply) => {
      const response = jsonCompact(exchange, reply.Page)
      pushMeta(response.headers, reply, consistencyOf(args))
      return response
    })
  } catch (error) {
    throw kindOf(error) === 'invalid-filter' ? badRequest(messageOf(error)) : error
  }
}

export function historyStatus(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  return callRpc(exchange, 'History.Status', readOptions(exchange), (_, { Status }) => jsonCompact(exchange, Status))
}

export async function testNotification(exchange: Exchange): Promise<HttpResponse> {
  const args = { Datacenter: datacenter(exchange), Token: token(exchange), Name: exchange.rest }
  const { Found, Error: error } = await exchange.call('History.Notify', args)
  if (!Found) throw new HttpError(404, `The leader has no destination named ${quoteGo(args.Name.slice(0, 100))}`)
  if (error !== '') throw new HttpError(424, error)
  return done()
}

const invalid = (name: string, text: string, expected: string) =>
  badRequest(`Invalid ${name} ${quoteGo(text.slice(0, 100))}: expected ${expected}`)

/** @returns 0 if the parameter is absent */
function readTime({ params, backend }: Exchange, name: string): WallMs {
  const text = params.get(name)
  if (text === '') return 0
  const time = RFC_3339.test(text) ? Date.parse(text) : backend.date() - (parseAge(text) ?? Number.NaN)
  if (Number.isNaN(time)) throw invalid(name, text, 'a time such as 2026-01-31T12:00:00Z, or an age such as 12h or 7d')
  return Math.max(1, Math.floor(time))
}

function readId({ params }: Exchange, name: string): string {
  const text = params.get(name)
  if (text !== '' && parseEventId(text) === undefined) throw invalid(name, text, 'the ID of an event, or an index')
  return text
}

function readLimit({ params }: Exchange): number {
  const text = params.get('limit')
  const isValid = text === '' || (/^[1-9]\d{0,3}$/.test(text) && Number(text) <= PAGE_EVENTS_MAX)
  if (!isValid) throw invalid('limit', text, `a number from 1 to ${PAGE_EVENTS_MAX}`)
  return Number(text)
}
