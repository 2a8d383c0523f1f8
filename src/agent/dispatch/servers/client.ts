/**
 * RPC dispatch on a client agent: sends each call to one server of its datacenter and fails over to the next. Source:
 * Consul's agent/consul/client.go.
 */

import type { TokenBucket } from '../../../base/limits/token-bucket.ts'
import type { Log } from '../../../base/logging/log.ts'
import { LogThrottle } from '../../../base/logging/throttle.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { requestUse } from '../../../core/methods/feature-uses.ts'
import type { Host } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import type { SnapshotCaller } from '../../../model/cluster/snapshot.ts'
import { ConsulError, isAclError } from '../../../model/errors.ts'
import { traitsOf } from '../../../model/method-traits.ts'
import type { QueryOptions, ToDatacenter } from '../../../model/query.ts'
import { waitMsOf } from '../../../model/query.ts'
import type { Args, CallContext, Caller, CancelSignal, Method, Reply } from '../../../model/rpc.ts'
import type { OnReload } from '../../config/reload.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { ConnectionLost, Evicted, type Pool } from '../../network/rpc/pool.ts'
import { withRenewalBatches } from '../../network/rpc/renewal-batches.ts'
import { requestSnapshot } from '../../network/rpc/snapshot-stream.ts'
import type { FeatureGate } from '../feature-gate.ts'
import { rateReporter } from '../gate/rate-limit.ts'
import { selectionWatcher } from '../reads/ignored-selection.ts'
import { inDatacenter } from '../routing.ts'
import type { IdentifiedWrites } from '../writes/identified-writes.ts'
import { isNoLeader, QUORUM_LOSS_MS, withRemainingWait } from './hold.ts'
import { LeaderRoute } from './leader-route.ts'
import { callWithRetries, forwarded, type RetryDeps, type Route } from './retry.ts'
import type { Router } from './router.ts'

type Gate = Pick<FeatureGate, 'check' | 'lacking'>
type Gated = { gate: Gate; retry: RetryDeps; renewals: Pick<Pool, 'call'> }
type ClientTimeouts = Pick<RuntimeConfig, 'defaultQueryTime' | 'maxQueryTime' | 'rpcHoldTimeout'>

export interface ClientDispatchDeps {
  config: ClientTimeouts & Pick<RuntimeConfig, 'datacenter' | 'rpcClientTimeout'>
  onReload: OnReload
  host: Pick<Host, 'now' | 'wake' | 'dial' | 'metrics' | 'random'>
  pool: Pick<Pool, 'call' | 'link'>
  /** Takes the place of the pool for the reads that callers can share (rpc/shared-calls.ts). */
  sharedReads: Pick<Pool, 'call'>
  router: Pick<Router, 'responsive' | 'failed' | 'send' | 'whileQuorum' | 'needsProbe' | 'monitor' | 'contact'>
  /** RPC rate limit. Every attempt counts. */
  limit: TokenBucket
  log: Log
  routerLog: Log
}

export interface ClientDispatch {
  /** For the token resolver, which only reads, and on which the feature gate depends. */
  ungated: Pick<Caller, 'call'>
  /** A caller whose writes the gate may refuse. */
  gatedBy(features: Gate, writes: IdentifiedWrites): Pick<Caller, 'call'>
  snapshot: SnapshotCaller
  /** Fails all further calls. */
  stop(): void
}

export function clientDispatch(deps: ClientDispatchDeps): ClientDispatch {
  const { config, host, pool, sharedReads, router, limit, log } = deps
  const reportExceeded = rateReporter({ now: () => host.now(), metrics: host.metrics, log })
  const leaderRoute = new LeaderRoute({ host, datacenter: config.datacenter, pool })
  const quorumAt = () => router.monitor.evidence(config.datacenter).quorumAt
  const hasLiveServer = () => router.responsive(config.datacenter).some((server) => !router.needsProbe(server))
  const noServersThrottle = new LogThrottle()
  let stopped = false
  let { rpcClientTimeout } = config
  deps.onReload((reloaded) => {
    rpcClientTimeout = reloaded.rpcClientTimeout
  })

  function noServers(options?: ErrorOptions): ConsulError {
    if (noServersThrottle.allows(host.now())) deps.routerLog.warn('No servers available')
    return new ConsulError('no-servers', undefined, options)
  }

  function checkRateLimit(): void {
    if (limit.take(host.now())) return
    reportExceeded()
    throw new ConsulError('rate-limited')
  }

  function call<M extends Method>(
    gated: Gated | undefined,
    method: M,
    args: Args<M>,
    context: CallContext = {},
  ): Promise<Reply<M>> {
    const request = inDatacenter(args, config.datacenter)
    const route = routeOf(gated, method, request)
    return router.whileQuorum(config.datacenter, args, context, (own) =>
      callWithRetries(gated?.retry ?? deps, route, method, request, own),
    )
  }

  /** Tries each server once without a pause, and then all in turn. */
  function routeOf<M extends Method>(gated: Gated | undefined, method: M, args: Args<M>): Route<M, ServerInfo> {
    const options = args as QueryOptions & ToDatacenter
    const use = requestUse(method, args)
    const { isShareable, readsHealth } = traitsOf(method)
    const transport = isShareable ? sharedReads : gated && method === 'Agentless.Extend' ? gated.renewals : pool
    let servers: readonly ServerInfo[] = []
    let tries = 0
    /** How many servers lack the method. They keep their place in the router's list. */
    let lacking = 0
    let timeoutMs: Millis = 0
    let neededProbe = false
    let reported: unknown
    let failedServer: ServerInfo | undefined

    function choose(): ServerInfo | Promise<ServerInfo> {
      if (stopped) throw new ConsulError('shutting-down')
      const joining = router.contact.joining()
      if (joining !== undefined) return joining.then(choose)
      servers = router.responsive(config.datacenter)
      const leader = tries++ === 0 ? leaderRoute.serverFor(method, options, servers) : undefined
      const server = leader && !router.needsProbe(leader) ? leader : (servers[lacking] ?? servers[0])
      if (server === undefined) throw noServers()
      const refusal = use && gated?.gate.check(use, options)
      if (refusal !== undefined) return refusal
      checkRateLimit()
      return server
    }

    return {
      hop: 'server',
      quorumAt,
      choose() {
        const lookup =
          tries === 0 ? leaderRoute.prepare(method, options, router.responsive(config.datacenter)) : undefined
        return lookup === undefined ? choose() : lookup.then(choose)
      },
      send(server, request, { signal, age, writeId }) {
        // As in Consul, less than a millisecond means no timeout.
        const ownMs = rpcClientTimeout >= 1 ? rpcClientTimeout : Number.POSITIVE_INFINITY
        timeoutMs = blockingTimeoutMs(request as QueryOptions, config) ?? ownMs
        neededProbe = router.needsProbe(server)
        const attempt = (to: ServerInfo) => {
          if (to !== server) checkRateLimit()
          const send = (sent: Args<M>) => transport.call(to.address, method, sent, { signal, age, writeId, timeoutMs })
          return readsHealth && options.Datacenter === config.datacenter
            ? readHealth(deps, request, { signal, age }, send)
            : send(request)
        }
        return router.send(server, method, request, attempt)
      },
      onFailure(server, { error, failure, isRetryable, tookMs }) {
        const isLost = error instanceof ConnectionLost
        failedServer = server
        const lacksMethod = failure === 'unknown-method' && traitsOf(method).actsForAll
        if (lacksMethod) lacking++
        else if (!stopped && !(error instanceof Evicted)) report(method, server, error, isRetryable)
        if (isLost || isRetryable || isServerOverloaded(error)) router.failed(server)
        if (isLost || isRetryable) leaderRoute.failed(server, error as Error)
        // Gossip has marked all servers as failed. Each was tried once in case gossip is behind; do not wait for them.
        // One that has returned during this attempt is waited for like any other.
        if (neededProbe && tries >= servers.length && failure === 'unsent' && !hasLiveServer())
          throw noServers({ cause: error })
        // The lack of a leader tells the caller more than a server that is down.
        const hasBetterError = isNoLeader(reported) && isLost && isRetryable
        if (!hasBetterError) reported = forwarded(error)
        if (tookMs >= timeoutMs) throw reported
        return reported
      },
      onGiveUp(error) {
        const code = error instanceof ConsulError ? error.code : undefined
        // `client.rpc.exceeded` counts this agent's own limit.
        if (stopped || code === 'rate-limited') return
        if (code === 'no-servers') host.metrics.counter('client.rpc.failed').add(1)
        else if (failedServer) host.metrics.counter('client.rpc.failed', { server: failedServer.name }).add(1)
      },
      hasUntriedServer: () => (lacking > 0 ? lacking : tries) < servers.length,
      backOff: (ms) => sleep(host, ms),
    }
  }

  function report(method: Method, server: ServerInfo, error: unknown, isRetryable: boolean): void {
    host.metrics.counter('client.rpc.attempt_failed', { server: server.name }).add(1)
    // An ACL denial is not a server failure, and the caller reports it. A server reports its own overload.
    const isReported = error instanceof ConsulError && (isAclError(error.code) || error.kind === 'overloaded')
    // A failover would log a line for each write in flight, although none of them fails.
    const level = isReported || (isRetryable && traitsOf(method).retry === 'identified') ? 'debug' : 'error'
    log[level]('RPC failed to server', { method, server: server.address, error: messageOf(forwarded(error)) })
  }

  return {
    ungated: { call: (method, args, context) => call(undefined, method, args, context) },
    gatedBy(features, writes) {
      const acceptsBatches = (address: string, { Datacenter }: ToDatacenter) =>
        Datacenter === config.datacenter &&
        leaderRoute.leads(address, router.responsive(Datacenter)) &&
        features.lacking('renewal-batches') === undefined
      const renewals = withRenewalBatches(pool, { host, acceptsBatches })
      const gated = { gate: features, retry: { host, config, writes }, renewals }
      const watchSelection = selectionWatcher(host, features, log)
      return { call: (method, args, context) => watchSelection(method, args, call(gated, method, args, context)) }
    },

    /** Not retried, because the archive of a restore can be read only once. */
    async snapshot(request, archive) {
      await router.contact.joining()
      const server = router.responsive(config.datacenter)[0]
      if (server === undefined) throw noServers()
      checkRateLimit()
      try {
        return await requestSnapshot(host, server.address, request, archive)
      } catch (error) {
        if (error instanceof ConsulError && error.kind === 'server-failure') router.failed(server)
        throw error
      }
    },

    stop() {
      stopped = true
    },
  }
}

/** Holds a read of health after a partition, and repeats one that was in flight when the partition ended. */
async function readHealth<M extends Method>(
  { host, config, router: { contact } }: ClientDispatchDeps,
  args: Args<M>,
  { signal, age }: { signal: CancelSignal | undefined; age: CallContext['age'] },
  send: (args: Args<M>) => Promise<Reply<M>>,
): Promise<Reply<M>> {
  const startedAt = host.now()
  const waitLeftMs = () => startedAt + catalogWaitMs(args as QueryOptions, age, config) - host.now()
  for (let request = args; ;) {
    if (contact.actionFor('health-read') === 'await-healing' && waitLeftMs() > 0) {
      await contact.healed(waitLeftMs(), signal)
      request = withRemainingWait(args, host.now() - startedAt, config)
    }
    const reply = await send(request)
    if (contact.admitResult() || waitLeftMs() <= 0 || signal?.aborted) return reply
  }
}

/** How long a read of health may wait for a current catalog. A stale one waits only as long as it has asked to. */
function catalogWaitMs(args: QueryOptions, age: CallContext['age'], config: ClientTimeouts): Millis {
  // After a failure, a live query reads without an index. Its callers have its earlier result meanwhile.
  const isRefresh = args.RereadAfterLoss || (Boolean(args.MaxQueryTime) && Number.isFinite(age?.freshAt()))
  const blocksMs = args.MinQueryIndex || isRefresh ? waitMsOf(args, config) : 0
  return args.AllowStale ? blocksMs : Math.max(blocksMs, config.rpcHoldTimeout)
}

/** Unlike the leader's queues, those of any other server may have room. */
function isServerOverloaded(error: unknown): boolean {
  return error instanceof ConsulError && error.kind === 'overloaded' && error.code === 'retry-elsewhere'
}

/** Timeout of a blocking query: its wait time, the jitter, and the time for which a server waits for a leader. */
function blockingTimeoutMs(args: QueryOptions, timeouts: ClientTimeouts): Millis | undefined {
  if (!args.MinQueryIndex) return undefined
  const wait = waitMsOf(args, timeouts)
  return wait + wait / 16 + Math.max(timeouts.rpcHoldTimeout, args.AllowStale ? 0 : QUORUM_LOSS_MS)
}
