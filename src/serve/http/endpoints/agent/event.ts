/**
 * `/v1/event/…`: user events, which are broadcast by gossip. The list's index is derived from the newest event's ID, so
 * it changes but is not monotonic. Source: agent/event_endpoint.go.
 */

import { NANOS_PER_MS } from '../../../../base/text/units.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { allOf, oneOf } from '../../../../model/acl/denial-sink.ts'
import type { UserEvent } from '../../../../model/cluster/event.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import { jsonBytes, jsonText } from '../../../../wire/json/json.ts'
import { recordIfEmptied } from '../../framework/denials.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, jsonCompact, markFiltered } from '../../framework/exchange.ts'
import { datacenter, readWait, token } from '../../framework/options.ts'
import { authorizer } from '../../framework/permit.ts'
import { ANY_TOKEN, whileAuthorized } from '../../framework/revocation.ts'

/** Maximum wait of a blocking query. */
const WAIT_MS_MAX = 600_000

export async function fireEvent(exchange: Exchange): Promise<HttpResponse> {
  const { rest, params, request, backend } = exchange
  if (rest === '') throw new HttpError(400, 'Missing name')
  const event = await backend.self.fireEvent({
    Name: rest,
    Payload: request.body.length > 0 ? request.body : null,
    NodeFilter: params.get('node'),
    ServiceFilter: params.get('service'),
    TagFilter: params.get('tag'),
    Datacenter: datacenter(exchange),
    Token: token(exchange),
  })
  return jsonCompact(exchange, eventJson(event))
}

export function listEvents(exchange: Exchange): Promise<HttpResponse> {
  return whileAuthorized(exchange, ANY_TOKEN, (signal) => readEvents(exchange, signal))
}

async function readEvents(exchange: Exchange, signal: AbortSignal): Promise<HttpResponse> {
  const { params, backend } = exchange
  const options: QueryOptions = {}
  readWait(exchange, options)
  const known = BigInt(params.get('index') || '0')
  const name = params.get('name')
  const waitMs = (options.MaxQueryTime ?? 0) / NANOS_PER_MS
  const until = backend.now() + Math.min(WAIT_MS_MAX, waitMs > 0 ? waitMs : WAIT_MS_MAX)
  for (let stopping = false; ;) {
    // Resolve the token again, since it may have lost permissions during the wait.
    const can = await authorizer(exchange)
    const found = backend.self.events().filter((event) => name === '' || event.Name === name)
    const events = found.filter((event) => can.allowed('event', 'read', event.Name))
    const index = indexOf(events.at(-1))
    const leftMs = until - backend.now()
    if (known === 0n || index !== known || leftMs <= 0 || signal.aborted || stopping) {
      const response = jsonCompact(exchange, `[${events.map(eventJson).join(',')}]`)
      response.headers.push('X-Consul-Index', String(index))
      recordIfEmptied(exchange, found, events, name === '' ? allOf('event') : oneOf('event', name))
      return markFiltered(response, events.length < found.length, token(exchange))
    }
    const before = backend.self.events().at(-1)
    await backend.self.nextEvent(leftMs, signal)
    // Waking early without a new event means that the agent is stopping.
    stopping = backend.self.events().at(-1) === before && backend.now() < until
  }
}

/**
 * Derives the blocking query index from an event's ID. It is 1 if there is no event, because 0 would make a blocking
 * client poll in a tight loop.
 */
function indexOf(event: UserEvent | undefined): bigint {
  if (event === undefined) return 1n
  const hex = event.ID.replaceAll('-', '')
  return /^[0-9a-f]{32}$/i.test(hex) ? BigInt(`0x${hex.slice(0, 16)}`) ^ BigInt(`0x${hex.slice(16)}`) : 1n
}

function eventJson(event: UserEvent): string {
  const { ID, Name, Payload, NodeFilter, ServiceFilter, TagFilter, Version, LTime } = event
  return `{"ID":${jsonText(ID)},"Name":${jsonText(Name)},"Payload":${jsonBytes(Payload)},"NodeFilter":${jsonText(
    NodeFilter,
  )},"ServiceFilter":${jsonText(ServiceFilter)},"TagFilter":${jsonText(TagFilter)},"Version":${Version},"LTime":${LTime}}`
}
