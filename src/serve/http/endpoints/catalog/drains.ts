/** `/v1/drains`: takes instances and nodes out of service through any agent. Consul does not have it. */
import { NANOS_PER_MS } from '../../../../base/text/units.ts'
import { parseAge } from '../../../../base/time/age.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import {
  type Drain,
  type DrainOrder,
  drainOrderError,
  type ListedDrain,
  NO_DRAIN_ORDER,
} from '../../../../model/catalog/drain.ts'
import { bool, duration, struct, text } from '../../../../wire/json/decode.ts'
import { readJson } from '../../decode/json-body.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { done, type Exchange, jsonCompact, pushMeta, refuseNamespace } from '../../framework/exchange.ts'
import { consistencyOf, datacenter, quoteGo, readOptions, token } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'

const NAMED_MAX = 10
const SELECTORS = ['Node', 'ServiceName', 'ServiceID', 'Tag'] as const
const TEXTS = { Node: text, ServiceName: text, ServiceID: text, Tag: text, Reason: text, Author: text }
const durationOrDays: typeof duration = (value, at) => {
  const ms = typeof value === 'string' && value.endsWith('d') ? parseAge(value) : undefined
  return ms === undefined ? duration(value, at) : ms * NANOS_PER_MS
}
/** Unknown fields are refused, since a misspelled one would widen the selection. */
const drainOrder = struct<DrainOrder>(
  { ...TEXTS, Duration: durationOrDays, Force: bool, DryRun: bool },
  { type: 'DrainRequest' },
)

export function drains(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  refuseNamespace(exchange)
  if (exchange.method === 'POST') return start(exchange)
  const { params } = exchange
  const args = { ...readOptions(exchange), Node: params.get('node'), ServiceName: params.get('service') }
  return callRpc(exchange, 'Drain.List', args, (_, reply) => {
    const response = jsonCompact(exchange, JSON.stringify(reply.Drains.map(drainJson)))
    pushMeta(response.headers, reply, consistencyOf(args))
    return response
  })
}

async function start(exchange: Exchange): Promise<HttpResponse> {
  const given = await readJson(exchange, drainOrder, (reason) => badRequest(`Request decode failed: ${reason}`))
  // A listed drain of a node has this form, so a program may send it back.
  const isOfNode = given?.ServiceName === '' && given.ServiceID === ''
  const empty = isOfNode ? undefined : SELECTORS.find((field) => given?.[field] === '')
  if (empty !== undefined) throw badRequest(`${empty} is empty. To select by the other fields only, omit it`)
  const order: DrainOrder = { ...NO_DRAIN_ORDER, ...given }
  const problem = drainOrderError(order)
  if (problem !== undefined) throw new HttpError(400, problem)
  const args = { ...order, Datacenter: datacenter(exchange), Token: token(exchange) }
  const { Drains, LastHealthy } = await exchange.call('Drain.Start', args)
  if (LastHealthy.length > 0 && !order.DryRun)
    throw new HttpError(409, `No healthy instance of ${namesOf(LastHealthy)} would remain`)
  if (Drains.length === 0) throw new HttpError(404, 'No instance or node in the catalog matches')
  return jsonCompact(exchange, JSON.stringify({ Drains: Drains.map(drainJson), LastHealthy }))
}

export async function stopDrain(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  if (exchange.rest === '') throw new HttpError(400, 'Missing drain ID')
  const args = { Datacenter: datacenter(exchange), Token: token(exchange), ID: exchange.rest }
  if ((await exchange.call('Drain.Stop', args)).Found) return done()
  throw new HttpError(404, 'Unknown drain ID: it may have ended already')
}

function drainJson(drain: ListedDrain): Drain {
  const { ID, Node, ServiceID, ServiceName, Reason, Author, AccessorID, Identity, Registered } = drain
  const StartedAt = new Date(drain.StartedAt).toISOString()
  const EndsAt = drain.EndsAt === 0 ? null : new Date(drain.EndsAt).toISOString()
  return { ID, Node, ServiceID, ServiceName, Reason, Author, AccessorID, Identity, StartedAt, EndsAt, Registered }
}

function namesOf(services: readonly string[]): string {
  const names = services
    .slice(0, NAMED_MAX)
    .map((name) => (name ? quoteGo(name) : 'a service that the token may not read'))
  return names.join(', ') + (services.length > NAMED_MAX ? ` and ${services.length - NAMED_MAX} more` : '')
}
