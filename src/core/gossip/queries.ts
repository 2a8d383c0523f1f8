/**
 * Serf queries: a request broadcast to all members, or those that match its filters, which respond directly and
 * optionally through relays. Internal queries (name conflicts, keyring operations) are handled here, others by the
 * pool's owner. Source: docs/internals/serf.md.
 */

import { attempt } from '../../base/attempt.ts'
import type { Level } from '../../base/logging/log.ts'
import type { Random } from '../../base/random.ts'
import { compileGoRegexp, limitedTest } from '../../base/regexp/regexp.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import type { SerfConfig } from './config.ts'
import { QueryRing } from './events.ts'
import { base64, type GossipKeyring } from './keyring.ts'
import type { Memberlist } from './memberlist.ts'
import { poolMember } from './members.ts'
import {
  type Filter,
  FLAG_ACK,
  FLAG_NO_BROADCAST,
  type GossipCodec,
  type KeyResponse,
  type Query,
  type QueryResponse,
  type SerfMessage,
} from './messages.ts'
import type { SerfMeters } from './meters.ts'
import { isUp, protocolMax, targetOf } from './nodes.ts'
import type { Roster, SerfMember } from './roster.ts'
import type { GossipTimers } from './timers.ts'

export const CONFLICT_QUERY = '_serf_conflict'
const PING_QUERY = '_serf_ping'
const INTERNAL = '_serf_'
/** Maximum length of a filter's regular expression, which comes from a peer. Longer ones match nothing. */
const EXPRESSION_MAX = 1024
/** The share of a query's timeout after which gossip has reached all members that it will reach. */
const SPREAD_SHARE = 0.25

export interface QueryParams {
  name: string
  payload: Uint8Array | null
  filters?: Filter[]
  wantAcks?: boolean
  relayFactor?: number
  timeoutMs?: number
  /** Every member must respond, so those that gossip has missed are asked directly. */
  needsAll?: boolean
}

export interface QueryHandlers {
  ack(from: string): void
  response(from: string, payload: Uint8Array | null): void
  done(): void
}

export interface QueriesOptions {
  list: Memberlist
  roster: Roster
  timers: GossipTimers
  codec: GossipCodec
  random: Random
  config: SerfConfig
  keyring: GossipKeyring | undefined
  meters: SerfMeters
  tags(): Readonly<Record<string, string>>
  broadcast(bytes: Uint8Array): void
  /** Called for a query that is not internal to Serf. */
  onQuery(query: Query): void
  keysChanged(): void
  /** Lamport time of the last query before a restart, or 0. */
  latest: number
  log(level: Level, message: string): void
}

interface PendingQuery extends QueryHandlers {
  id: number
  acks: Set<string>
  responses: Set<string>
}

export class Queries {
  readonly ring: QueryRing
  readonly #options: QueriesOptions
  readonly #pending = new Map<number, PendingQuery>()
  #latest: number

  constructor(options: QueriesOptions) {
    this.#options = options
    this.ring = new QueryRing(options.config.queryRing, options.latest)
    this.#latest = options.latest
  }

  /** Lamport time of the last query that matched this node. */
  get latest(): number {
    return this.#latest
  }

  /** Sends a query. @returns an error message, or "" */
  send(params: QueryParams, handlers: QueryHandlers): string {
    const { codec, config, list, random, timers } = this.#options
    const { address, name } = list.options
    const timeoutMs = params.timeoutMs ?? this.defaultTimeoutMs()
    const query: Query = {
      type: 'query',
      LTime: this.ring.clock.time,
      ID: random.int(0x1_0000_0000),
      Addr: address.host,
      Port: address.port,
      SourceNode: name,
      Filters: params.filters === undefined ? null : params.filters.map(codec.encodeFilter),
      Flags: params.wantAcks ? FLAG_ACK : 0,
      RelayFactor: params.relayFactor ?? 0,
      Timeout: Math.round(timeoutMs) * NANOS_PER_MS,
      Name: params.name,
      Payload: params.payload,
    }
    const bytes = codec.encodeSerf(query)
    if (bytes.length > config.queryBytesMax) return `query exceeds limit of ${config.queryBytesMax} bytes`
    const { LTime } = query
    this.ring.clock.increment()
    const responses = new Set<string>()
    this.#pending.set(LTime, { ...handlers, id: query.ID, acks: new Set(), responses })
    if (params.needsAll) this.#repeatToSilent(query, responses, timeoutMs * SPREAD_SHARE)
    timers.after(timeoutMs, () => {
      this.#pending.delete(LTime)
      handlers.done()
    })
    this.receive(query)
    this.#options.broadcast(bytes)
    return ''
  }

  defaultTimeoutMs(): number {
    const { list, config } = this.#options
    return (
      list.options.config.gossipIntervalMs *
      config.queryTimeoutMult *
      Math.ceil(Math.log10(Math.max(1, list.nodes.upCount) + 1))
    )
  }

  /** @returns whether the query is new and must be rebroadcast */
  receive(query: Query): boolean {
    if (!this.ring.accept(query.LTime, query.ID)) return false
    const { meters } = this.#options
    meters.queries.add(1)
    meters.query(query.Name).add(1)
    const rebroadcast = (query.Flags & FLAG_NO_BROADCAST) === 0
    if (!this.#matchesFilters(query)) return rebroadcast
    this.#latest = Math.max(this.#latest, query.LTime)
    if ((query.Flags & FLAG_ACK) !== 0) this.#sendResponse(query, FLAG_ACK, null)
    this.#handle(query)
    return rebroadcast
  }

  respond(query: Query, payload: Uint8Array): string {
    return this.#sendResponse(query, 0, payload)
  }

  handleResponse({ LTime, ID, From, Flags, Payload }: QueryResponse): void {
    const pending = this.#pending.get(LTime)
    if (pending === undefined || pending.id !== ID) return
    const isAck = (Flags & FLAG_ACK) !== 0
    const seen = isAck ? pending.acks : pending.responses
    const { acks, duplicateAcks, responses, duplicateResponses } = this.#options.meters
    if (seen.has(From)) {
      ;(isAck ? duplicateAcks : duplicateResponses).add(1)
      return
    }
    seen.add(From)
    ;(isAck ? acks : responses).add(1)
    if (isAck) pending.ack(From)
    else pending.response(From, Payload)
  }

  /**
   * A member that has seen the query ignores this copy. It must not reach one that joins meanwhile, whose response would
   * count for a missing one, so it goes only to the present members, and they do not pass it on.
   */
  #repeatToSilent(query: Query, responses: ReadonlySet<string>, delayMs: number): void {
    const { codec, list, timers } = this.#options
    const members = list.nodes.all().filter(isUp)
    timers.after(delayMs, () => {
      const copy = codec.encodeSerf({ ...query, Flags: query.Flags | FLAG_NO_BROADCAST })
      for (const node of members) if (isUp(node) && !responses.has(node.name)) list.sendUser(targetOf(node), copy)
    })
  }

  #matchesFilters(query: Query): boolean {
    const { codec, list, tags } = this.#options
    for (const raw of query.Filters ?? []) {
      let filter: Filter | undefined
      try {
        filter = codec.decodeFilter(raw)
      } catch {
        return false
      }
      if (filter === undefined) return false
      if (filter.kind === 'nodes') {
        if (!filter.names.includes(list.options.name)) return false
      } else if (!matches(filter.expr, tags()[filter.tag] ?? '')) return false
    }
    return true
  }

  #handle(query: Query): void {
    if (!query.Name.startsWith(INTERNAL)) {
      this.#options.onQuery(query)
      return
    }
    const response = this.#handleInternal(query)
    if (response === undefined) return
    const error = this.#sendResponse(query, 0, this.#options.codec.encodeSerf(response))
    if (error !== '') this.#options.log('warn', `serf: Failed to respond to query ${query.Name}: ${error}`)
  }

  #handleInternal(query: Query): SerfMessage | undefined {
    switch (query.Name) {
      case PING_QUERY:
        return undefined
      case CONFLICT_QUERY:
        return this.#handleConflict(query)
      case '_serf_install-key':
        return this.#handleKeyChange(query, 'install key', (ring, key) => ring.install(key))
      case '_serf_use-key':
        return this.#handleKeyChange(query, 'change primary key', (ring, key) => ring.use(key))
      case '_serf_remove-key':
        return this.#handleKeyChange(query, 'remove key', (ring, key) => ring.remove(key))
      case '_serf_list-keys':
        return this.#handleListKeys(query)
      default:
        this.#options.log('warn', `serf: Unhandled internal query '${query.Name}'`)
        return undefined
    }
  }

  #handleConflict(query: Query): SerfMessage | undefined {
    const name = new TextDecoder().decode(query.Payload ?? new Uint8Array(0))
    const { list, roster } = this.#options
    if (name === list.options.name) return undefined
    const member = roster.get(name)
    return member === undefined ? undefined : conflictResponse(member)
  }

  /** @param action description for the log */
  #handleKeyChange(
    query: Query,
    action: string,
    change: (ring: GossipKeyring, key: Uint8Array) => string,
  ): KeyResponse {
    const { codec, keyring, keysChanged, log } = this.#options
    const response: KeyResponse = { type: 'keyResponse', Result: false, Message: '', Keys: null, PrimaryKey: '' }
    if (keyring === undefined || keyring.keys.length === 0) {
      response.Message = 'No keyring to modify (encryption not enabled)'
      log('error', `serf: ${response.Message}`)
      return response
    }
    log('info', `serf: Received ${query.Name.slice(INTERNAL.length)} query`)
    try {
      const request = codec.decodeSerf(query.Payload ?? new Uint8Array(0))
      if (request.type !== 'keyRequest') throw new Error('not a key request')
      response.Message = change(keyring, request.Key ?? new Uint8Array(0))
      response.Result = response.Message === ''
      if (response.Result) keysChanged()
      else log('error', `serf: Failed to ${action}: ${response.Message}`)
    } catch {
      response.Message = 'Failed to decode key request'
    }
    return response
  }

  /** Truncates the list of keys to fit into a response. */
  #handleListKeys(query: Query): KeyResponse {
    const { codec, config, keyring, log } = this.#options
    const response: KeyResponse = { type: 'keyResponse', Result: false, Message: '', Keys: null, PrimaryKey: '' }
    if (keyring === undefined || keyring.keys.length === 0) {
      response.Message = 'Keyring is empty (encryption not enabled)'
      log('error', `serf: ${response.Message}`)
      return response
    }
    log('info', 'serf: Received list-keys query')
    const all = keyring.keys.map(base64)
    response.Result = true
    response.PrimaryKey = all[0]!
    for (let count = all.length; count >= 0; count--) {
      response.Keys = all.slice(0, count)
      if (count < all.length)
        response.Message = `truncated key list response, showing first ${count} of ${all.length} keys`
      const inner = codec.encodeSerf(response)
      if (this.#encoded(query, 0, inner).length <= config.queryResponseBytesMax) break
    }
    return response
  }

  #encoded({ LTime, ID }: Query, Flags: number, Payload: Uint8Array | null): Uint8Array {
    const From = this.#options.list.options.name
    return this.#options.codec.encodeSerf({ type: 'queryResponse', LTime, ID, From, Flags, Payload })
  }

  /** @returns an error message, or "" */
  #sendResponse(query: Query, flags: number, payload: Uint8Array | null): string {
    const { codec, config, list, roster } = this.#options
    const bytes = this.#encoded(query, flags, payload)
    if (bytes.length > config.queryResponseBytesMax) {
      return `response exceeds limit of ${config.queryResponseBytesMax} bytes`
    }
    const { SourceNode, Addr: host, Port: port } = query
    if (SourceNode === list.options.name) {
      // Deliver the response to this node's own query locally.
      const response = codec.decodeSerf(bytes)
      if (response.type === 'queryResponse') this.handleResponse(response)
      return ''
    }
    if (host === '' || port === 0) return 'query has no return address'
    list.sendUser({ host, port, name: SourceNode }, bytes)
    const { RelayFactor } = query
    if (RelayFactor === 0 || roster.count('alive') < RelayFactor + 1) return ''
    const relay = codec.encodeSerf({
      type: 'relay',
      DestAddr: { IP: host, Port: port },
      DestName: SourceNode,
      body: bytes,
    })
    const relays = list.nodes.pick(
      RelayFactor,
      (node) => node.name !== list.options.name && isUp(node) && protocolMax(node) >= 5,
    )
    for (const node of relays) list.sendUser(targetOf(node), relay)
    return ''
  }
}

function conflictResponse(member: SerfMember): SerfMessage {
  return { type: 'conflictResponse', ...poolMember(member) }
}

/** Unanchored match in linear time, since the expression is untrusted. An invalid expression matches nothing. */
function matches(expression: string, value: string): boolean {
  if (expression.length > EXPRESSION_MAX) return false
  return attempt(() => limitedTest(compileGoRegexp(expression))(value)) ?? false
}
