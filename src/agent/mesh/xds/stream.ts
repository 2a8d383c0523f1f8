/**
 * One proxy's ADS stream. It identifies and authorizes the proxy, follows its configuration, and connects the
 * protocol's state machine to the gRPC call. Envoy keeps its configuration while the stream is silent and after it has
 * ended.
 */

import { guarded } from '../../../base/containment.ts'
import type { Log } from '../../../base/logging/log.ts'
import { currentActivity, startActivity } from '../../../base/metrics/activity.ts'
import type { Instrument } from '../../../base/metrics/metrics.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { denied } from '../../../core/acl/denied.ts'
import { DeltaSession } from '../../../core/xds/delta/session.ts'
import { SubscriptionLimitError } from '../../../core/xds/delta/subscription.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import { type ProxyNode, TYPE_URLS } from '../../../model/envoy/discovery.ts'
import { RESOURCE_TYPES, type ResourceSet } from '../../../model/envoy/resources.ts'
import { isEnvoyTooOld, OLDEST_ENVOY } from '../../../model/envoy/version.ts'
import type { CallListener, ServerCall } from '../../../serve/grpc/call.ts'
import { statusOf } from '../../../serve/grpc/status.ts'
import { decodeNode, decodeRequest, encodeResponse } from '../../../wire/envoy/discovery.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { ProtobufError } from '../../../wire/protobuf/reader.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import { watchToken } from '../../dispatch/live/token.ts'
import { identityOf, type ProxyConfigs, type ProxyRequest } from '../proxycfg/proxy-watch.ts'
import type { LimitedStream, StreamLimiter } from './capacity.ts'
import type { UpdateThrottle } from './throttle.ts'

/** How long a catalog proxy may be missing from the catalog. This server may lag behind the leader. */
export const UNREGISTERED_MS_MAX = 10_000
/** Limits the text from a proxy that is logged. Envoy's reasons have up to 4,096 characters, and end with the cause. */
const LOGGED_CHARS_MAX = 4_200
/** An update of a proxy with more clusters is sent in a step of its own. */
export const ONE_STEP_CLUSTERS_MAX = 256

/** Consul's text. The status makes consul-dataplane switch servers. */
const OVERLOADED = new GrpcError(
  GRPC.resourceExhausted,
  'this server has too many xDS streams open, please try another',
)

export interface StreamDeps {
  host: Pick<Host, 'now' | 'scheduler' | 'wake' | 'random' | 'metrics' | 'uses'>
  log: Log
  resolveToken: ResolveToken
  configs: ProxyConfigs
  /** This agent's node. */
  nodeName: string
  /** Whether a service is registered with this agent. */
  isLocal(serviceId: string): boolean
  /** Undefined on client agents, which do not serve catalog proxies. */
  limiter: Pick<StreamLimiter, 'admit' | 'release'> | undefined
  throttle: UpdateThrottle
  startTime: Instrument
  onClose(call: ServerCall): void
}

export class AdsStream implements CallListener {
  readonly #call: ServerCall
  readonly #deps: StreamDeps
  readonly #session = new DeltaSession()
  readonly #openedAt: Instant
  #proxy: ProxyRequest | undefined
  /** The token's last known permissions. */
  #authorizer: Authorizer | undefined
  /** Nothing is sent while the permissions are in doubt. */
  #suspended = true
  #warnedOfToken = false
  /** The service that the token must be able to write, from the last registration. */
  #identity: string | undefined
  #writable = true
  #ended = false
  #latest: ResourceSet | undefined
  #slot: LimitedStream | undefined
  readonly #stopToken: Cancel
  #stopWatch: Cancel | undefined
  #cancelUnregistered: Cancel | undefined

  constructor(call: ServerCall, deps: StreamDeps) {
    this.#call = call
    this.#deps = deps
    this.#openedAt = deps.host.now()
    if (call.activity !== undefined) call.activity.noteReads = () => this.#recordUse()
    this.#stopToken = watchToken(deps.host, deps.resolveToken, call.token, {
      resolved: guarded((authorizer, provisional) => this.#onPermissions(authorizer, provisional), this.#fail),
      suspended: () => {
        this.#suspended = true
      },
      unavailable: (error) => {
        if (!this.#warnedOfToken) deps.log.warn("failed to resolve a proxy's token; retrying", this.#fields({ error }))
        this.#warnedOfToken = true
      },
      refused: (error) => this.#refuse(error),
    })
  }

  message(bytes: Uint8Array): void {
    if (this.#ended) return
    try {
      const request = decodeRequest(bytes)
      if (request.typeUrl === '') throw new GrpcError(GRPC.invalidArgument, 'type URL is required for ADS')
      this.#proxy ??= this.#identify(decodeNode(bytes))
      const rejection = this.#session.receive(request)
      if (rejection !== undefined) {
        const { type, name, reason } = rejection
        this.#deps.log.error(
          'proxy rejected a resource and keeps its previous version, if any',
          this.#fields({ type: TYPE_URLS[type], resource: name, error: loggable(reason) }),
        )
      }
    } catch (error) {
      if (error instanceof GrpcError) return this.#refuse(error)
      if (!(error instanceof ProtobufError || error instanceof SubscriptionLimitError)) throw error
      return this.#refuse(new GrpcError(GRPC.invalidArgument, error.message))
    }
    if (this.#ended) return
    this.#watch()
    this.#flush()
  }

  halfClose(): void {
    this.#end()
  }

  drain(): void {
    this.#writable = true
    this.#flush()
  }

  close(): void {
    this.#release()
    this.#deps.onClose(this.#call)
  }

  /** @throws GrpcError */
  #identify(node: ProxyNode | undefined): ProxyRequest {
    if (!node?.id) throw new GrpcError(GRPC.invalidArgument, "node.id is required: set it to the proxy's service ID")
    const { id, envoyVersion } = node
    const { nodeName: ownNode, limiter, isLocal } = this.#deps
    if (envoyVersion !== '' && isEnvoyTooOld(envoyVersion)) {
      const problem = `Envoy ${envoyVersion} is too old and is not supported by Consul: use ${OLDEST_ENVOY} or newer`
      throw new GrpcError(GRPC.invalidArgument, problem)
    }
    const local = node.nodeName === '' || (node.nodeName === ownNode && (limiter === undefined || isLocal(id)))
    if (!local && limiter === undefined) {
      throw new GrpcError(GRPC.failedPrecondition, 'only servers configure the proxies of other nodes (node_name)')
    }
    return { serviceId: id, nodeName: local ? '' : node.nodeName, token: this.#call.token, envoyVersion }
  }

  #onPermissions(authorizer: Authorizer, provisional: boolean): void {
    const denial = this.#denial(authorizer)
    this.#suspended = denial !== undefined
    if (denial !== undefined) {
      // A proxy waits out an outage of the servers.
      if (!provisional) this.#refuse(denial)
      return
    }
    if (!provisional) this.#warnedOfToken = false
    this.#authorizer = authorizer
    this.#watch()
    this.#flush()
  }

  /** Until the registration is known, the token must at least be able to represent some service. */
  #denial(authorizer: Authorizer): Error | undefined {
    const access = this.#identity === undefined ? 'write-any' : 'write'
    if (authorizer.allowed('service', access, this.#identity ?? '')) return undefined
    return denied(authorizer, 'service', access, this.#identity ?? '')
  }

  /** Starts following the configuration, once both the proxy and its token are known. */
  #watch(): void {
    if (this.#stopWatch !== undefined || this.#proxy === undefined || this.#suspended || this.#ended) return
    this.#deps.log.debug('proxy connected', this.#fields({ envoy_version: this.#proxy.envoyVersion }))
    this.#stopWatch = this.#deps.configs.watch(this.#proxy, {
      registration: guarded(
        (service) => (service === undefined ? this.#onUnregistered() : this.#onRegistered(service)),
        this.#fail,
      ),
      resources: guarded((resources) => this.#onResources(resources), this.#fail),
      failed: (error) => this.#refuse(error),
    })
  }

  #onRegistered(service: NodeService): void {
    this.#cancelUnregistered?.()
    this.#cancelUnregistered = undefined
    this.#identity = identityOf(service)
    const denial = this.#denial(this.#authorizer!)
    if (denial !== undefined) return this.#refuse(denial)
    if (this.#proxy!.nodeName === '' || this.#slot !== undefined) return
    const rebalance = () => {
      this.#deps.log.debug('ended xDS stream to spread the load over the servers', this.#fields())
      this.#end(OVERLOADED)
    }
    const slot = { createIndex: service.CreateIndex, drain: rebalance }
    if (this.#deps.limiter!.admit(slot)) this.#slot = slot
    else rebalance()
  }

  /** A local proxy waits indefinitely: it may start before its service is registered, or outlast an agent's restart. */
  #onUnregistered(): void {
    const { host, log } = this.#deps
    const { serviceId, nodeName } = this.#proxy!
    if (nodeName === '') {
      return log.warn('proxy is not registered with this agent; waiting for its registration', this.#fields())
    }
    this.#cancelUnregistered ??= host.wake(host.now() + UNREGISTERED_MS_MAX, () => {
      const problem = `proxy "${serviceId}" is not registered on node "${nodeName}", or the token may not read it`
      this.#refuse(new GrpcError(GRPC.notFound, problem))
    })
  }

  /** Only updates of endpoints are throttled. They are frequent, and must not delay intentions or certificates. */
  #onResources(resources: ResourceSet): void {
    const { host, throttle, startTime } = this.#deps
    const before = this.#latest
    this.#latest = resources
    if (before?.routedServices !== resources.routedServices) this.#recordUse()
    if (before === undefined) startTime.add(host.now() - this.#openedAt)
    if (RESOURCE_TYPES.every((type) => type === 'endpoints' || before?.[type] === resources[type])) {
      return throttle.run(this.#applyLatest)
    }
    throttle.cancel(this.#applyLatest)
    this.#applyLatest()
  }

  #recordUse(): void {
    const { activity, token } = this.#call
    for (const service of this.#latest?.routedServices ?? [])
      this.#deps.host.uses?.follows('proxy', activity?.address ?? '', token, service)
  }

  readonly #fail = (error: unknown): void => this.#end(statusOf(error))

  readonly #applyLatest = guarded(() => {
    const outer = currentActivity()
    startActivity(this.#call.activity)
    this.#session.update(this.#latest!)
    // Comparing and sending the resources of thousands of upstreams each take tens of milliseconds.
    if (this.#latest!.clusters.size <= ONE_STEP_CLUSTERS_MAX) this.#flush()
    else this.#deps.host.scheduler.defer('xds', this.#flushLater)
    startActivity(outer)
  }, this.#fail)

  readonly #flushLater = guarded(() => {
    startActivity(this.#call.activity)
    this.#flush()
  }, this.#fail)

  #flush(): void {
    while (this.#writable && !this.#suspended && !this.#ended) {
      const response = this.#session.next()
      if (response === undefined) return
      const { type, nonce, resources, removed } = response
      if (type === 'listeners' && this.#latest?.isFallback) {
        const message = 'closing listeners whose intentions are outdated, until the configuration can be generated'
        this.#deps.log.error(message, this.#fields({ listeners: loggable(removed.join(' ')) }))
      }
      if (this.#deps.log.on('trace')) {
        const names = resources.map(({ name }) => name).join(' ')
        this.#deps.log.trace('sending xDS response', this.#fields({ type, nonce, names, removed: removed.join(' ') }))
      }
      this.#writable = this.#call.send(encodeResponse(response))
    }
  }

  #refuse(error: Error): void {
    const status = statusOf(error)
    const message = status.message.slice(0, LOGGED_CHARS_MAX)
    this.#deps.log.warn('ended xDS stream', this.#fields({ error: message }))
    this.#end(
      status.status === GRPC.unauthenticated ? new GrpcError(status.status, `unauthenticated: ${message}`) : status,
    )
  }

  #end(error?: GrpcError): void {
    this.#release()
    this.#call.end(error)
  }

  #release(): void {
    if (this.#ended) return
    this.#ended = true
    this.#stopToken()
    this.#stopWatch?.()
    this.#cancelUnregistered?.()
    this.#deps.throttle.cancel(this.#applyLatest)
    if (this.#slot !== undefined) this.#deps.limiter!.release(this.#slot)
  }

  #fields(more: Record<string, string> = {}): Record<string, string> {
    const { serviceId, nodeName } = this.#proxy ?? {}
    return {
      ...(serviceId && { service_id: serviceId.slice(0, LOGGED_CHARS_MAX) }),
      ...(nodeName && { node: nodeName.slice(0, LOGGED_CHARS_MAX) }),
      client: this.#call.remoteAddress,
      ...more,
    }
  }
}

/** Envoy's reason may quote the whole resource, over many lines. */
function loggable(reason: string): string {
  return reason
    .slice(0, LOGGED_CHARS_MAX)
    .replace(/(-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----)[^-"]*/g, '$1[redacted]')
    .replace(/\s+/g, ' ')
}
