/**
 * RPC dispatch on a client agent: sends each call to one server of its datacenter and fails over to the next. Source:
 * Consul's agent/consul/client.go.
 */

import type { TokenBucket } from '../../base/limits/token-bucket.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import { requestUse } from '../../core/methods/feature-uses.ts'
import type { Host } from '../../host/host.ts'
import { sleep } from '../../host/sleep.ts'
import type { SnapshotCaller } from '../../model/cluster/snapshot.ts'
import { ConsulError, isAclError, kindOf } from '../../model/errors.ts'
import { traitsOf } from '../../model/method-traits.ts'
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { ConnectionLost, Evicted, type Pool } from '../rpc/pool.ts'
import { requestSnapshot } from '../rpc/snapshot-stream.ts'
import type { FeatureGate } from './feature-gate.ts'
import { Hold, isNoLeader, QUORUM_LOSS_MS, waitMsOf, withRemainingWait } from './hold.ts'
import { selectionWatcher } from './ignored-selection.ts'
import { LeaderRoute } from './leader-route.ts'
import { rateReporter } from './rate-limit.ts'
import { forwarded, inDatacenter, mayRetry, RETRY_FRACTION } from './remote.ts'
import type { Router } from './router.ts'

/** Timeout of the ping to a server that gossip has marked as failed. */
const FAILED_PING_MS = 1_000

type Gate = Pick<FeatureGate, 'check' | 'lacking'>
type ClientTimeouts = Pick<RuntimeConfig, 'defaultQueryTime' | 'maxQueryTime' | 'rpcHoldTimeout'>

export interface ClientDispatchDeps {
  config: ClientTimeouts & Pick<RuntimeConfig, 'datacenter' | 'rpcClientTimeout'>
  onReload: OnReload
  host: Pick<Host, 'now' | 'wake' | 'dial' | 'metrics' | 'random'>
  pool: Pick<Pool, 'call' | 'link'>
  /** Takes the place of the pool for the reads that callers can share (rpc/shared-reads.ts). */
  sharedReads: Pick<Pool, 'call'>
  router: Pick<Router, 'responsive' | 'failed' | 'send' | 'whileQuorum' | 'monitor'>
  /** RPC rate limit. Every attempt counts. */
  limit: TokenBucket
  log: Log
}

export interface ClientDispatch {
  /** For the token resolver, which only reads, and on which the feature gate depends. */
  ungated: Pick<Caller, 'call'>
  /** A caller whose writes the gate may refuse. */
  gatedBy(features: Gate): Pick<Caller, 'call'>
  snapshot: SnapshotCaller
  /** Fails all further calls. */
  stop(): void
}

export function clientDispatch(deps: ClientDispatchDeps): ClientDispatch {
  const { config, host, pool, sharedReads, router, limit, log } = deps
  const reportExceeded = rateReporter({ now: () => host.now(), metrics: host.metrics, log })
  const leaderRoute = new LeaderRoute({ host, datacenter: config.datacenter, pool })
  const quorumAt = () => router.monitor.evidence(config.datacenter).quorumAt
  let stopped = false
  let { rpcClientTimeout } = config
  deps.onReload((reloaded) => {
    rpcClientTimeout = reloaded.rpcClientTimeout
  })

  function checkRateLimit(): void {
    if (limit.take(host.now())) return
    reportExceeded()
    throw new ConsulError('rate-limited')
  }

  function call<M extends Method>(
    features: Gate | undefined,
    method: M,
    args: Args<M>,
    context: CallContext = {},
  ): Promise<Reply<M>> {
    return router.whileQuorum(config.datacenter, args, context, (own) => callServers(features, method, args, own))
  }

  async function callServers<M extends Method>(
    features: Gate | undefined,
    method: M,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    const hold = new Hold(host.now(), config.rpcHoldTimeout, method, args, quorumAt)
    const original = inDatacenter(args, config.datacenter)
    let request = original
    /** The most telling failure so far: the lack of a leader says more than a server that is down. */
    let failure: Error | undefined
    const use = requestUse(method, args)
    const transport = traitsOf(method).isShareable ? sharedReads : pool
    const lookup = leaderRoute.prepare(method, request as QueryOptions, router.responsive(config.datacenter))
    if (lookup !== undefined) await lookup
    for (let tries = 1, skipped = 0; ; tries++) {
      if (stopped) throw new ConsulError('shutting-down')
      const servers = router.responsive(config.datacenter)
      const leader = tries === 1 ? leaderRoute.serverFor(method, request as QueryOptions, servers) : undefined
      const server = leader ?? servers[skipped] ?? servers[0]
      if (server === undefined) throw new ConsulError('no-servers')
      const refusal = use && features?.check(use, request as ToDatacenter)
      if (refusal !== undefined) return refusal
      checkRateLimit()
      const start = host.now()
      if (tries > 1) request = withRemainingWait(original, start - hold.arrivedAt, config)
      const timeoutMs = blockingTimeoutMs(request as QueryOptions, config) ?? rpcClientTimeout
      const attempt = (to: ServerInfo) => {
        if (to !== server) checkRateLimit()
        return transport.call(to.address, method, request, { signal: context.signal, age: context.age, timeoutMs })
      }
      try {
        if (server.failed) await ping(server.address)
        return await router.send(server, method, request, attempt)
      } catch (error) {
        if (context.signal?.aborted) throw forwarded(error)
        if (traitsOf(method).actsForAll && kindOf(error) === 'unknown-method' && ++skipped < servers.length) continue
        const mayRepeat = mayRetry(method, error, 'retry-elsewhere')
        if (!(mayRepeat && error instanceof ConnectionLost && isNoLeader(failure))) failure = forwarded(error) as Error
        if (!(error instanceof Evicted)) report(method, server, error)
        if (error instanceof ConsulError && error.kind === 'overloaded' && error.code === 'retry-elsewhere')
          router.failed(server)
        if (error instanceof ConnectionLost || mayRepeat) {
          router.failed(server)
          leaderRoute.failed(server, error as Error)
        }
        // Gossip has marked all servers as failed. Each was tried once in case gossip is behind; do not wait for them.
        if (server.failed && tries >= servers.length && error instanceof ConnectionLost && !error.sent) {
          throw new ConsulError('no-servers', undefined, { cause: error })
        }
        hold.failed(error, server.address, start, host.now())
        const timedOut = host.now() - start >= timeoutMs
        if (timedOut || !mayRepeat || host.now() >= hold.until) throw failure
      }
      // Try the next server at once, and back off once all have been tried.
      if (tries >= servers.length) await sleep(host, host.random.float() * config.rpcHoldTimeout * RETRY_FRACTION)
    }
  }

  function report(method: Method, server: ServerInfo, error: unknown): void {
    host.metrics.counter('client.rpc.failed', { server: server.name }).add(1)
    // An ACL denial is not a server failure, and the caller reports it. A server reports its own overload.
    const level =
      error instanceof ConsulError && (isAclError(error.code) || error.kind === 'overloaded') ? 'debug' : 'error'
    log[level]('RPC failed to server', { method, server: server.address, error: messageOf(forwarded(error)) })
  }

  /** Pings a server that gossip has marked as failed, so that a write is not sent to a frozen process. */
  async function ping(address: string): Promise<void> {
    try {
      await pool.call(address, 'Status.Ping', {}, { timeoutMs: FAILED_PING_MS })
    } catch (error) {
      throw new ConnectionLost(messageOf(error), false, { cause: error })
    }
  }

  return {
    ungated: { call: (method, args, context) => call(undefined, method, args, context) },
    gatedBy(features) {
      const watchSelection = selectionWatcher(host, features, log)
      return { call: (method, args, context) => watchSelection(method, args, call(features, method, args, context)) }
    },

    /** Not retried, because the archive of a restore can be read only once. */
    async snapshot(request, archive) {
      const server = router.responsive(config.datacenter)[0]
      if (server === undefined) throw new ConsulError('no-servers')
      checkRateLimit()
      try {
        return await requestSnapshot(host, server.address, request, archive)
      } catch (error) {
        if (!(error instanceof ConsulError)) router.failed(server)
        throw error
      }
    },

    stop() {
      stopped = true
    },
  }
}

/** Timeout of a blocking query: its wait time, the jitter, and the time for which a server waits for a leader. */
function blockingTimeoutMs(args: QueryOptions, timeouts: ClientTimeouts): Millis | undefined {
  if (!args.MinQueryIndex) return undefined
  const wait = waitMsOf(args, timeouts)
  return wait + wait / 16 + Math.max(timeouts.rpcHoldTimeout, args.AllowStale ? 0 : QUORUM_LOSS_MS)
}
