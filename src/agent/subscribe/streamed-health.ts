/**
 * The health of services for a client agent's callers: whoever waits for a change, or whose answer is kept, has it from a
 * stream of changes, one for each service and token, however many ask. All else is asked of the servers as ever, and so is
 * this where they serve no streams.
 * Source: Consul's agent/rpcclient/health (health.go), agent/submatview (store.go).
 */
import { type Limit, limitReporter } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import { type Millis, NANOS_PER_MS } from '../../base/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import { selectionOf } from '../../core/methods/health.ts'
import { fold } from '../../core/store/engine/tables.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { ServiceSpecificRequest } from '../../model/catalog.ts'
import type { IndexedCheckServiceNodes } from '../../model/health-methods.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import { SERVICE_HEALTH, SERVICE_HEALTH_CONNECT } from '../../model/subscribe.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Router } from '../dispatch/router.ts'
import { Following, type FollowingParts, type Upstream } from './following.ts'
import { makePeers } from './peers.ts'
import { makeSlices } from './slices.ts'

/** A service that nobody asks for any more is followed for so long. */
const IDLE_MS: Millis = 20 * 60_000
const LOOK_MS: Millis = 60_000
/** A server takes so many streams of one connection; who asks for more services waits for them by calls. */
const FOLLOWED_MAX = 8_000
const FOLLOWED: Limit = {
  name: 'max_subscriptions',
  message: 'too many subscriptions: falling back to blocking queries; spread watches over more agents',
}
/** After streams have failed, calls are made in their place for so long at least. */
const REST_MS: Millis = 5_000
/** A server that serves none is asked for one again after so long, or when gossip has news of it. */
const REFUSED_MS: Millis = 60_000

export interface StreamedHealthParts {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'dial' | 'random' | 'metrics'>
  config: Pick<RuntimeConfig, 'datacenter' | 'defaultQueryTime' | 'maxQueryTime'>
  /** Asks servers. */
  caller: Caller
  router: Pick<Router, 'of' | 'failed'>
  log: Log
}

export interface StreamedHealth {
  caller: Caller
  /** Gossip has news of a server. @param gone it has failed or left */
  heard(server: ServerInfo, gone: boolean): void
  stop(): void
}

export function streamedHealth({ host, config, caller, router, log }: StreamedHealthParts): StreamedHealth {
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const followed = new Map<string, Following>()
  /** Servers by name, and until when they are not asked. */
  const refusing = new Map<string, number>()
  const peers = makePeers(host)
  const begin = makeSlices(host)
  let cancelLook: Cancel | undefined
  let stopped = false

  const upstream: Upstream = {
    peers,
    servers: () =>
      router.of(config.datacenter).filter(({ name, failed }) => !failed && (refusing.get(name) ?? 0) <= host.now()),
    failed: router.failed,
    refuses({ name }) {
      if (!refusing.has(name)) log.info('this server serves no streams: it is asked by calls', { server: name })
      refusing.set(name, host.now() + REFUSED_MS)
    },
  }

  function lookLater(): void {
    cancelLook ??= host.wake(host.now() + LOOK_MS, () => {
      cancelLook = undefined
      for (const [key, each] of followed) {
        if (each.watched || host.now() - each.askedAt < IDLE_MS) continue
        each.stop()
        followed.delete(key)
      }
      if (followed.size > 0) lookLater()
    })
  }

  /** @returns undefined where it is to be asked for by calls */
  function following(args: ServiceSpecificRequest): Following | undefined {
    const { ServiceName: service, Token = '', Datacenter = '', Connect, PeerName = '' } = args
    const topic = Connect ? SERVICE_HEALTH_CONNECT : SERVICE_HEALTH
    const datacenter = Datacenter || config.datacenter
    const key = [topic, datacenter, Token, fold(PeerName), fold(service)].join('\0')
    const known = followed.get(key)
    const { overSince = null } = known ?? {}
    if (known !== undefined && (overSince === null || host.now() - overSince < REST_MS)) return known
    if (known === undefined && followed.size >= FOLLOWED_MAX) {
      reportLimit(FOLLOWED, { max: FOLLOWED_MAX })
      return undefined
    }
    const NamedSubject = { Key: service, Namespace: '', Partition: '', PeerName }
    const subject: FollowingParts['subject'] = {
      ...{ Topic: topic, Token, Datacenter: datacenter, NamedSubject },
      ...{ WildcardSubject: false, Key: '', PeerName: '' },
    }
    const made = new Following({ host, begin, upstream, subject, log })
    followed.set(key, made)
    lookLater()
    return made
  }

  /** @returns undefined where it is to be asked for by calls */
  async function health(
    args: ServiceSpecificRequest,
    context: CallContext,
  ): Promise<IndexedCheckServiceNodes | undefined> {
    const wanted = selected(args)
    const found = wanted && following(args)
    if (found === undefined) return undefined
    const waitMs = Math.min(args.MaxQueryTime || config.defaultQueryTime, config.maxQueryTime) / NANOS_PER_MS
    const shown = await found.next(args.MinQueryIndex ?? 0, host.now() + waitMs, context.signal)
    if (shown === undefined) return undefined
    const Nodes = shown.instances.filter(wanted!)
    return { Index: shown.index, KnownLeader: true, LastContact: 0, Nodes, streamed: true }
  }

  async function call<M extends Method>(method: M, args: Args<M>, context: CallContext = {}): Promise<Reply<M>> {
    if (!stopped && method === 'Health.ServiceNodes' && streams(args as ServiceSpecificRequest)) {
      const found = await health(args as ServiceSpecificRequest, context)
      if (found !== undefined) return found as Reply<M>
    }
    return caller.call(method, args, context)
  }

  return {
    caller: { call, peek: (method, args) => caller.peek(method, args) },
    heard({ name, address }, gone) {
      refusing.delete(name)
      if (gone) peers.drop(address)
      else for (const [key, { overSince }] of followed) if (overSince !== null) followed.delete(key)
    },
    stop() {
      stopped = true
      cancelLook?.()
      for (const each of followed.values()) each.stop()
      peers.stop()
    },
  }
}

/** Those that wait for a change, or are kept; what servers order or add to is theirs to answer. */
function streams(args: ServiceSpecificRequest): boolean {
  if (!args.UseCache && !args.MinQueryIndex) return false
  return !args.Ingress && !args.Source?.Node && !args.MergeCentralConfig && !args.RequireConsistent
}

/** @returns undefined where the servers have to say what is wrong with it */
function selected(args: ServiceSpecificRequest): ReturnType<typeof selectionOf> {
  if (args.ServiceName === '') return undefined
  try {
    return selectionOf(args) ?? (() => true)
  } catch {
    return undefined
  }
}
