/**
 * `GET /v1/kv-changes/…`: the single changes under a prefix, as server-sent events. See docs/reference/kv.md.
 *
 * The next batch is requested only when the client has read the last one. So a slow reader costs one batch, and its
 * backlog stays in the servers' history. Each batch is authorized again, and a revocation ends the query that waits.
 */
import { bytesFromText, textFromBytes } from '../../../../base/text/text.ts'
import { NANOS_PER_SECOND, type Nanos } from '../../../../base/text/units.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { HistoryGone, IndexedKeyChanges, KeyChangesRequest } from '../../../../model/kv/history.ts'
import { COMPACT } from '../../../../wire/json/json.ts'
import { confirmFeature } from '../../framework/confirm.ts'
import { badRequest, failureOf } from '../../framework/errors.ts'
import { contextOf, type Exchange, refuseNamespace } from '../../framework/exchange.ts'
import { quoteGo, readOptions } from '../../framework/options.ts'
import { EVENT_HEADERS, isTransient, RETRY_MS } from '../../framework/sse.ts'
import { goneResponse, timeOrNull, versionJson } from './history.ts'

/**
 * The position of a quiet feed advances this often. It must keep up with the retention, which the writes to other keys
 * use up too.
 */
const WAIT: Nanos = 5 * NANOS_PER_SECOND
/** Encoding a batch of this size takes a few milliseconds. */
const BATCH_CHANGES = 2048
const CHUNK_CHARS = 64 << 10
const IN_THE_FUTURE = 'the cluster has not reached this index: it may be from another cluster'

/** A position between two changes. With a key, it is inside the index, behind that key. */
type Position = Pick<IndexedKeyChanges, 'Through' | 'ThroughKey'>
type Read = (args: Partial<KeyChangesRequest>) => Promise<IndexedKeyChanges>

const argsAfter = ({ Through, ThroughKey }: Position) => ({ After: Through, AfterKey: ThroughKey })

export async function kvChanges(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const read = reader(exchange)
  const start = startOf(exchange)
  let body: HttpResponse['body']
  try {
    const first = await firstBatch(read, start)
    if (first.Gone !== null) return goneResponse(first.Gone)
    body = encoded(events(exchange, read, start ?? first, first))
  } catch (error) {
    // A browser would not reconnect after an error status.
    if (!isTransient(error)) throw error
    body = `retry: ${RETRY_MS}\n${failureEvent(error)}`
  }
  const response = { status: 200, headers: EVENT_HEADERS.slice(), body, live: typeof body !== 'string' }
  return confirmFeature(response, 'kv-history')
}

function reader(exchange: Exchange): Read {
  const { backend, rest: Key } = exchange
  const { Datacenter, Token, AllowStale, RequireConsistent } = readOptions(exchange)
  const common = { Datacenter, Token, AllowStale, RequireConsistent, Key, Limit: BATCH_CHANGES }
  const context = contextOf(exchange)
  const complete = (args: Parameters<Read>[0]) => ({ ...common, After: 0, AfterKey: '', Now: false, ...args })
  const call: Read = (args) => backend.call('KVS.Changes', complete(args), context)
  return async (args) => {
    const batch = await call(args)
    backend.uses?.replied('stream', exchange.request.remote.host, 'KVS.Changes', complete(args), batch)
    // A follower may not have applied the rule yet, or may have lost its history to an older server's snapshot.
    return AllowStale && batch.Gone !== null ? call({ ...args, AllowStale: false }) : batch
  }
}

async function firstBatch(read: Read, start: Position | undefined): Promise<IndexedKeyChanges> {
  let now = await read({ Now: true })
  if (start === undefined || now.Gone !== null) return now
  // Only the leader can tell a lagging server from a position that never existed.
  if (now.Through < start.Through) now = await read({ Now: true, AllowStale: false })
  if (now.Through >= start.Through) return read(argsAfter(start))
  return { ...now, Gone: { Reason: IN_THE_FUTURE, OldestIndex: 0, OldestTime: 0 } }
}

/** A browser reconnects with the same URL, so `Last-Event-ID` takes precedence. @returns undefined for now */
function startOf({ request, params }: Exchange): Position | undefined {
  const id = request.header('last-event-id') || params.get('after') || params.get('index')
  if (id === '') return undefined
  const [, index, key = ''] = /^(\d{1,15})(?::([\w-]+))?$/.exec(id) ?? []
  if (index === undefined)
    throw badRequest(`Invalid position ${quoteGo(id.slice(0, 100))}: expected an index or the ID of an event`)
  return { Through: Number(index), ThroughKey: textFromBytes(Buffer.from(key, 'base64url')) }
}

/** Needs no escaping in a header, a query or an event. */
function idOf({ Through, ThroughKey }: Position): string {
  if (ThroughKey === '') return String(Through)
  return `${Through}:${Buffer.from(bytesFromText(ThroughKey)).toString('base64url')}`
}

async function* encoded(texts: AsyncIterable<string>): AsyncGenerator<Uint8Array> {
  for await (const text of texts) yield Buffer.from(text)
}

async function* events(
  exchange: Exchange,
  read: Read,
  start: Position,
  first: IndexedKeyChanges,
): AsyncGenerator<string> {
  yield positionEvent(start)
  try {
    let batch = first
    yield* changeEvents(batch)
    while (!exchange.disconnected && !exchange.backend.stopping.aborted) {
      const wait = { MinQueryIndex: Math.max(batch.Through, 1), MaxQueryTime: WAIT, RereadAfterLoss: true }
      batch = await read({ ...argsAfter(batch), Checked: batch.Checked, ...(!batch.More && wait) })
      // The server lags, or the cluster has gone back to an earlier state and will use the position again.
      const isAheadOfServer = batch.Gone === null && batch.Changes === null && batch.Checked === 0
      if (isAheadOfServer) batch = await firstBatch(read, batch)
      if (batch.Gone !== null) return yield goneEvent(batch.Gone)
      if (batch.Changes === null) yield positionEvent(batch)
      else yield* changeEvents(batch)
    }
  } catch (error) {
    if (!exchange.disconnected) yield failureEvent(error)
  }
}

/** The ID of the last change of an index is the index alone. */
function* changeEvents({ Changes, ThroughKey }: IndexedKeyChanges): Generator<string> {
  let text = ''
  for (const [at, change] of (Changes ?? []).entries()) {
    const next = Changes![at + 1]
    const isInside = next === undefined ? ThroughKey !== '' : next.ModifyIndex === change.ModifyIndex
    const id = idOf({ Through: change.ModifyIndex, ThroughKey: isInside ? change.Key : '' })
    text += `id: ${id}\ndata: ${versionJson(change, COMPACT)}\n\n`
    if (next !== undefined && text.length < CHUNK_CHARS) continue
    yield text
    text = ''
  }
}

function positionEvent(position: Position): string {
  return `event: position\nid: ${idOf(position)}\ndata: {"Index":${position.Through}}\n\n`
}

function goneEvent({ Reason, OldestIndex, OldestTime }: HistoryGone): string {
  const fields = `"Reason":${JSON.stringify(Reason)},"OldestIndex":${OldestIndex},"OldestTime":${timeOrNull(OldestTime)}`
  return `event: gone\ndata: {${fields}}\n\n`
}

function failureEvent(error: unknown): string {
  const { status, text } = failureOf(error)
  return `event: failure\ndata: ${JSON.stringify({ Status: status, Reason: text })}\n\n`
}
