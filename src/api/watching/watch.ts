/**
 * Watches: blocking queries in a loop, which call a handler whenever the result changes. This file has the watch types
 * with their parameters, and the loop. Source: Consul's api/watch.
 */
import type { Field } from '../../model/fields.ts'
import { ApiError, bodyText, type Caller, escapePath, type Parameters } from '../transport/client.ts'
import {
  CHECKS,
  EVENTS,
  INSTANCES,
  NODES,
  PAIR,
  PAIRS,
  type Plain,
  parsePlain,
  SERVICE,
  SERVICES,
  shaped,
  writePlain,
} from './watch-shapes.ts'

export type { Plain } from './watch-shapes.ts'
export { writePlain } from './watch-shapes.ts'

export class WatchError extends Error {
  override name = 'WatchError'
}

/** A watch, compiled from its parameters. */
export interface WatchPlan {
  type: string
  datacenter?: string
  token?: string
  /** Parameters that the watch type does not use but the caller of `parseWatch` allowed, by name. */
  rest: Record<string, Plain>
  view: View
}

interface View {
  path: string
  parameters: Parameters
  /** Converts the response body to the handler's input. */
  read(body: Plain): Plain
  /** If set, a 404 is a valid result with this value. */
  missing?: Plain
  /** Blocks on the content hash instead of the index. */
  byHash?: boolean
  /** Each response lists all events, so those already seen are removed. */
  events?: boolean
}

/** Consumes parameters one by one. Any that remain are invalid. */
class ParamReader {
  readonly remaining: Map<string, Plain>
  constructor(params: Readonly<Record<string, Plain>>) {
    this.remaining = new Map(Object.entries(params))
  }
  string(name: string): string {
    const value = this.#take(name)
    if (value === undefined) return ''
    if (typeof value !== 'string') throw new WatchError(`Expecting ${name} to be a string`)
    return value
  }
  boolean(name: string): boolean {
    const value = this.#take(name)
    if (value === undefined) return false
    if (typeof value !== 'boolean') throw new WatchError(`Expecting ${name} to be a boolean`)
    return value
  }
  strings(name: string): string[] {
    const value = this.#take(name)
    if (value === undefined) return []
    if (typeof value === 'string') return [value]
    if (!Array.isArray(value)) throw new WatchError(`Expecting ${name} to be a string or []string`)
    return value.map((item, i) => {
      if (typeof item !== 'string') throw new WatchError(`Index ${i} of ${name} expected to be string`)
      return item
    })
  }
  #take(name: string): Plain | undefined {
    const value = this.remaining.get(name)
    this.remaining.delete(name)
    return value
  }
}

const as = (shape: Field) => (body: Plain) => shaped(body, shape)

/** The parameters shared by list watches. */
function listParameters(reader: ParamReader): Parameters {
  return { stale: reader.boolean('stale'), filter: reader.string('filter') || undefined }
}

const KINDS: Record<string, (reader: ParamReader) => View> = {
  key(reader) {
    const parameters = { stale: reader.boolean('stale') }
    const key = reader.string('key')
    if (key === '') throw new WatchError('Must specify a single key to watch')
    const first = (body: Plain) => shaped(Array.isArray(body) ? body[0] : null, PAIR)
    return { path: `/v1/kv/${escapePath(key)}`, parameters, read: first, missing: null }
  },
  keyprefix(reader) {
    const parameters = { stale: reader.boolean('stale'), recurse: true }
    const prefix = reader.string('prefix')
    if (prefix === '') throw new WatchError('Must specify a single prefix to watch')
    return { path: `/v1/kv/${escapePath(prefix)}`, parameters, read: as(PAIRS), missing: null }
  },
  services: (reader) => ({
    path: '/v1/catalog/services',
    parameters: listParameters(reader),
    read: as(SERVICES),
  }),
  nodes: (reader) => ({ path: '/v1/catalog/nodes', parameters: listParameters(reader), read: as(NODES) }),
  service(reader) {
    const common = listParameters(reader)
    const service = reader.string('service')
    if (service === '') throw new WatchError('Must specify a single service to watch')
    const tag = reader.strings('tag')
    const passing = reader.boolean('passingonly')
    const parameters = { ...common, tag: tag.length === 0 ? undefined : tag, passing: passing ? '1' : undefined }
    return { path: `/v1/health/service/${escapePath(service)}`, parameters, read: as(INSTANCES) }
  },
  checks(reader) {
    const parameters = listParameters(reader)
    const service = reader.string('service')
    const state = reader.string('state')
    if (service !== '' && state !== '') throw new WatchError('Cannot specify service and state')
    const path =
      service === '' ? `/v1/health/state/${escapePath(state || 'any')}` : `/v1/health/checks/${escapePath(service)}`
    return { path, parameters, read: as(CHECKS) }
  },
  event: (reader) => ({
    path: '/v1/event/list',
    parameters: { name: reader.string('name') || undefined },
    read: as(EVENTS),
    events: true,
  }),
  connect_roots: () => ({ path: '/v1/agent/connect/ca/roots', parameters: {}, read: (body) => body }),
  connect_leaf: (reader) => ({
    path: `/v1/agent/connect/ca/leaf/${escapePath(reader.string('service'))}`,
    parameters: {},
    read: (body) => body,
  }),
  agent_service: (reader) => ({
    path: `/v1/agent/service/${escapePath(reader.string('service_id'))}`,
    parameters: {},
    read: as(SERVICE),
    byHash: true,
  }),
}

/**
 * @param allowed names of extra parameters to return in `rest`
 * @throws WatchError for invalid parameters
 */
export function parseWatch(params: Readonly<Record<string, Plain>>, allowed: readonly string[] = []): WatchPlan {
  const reader = new ParamReader(params)
  const datacenter = reader.string('datacenter') || undefined
  const token = reader.string('token') || undefined
  const type = reader.string('type')
  if (type === '') throw new WatchError('Watch type must be specified')
  const kind = Object.hasOwn(KINDS, type) ? KINDS[type] : undefined
  if (kind === undefined) throw new WatchError(`Unsupported watch type: ${type}`)
  const view = kind(reader)
  const rest: Record<string, Plain> = {}
  for (const name of allowed) {
    const value = reader.remaining.get(name)
    if (value !== undefined) rest[name] = value
    reader.remaining.delete(name)
  }
  if (reader.remaining.size > 0) throw new WatchError(`Invalid parameters: [${[...reader.remaining.keys()].join(' ')}]`)
  return { type, datacenter, token, rest, view }
}

const RETRY_MS = 5_000
const RETRY_MS_MAX = 180_000

export interface WatchRun {
  /** Continues an earlier run, whose last change had this index, and this value as `writePlain` encodes it. */
  after?: { index: string; encoded: string } | undefined
  signal: AbortSignal
  /** Called on each change. The next query starts after it resolves. */
  changed(index: string, value: Plain): Promise<void>
  failed(error: unknown, retryMs: number): void
  /** Resolves after `ms`, or as soon as the signal aborts. */
  pause(ms: number, signal: AbortSignal): Promise<void>
}

/** Runs until the signal aborts. */
export async function runWatch(caller: Caller, plan: WatchPlan, run: WatchRun): Promise<void> {
  const { signal } = run
  let waitIndex = run.after?.index ?? ''
  let last = run.after?.encoded
  for (let failures = 0; !signal.aborted;) {
    try {
      const found = await fetchView(caller, plan, waitIndex, signal)
      if (signal.aborted) return
      failures = 0
      if (waitIndex !== '' && found.waitIndex === waitIndex) continue
      const first = waitIndex === ''
      // Accept a lower index too: it means that the state was restored, and the next query must not wait for the old
      // one.
      waitIndex = found.waitIndex
      const encoded = writePlain(found.value)
      if (!first && encoded === last) continue
      last = encoded
      await run.changed(plan.view.byHash ? '0' : waitIndex, found.value)
    } catch (error) {
      if (signal.aborted) return
      failures += 1
      waitIndex = ''
      const retryMs = Math.min(RETRY_MS * failures * failures, RETRY_MS_MAX)
      run.failed(error, retryMs)
      await run.pause(retryMs, signal)
    }
  }
}

/** Runs one blocking query. Indexes are strings, because event indexes use all 64 bits. */
async function fetchView(
  caller: Caller,
  { view, datacenter, token }: WatchPlan,
  waitIndex: string,
  signal: AbortSignal,
): Promise<{ waitIndex: string; value: Plain }> {
  const waiting = waitIndex === '' || waitIndex === '0' ? {} : view.byHash ? { hash: waitIndex } : { index: waitIndex }
  const response = await caller.send(
    'GET',
    view.path,
    { datacenter, token, signal },
    { ...view.parameters, ...waiting },
  )
  const found = response.header(view.byHash ? 'X-Consul-Contenthash' : 'X-Consul-Index') ?? '0'
  if (response.status === 404 && view.missing !== undefined) return { waitIndex: found, value: view.missing }
  if (response.status !== 200) throw new ApiError(response.status, bodyText(response))
  const value = view.read(parsePlain(bodyText(response)))
  return { waitIndex: found, value: view.events && Array.isArray(value) ? newEvents(value, waitIndex) : value }
}

function newEvents(events: Plain[], waitIndex: string): Plain[] {
  const seen = events.findIndex((event) => eventIndex((event as { ID: string }).ID) === waitIndex)
  return events.slice(seen + 1)
}

/** The agent derives an event's index by XORing the two halves of its ID. */
function eventIndex(id: string): string {
  const digits = id.replaceAll('-', '')
  if (!/^[0-9a-f]{32}$/i.test(digits)) return ''
  return String(BigInt(`0x${digits.slice(0, 16)}`) ^ BigInt(`0x${digits.slice(16)}`))
}
