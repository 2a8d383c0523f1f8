/**
 * Serves a client agent's blocking and cached `Health.ServiceNodes` queries from event streams, with one subscription
 * per service and token. All other calls go to the servers as RPCs, and so do these if streaming is unavailable.
 * Source: Consul's agent/rpcclient/health (health.go), agent/submatview (store.go).
 */

import { BoundedCache } from '../../base/bounded-cache.ts'
import { sizeOf } from '../../base/heap-size.ts'
import { type Limit, limitReporter } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import { type Millis, NANOS_PER_MS } from '../../base/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import { type Selection, selectionOf } from '../../core/methods/catalog/health.ts'
import { fold } from '../../core/store/engine/tables.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { runInSlices } from '../../host/run-slices.ts'
import type { ServiceSpecificRequest } from '../../model/catalog/catalog.ts'
import type { IndexedCheckServiceNodes } from '../../model/catalog/health-methods.ts'
import { SERVICE_HEALTH, SERVICE_HEALTH_CONNECT } from '../../model/catalog/subscribe.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import { frame, GRPC_HEADERS } from '../../wire/grpc/frames.ts'
import { SUBSCRIBE_PATH, subscribeRequest } from '../../wire/grpc/subscribe.ts'
import { encode } from '../../wire/protobuf/protobuf.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Router } from '../dispatch/router.ts'
import { CONSISTENT } from '../rpc/rollback.ts'
import { Materializer, type MaterializerDeps, type Upstream } from './materializer.ts'
import { makePeers } from './peers.ts'
import { makeSlices } from './slices.ts'

/** An unused subscription is closed after this long. */
const IDLE_MS: Millis = 20 * 60_000
const SWEEP_MS: Millis = 60_000
/**
 * Maximum number of subscriptions, within a server's stream limit per connection. Further services use blocking
 * queries.
 */
const SUBSCRIPTIONS_MAX = 8_000
const SUBSCRIPTIONS: Limit = {
  name: 'max_subscriptions',
  message: 'too many subscriptions: falling back to blocking queries; spread watches over more agents',
}
/** Queries with a longer token and name are not streamed: a server would hold them long after the client has gone. */
const KEY_LENGTH_MAX = 1_024
/** The heap cost of a subscription, besides its instances. */
const SUBSCRIPTION_BYTES = 8 << 10
/** Minimum time for which blocking queries are used after streaming has failed. */
const FALLBACK_MS: Millis = 5_000
/** A server without streaming is tried again after this long, or sooner if there is a gossip event about it. */
const UNSUPPORTED_MS: Millis = 60_000

export interface StreamedHealthDeps {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'dial' | 'random' | 'metrics'>
  config: Pick<RuntimeConfig, 'datacenter' | 'defaultQueryTime' | 'maxQueryTime'>
  /** Makes RPCs to servers. */
  caller: Caller
  router: Pick<Router, 'of' | 'failed'>
  log: Log
}

/** Streams on a given server, for agent/views. They share the connections, but not the limit, of blocking queries. */
export interface Streams {
  /** False if the server is known to lack streaming. */
  supports(server: ServerInfo): boolean
  /** The materializer stops when its stream ends. The caller must stop it otherwise. */
  subscribe(server: ServerInfo, args: ServiceSpecificRequest): Materializer
  /** Makes a round trip on the connection of the server's streams, and closes that after the timeout. */
  ping(server: ServerInfo, timeoutMs: Millis): Promise<void>
}

export interface StreamedHealth extends Streams {
  caller: Caller
  /**
   * Reports a gossip event about a server.
   * @param gone whether the server has failed or left
   */
  onServerEvent(server: ServerInfo, gone: boolean): void
  stop(): void
}

interface Subscription {
  key: string
  materializer: Materializer
  /** The index of the view whose size the cache knows. */
  measuredAt: number
}

export function streamedHealth({ host, config, caller, router, log }: StreamedHealthDeps): StreamedHealth {
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const subscriptions = new BoundedCache<Subscription>(
    {},
    { isInUse: ({ materializer }) => materializer.watched, onEvict: ({ materializer }) => materializer.stop() },
  )
  /** Servers without streaming, by name, with the time until which they are skipped. */
  const unsupportedUntil = new Map<string, number>()
  const peers = makePeers(host)
  const begin = makeSlices(host)
  let cancelSweep: Cancel | undefined
  let stopped = false

  const supports = ({ name }: ServerInfo) => (unsupportedUntil.get(name) ?? 0) <= host.now()
  const upstream: Upstream = {
    peers,
    servers: () => router.of(config.datacenter).filter((server) => !server.failed && supports(server)),
    failed: router.failed,
    unsupported({ name }) {
      if (!unsupportedUntil.has(name))
        log.info('server does not support streaming, falling back to blocking queries', { server: name })
      unsupportedUntil.set(name, host.now() + UNSUPPORTED_MS)
    },
    // Any consistent read will do. This one is small and needs no permission.
    hasLeader: (Datacenter) =>
      caller.call('Catalog.NodeServices', { Datacenter, Node: '-', ...CONSISTENT }).then(
        () => true,
        () => false,
      ),
  }

  function scheduleSweep(): void {
    cancelSweep ??= host.wake(host.now() + SWEEP_MS, () => {
      cancelSweep = undefined
      for (const [key, { materializer: each }] of subscriptions.entries()) {
        if (each.watched || host.now() - each.lastReadAt < IDLE_MS) continue
        each.stop()
        subscriptions.delete(key)
      }
      if (subscriptions.size > 0) scheduleSweep()
    })
  }

  /** @returns undefined if the query must fall back to RPC */
  function subscriptionFor(args: ServiceSpecificRequest): Subscription | undefined {
    const subject = subjectOf(args, config.datacenter)
    const { Topic, Datacenter, Token } = subject
    const key = [Topic, Datacenter, Token, fold(args.PeerName ?? ''), fold(args.ServiceName)].join('\0')
    if (key.length > KEY_LENGTH_MAX) return undefined
    const existing = subscriptions.get(key)
    const stoppedAt = existing?.materializer.stoppedAt ?? null
    if (existing !== undefined && (stoppedAt === null || host.now() - stoppedAt < FALLBACK_MS)) return existing
    if (existing === undefined && subscriptions.size >= SUBSCRIPTIONS_MAX) {
      reportLimit(SUBSCRIPTIONS, { max: SUBSCRIPTIONS_MAX })
      return undefined
    }
    const created = { key, materializer: new Materializer({ host, begin, upstream, subject, log }), measuredAt: 0 }
    subscriptions.set(key, created, SUBSCRIPTION_BYTES)
    scheduleSweep()
    return created
  }

  /** @returns undefined if the query must fall back to RPC */
  async function health(
    args: ServiceSpecificRequest,
    context: CallContext,
  ): Promise<IndexedCheckServiceNodes | undefined> {
    const filter = filterOf(args)
    const found = filter && subscriptionFor(args)
    if (found === undefined) return undefined
    const waitMs = Math.min(args.MaxQueryTime || config.defaultQueryTime, config.maxQueryTime) / NANOS_PER_MS
    const view = await found.materializer.next(args.MinQueryIndex ?? 0, host.now() + waitMs, context.signal)
    if (view === undefined) return undefined
    if (view.index !== found.measuredAt && subscriptions.get(found.key) === found) {
      found.measuredAt = view.index
      subscriptions.set(found.key, found, SUBSCRIPTION_BYTES + sizeOf(view.instances))
    }
    const Nodes = await runInSlices(host, filter!.select(view.instances), context.signal)
    return { Index: view.index, KnownLeader: true, LastContact: 0, Nodes, streamed: true }
  }

  async function call<M extends Method>(method: M, args: Args<M>, context: CallContext = {}): Promise<Reply<M>> {
    if (!stopped && method === 'Health.ServiceNodes' && isStreamable(args as ServiceSpecificRequest)) {
      const found = await health(args as ServiceSpecificRequest, context)
      if (found !== undefined) return found as Reply<M>
    }
    return caller.call(method, args, context)
  }

  /**
   * Subscribes without a service name, which every server rejects at once. HTTP/2 pings will not do: Consul closes a
   * connection that sends more than one in 15 s.
   */
  async function ping({ address }: ServerInfo, timeoutMs: Millis): Promise<void> {
    const request = encode(subscribeRequest, { ...subjectOf({ ServiceName: '' }, config.datacenter), Index: 0 })
    const cancel = host.wake(host.now() + timeoutMs, () => peers.drop(address))
    try {
      const peer = await peers.at(address)
      await new Promise<void>((resolve, reject) => {
        peer.call(SUBSCRIBE_PATH, { ...GRPC_HEADERS, te: 'trailers' }, frame(request), {
          data() {},
          close: (trailers) => (trailers === undefined ? reject(new Error('gRPC connection lost')) : resolve()),
        })
      })
    } finally {
      cancel()
    }
  }

  return {
    caller: { call, peek: (method, args) => caller.peek(method, args) },
    supports,
    ping,
    subscribe(server, args) {
      const subject = subjectOf(args, config.datacenter)
      const pinned = { ...upstream, servers: () => [server] }
      return new Materializer({ host, begin, upstream: pinned, subject, once: true, log })
    },
    onServerEvent({ name, address }, gone) {
      unsupportedUntil.delete(name)
      if (gone) return peers.drop(address)
      for (const [key, { materializer }] of subscriptions.entries()) {
        if (materializer.stoppedAt !== null) subscriptions.delete(key)
      }
    },
    stop() {
      stopped = true
      cancelSweep?.()
      for (const [, { materializer }] of subscriptions.entries()) materializer.stop()
      subscriptions.clear()
      peers.stop()
    },
  }
}

function subjectOf(args: ServiceSpecificRequest, localDatacenter: string): MaterializerDeps['subject'] {
  const { ServiceName, Token = '', Datacenter, Connect, PeerName = '' } = args
  const NamedSubject = { Key: ServiceName, Namespace: '', Partition: '', PeerName }
  return {
    Topic: Connect ? SERVICE_HEALTH_CONNECT : SERVICE_HEALTH,
    Token,
    Datacenter: Datacenter || localDatacenter,
    NamedSubject,
    WildcardSubject: false,
    Key: '',
    PeerName: '',
  }
}

/**
 * Only blocking and cached queries are streamed, and none that need the server to sort, merge or confirm the result.
 */
function isStreamable(args: ServiceSpecificRequest): boolean {
  if (!args.UseCache && !args.MinQueryIndex) return false
  return !args.Ingress && !args.Source?.Node && !args.MergeCentralConfig && !args.RequireConsistent
}

/** @returns undefined for an invalid request, so that a server produces the error */
function filterOf(args: ServiceSpecificRequest): Selection | undefined {
  if (args.ServiceName === '') return undefined
  try {
    return selectionOf(args)
  } catch {
    return undefined
  }
}
