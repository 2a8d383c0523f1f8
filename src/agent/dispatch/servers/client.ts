/**
 * RPC dispatch on a client agent. `send` has the whole way of a call from there to the pool, in numbered steps: it tries
 * each server of the datacenter once without a pause, and then all in turn. Source: Consul's agent/consul/client.go.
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
import type { Args, CallContext, Caller, Method, Reply } from '../../../model/rpc.ts'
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
import { Call, type CallDeps, type FailedAttempt } from './call.ts'
import { forwarded } from './failures.ts'
import { readHealth } from './health-reads.ts'
import { sendHedged } from './hedging.ts'
import { isNoLeader, QUORUM_LOSS_MS } from './hold.ts'
import { LeaderRoute } from './leader-route.ts'
import type { Router } from './router.ts'

type Gate = Pick<FeatureGate, 'check' | 'lacking'>
type ClientTimeouts = Pick<RuntimeConfig, 'defaultQueryTime' | 'maxQueryTime' | 'rpcHoldTimeout'>

export interface ClientDispatchDeps {
  config: ClientTimeouts & Pick<RuntimeConfig, 'datacenter' | 'rpcClientTimeout'>
  onReload: OnReload
  host: Pick<Host, 'now' | 'wake' | 'dial' | 'metrics' | 'random'>
  pool: Pick<Pool, 'call'>
  /** Takes the place of the pool for the reads that callers can share (rpc/shared-calls.ts). */
  sharedReads: Pick<Pool, 'call'>
  router: Router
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

/** What differs between the gated and the ungated caller. */
interface Entrance extends CallDeps {
  gate?: Gate
  /** Takes the place of the pool for the renewals of leases (rpc/renewal-batches.ts). */
  renewals: Pick<Pool, 'call'>
}

class ClientCall<M extends Method> extends Call<M> {
  /** The servers, in the router's order at the start of the latest attempt. */
  servers: readonly ServerInfo[] = NO_SERVERS
  /** Whether the server of that attempt had to respond to a probe first. */
  neededProbe = false
  timeoutMs: Millis = 0
  /** How many servers lack the method. They keep their place in the router's list. */
  lacking = 0
  /** The last server that has failed the call, and the most telling of their errors. */
  failedServer: ServerInfo | undefined
  reported: unknown
}

const NO_SERVERS: readonly ServerInfo[] = []

export function clientDispatch(deps: ClientDispatchDeps): ClientDispatch {
  const { config, host, pool, sharedReads, router, limit, log } = deps
  const reportExceeded = rateReporter({ now: () => host.now(), metrics: host.metrics, log })
  const { datacenter } = config
  const leaderRoute = new LeaderRoute({ host, datacenter, pool, monitor: router.monitor })
  const quorumAt = () => router.monitor.evidence(datacenter).quorumAt
  const ungated: Entrance = { hop: 'server', host, config, quorumAt, renewals: pool }
  const noServersThrottle = new LogThrottle()
  let stopped = false
  let { rpcClientTimeout } = config
  deps.onReload((reloaded) => {
    rpcClientTimeout = reloaded.rpcClientTimeout
  })

  async function send<M extends Method>(
    entrance: Entrance,
    method: M,
    given: Args<M>,
    context: CallContext = {},
  ): Promise<Reply<M>> {
    // 1. The call gets its deadline, a write its identity, and a read that waits for the leader its guard.
    const args = inDatacenter(given, datacenter)
    const options = args as QueryOptions & ToDatacenter
    const use = requestUse(method, args)
    const call = new ClientCall(entrance, method, args, context)
    const guard = router.guardRead(datacenter, options, context)
    if (guard !== undefined) call.setGuard(guard)
    try {
      // 2. A write waits for the fence of an earlier process, and a list of the catalog for the leader's address.
      const fence = call.fence()
      if (fence !== undefined) await call.delayedBy(fence)
      const lookup = leaderRoute.prepare(method, options)
      if (lookup !== undefined) await call.delayedBy(lookup)

      for (;;) {
        // 3. Any call waits while the agent changes its cluster.
        if (stopped) throw new ConsulError('shutting-down')
        const joining = router.contact.joining()
        if (joining !== undefined) {
          await call.delayedBy(joining)
          continue
        }

        // 4. The server is the router's first, or for the first attempt of a busy agent the leader.
        const servers = router.responsive(datacenter)
        const leader = call.attempts === 0 ? leaderRoute.serverFor(method, options, servers) : undefined
        const isDirect = leader !== undefined && !router.needsProbe(leader)
        const server = isDirect ? leader : (servers[call.lacking] ?? servers[0])
        if (server === undefined) throw noServers()

        // 5. The call is refused if it uses a feature that a server lacks, or exceeds the agent's rate limit.
        const refusal = use && entrance.gate?.check(use, options)
        if (refusal !== undefined) return await refusal
        checkRateLimit()

        call.beginAttempt()
        call.servers = servers
        call.timeoutMs = timeoutMsOf(call.args as QueryOptions)
        call.neededProbe = !isDirect && router.needsProbe(server)
        try {
          // 6. A server that gossip has marked as failed must respond to a probe, so no write goes to a frozen process.
          if (call.neededProbe) await router.requireResponse(server)

          // 7. The call is sent. If its server falls silent, a read or a renewal is sent to the next one as well.
          const reply = await sendHedged(router, server, method, call.args as QueryOptions, (to) => {
            if (to !== server) checkRateLimit()
            return sendCopy(entrance, call, to)
          })
          router.onReply(server, reply)
          return reply
        } catch (error) {
          // 8. A failure counts against the server, and the retry rule says what follows.
          const failed = call.onFailure(server, error)
          const reported = failed.isOfServer ? blame(call, server, failed) : forwarded(error)
          const next = call.next(failed, (call.lacking || call.attempts) < servers.length)
          if (next === 'none') throw reported
          if (next === 'after-backoff') await sleep(host, call.drawBackoffMs())
        }
      }
    } catch (error) {
      // 9. The caller of a write that may have been applied learns that, whatever the last error was.
      if (!call.isCanceled) countFailure(error, call.failedServer)
      throw call.finalError(error)
    } finally {
      call.end()
    }
  }

  /** Identical reads share an RPC, and so do renewals. A read of health is held after a partition. */
  function sendCopy<M extends Method>(
    { renewals }: Entrance,
    { method, args, context: { signal, age, writeId }, timeoutMs }: ClientCall<M>,
    { address }: ServerInfo,
  ): Promise<Reply<M>> {
    const { isShareable, readsHealth } = traitsOf(method)
    const transport = isShareable ? sharedReads : method === 'Agentless.Extend' ? renewals : pool
    const options = { signal, age, writeId, timeoutMs }
    return readsHealth && (args as ToDatacenter).Datacenter === datacenter
      ? readHealth(deps, args, options, (sent) => transport.call(address, method, sent, options))
      : transport.call(address, method, args, options)
  }

  /**
   * Reports a failed attempt to the log, the metrics and the router.
   * @returns the caller's error if no attempt follows
   * @throws that error if none may follow, whatever the retry rule says
   */
  function blame<M extends Method>(call: ClientCall<M>, server: ServerInfo, failed: FailedAttempt): unknown {
    const { error, failure, isRetryable, tookMs } = failed
    const isLost = error instanceof ConnectionLost
    call.failedServer = server
    if (failure === 'unknown-method' && traitsOf(call.method).actsForAll) call.lacking++
    else if (!stopped && !(error instanceof Evicted)) report(call.method, server, error, isRetryable)
    if (isLost || isRetryable) router.monitor.onCallFailed(server, error)
    else if (isServerOverloaded(error)) router.failed(server)
    // Gossip has marked all servers as failed. Each was tried once in case gossip is behind; do not wait for them. One
    // that has returned during this attempt is waited for like any other.
    const wasLastResort = call.neededProbe && call.attempts >= call.servers.length
    if (wasLastResort && failure === 'unsent' && !hasLiveServer()) throw noServers({ cause: error })
    // The lack of a leader tells the caller more than a server that is down.
    const hasBetterError = isNoLeader(call.reported) && isLost && isRetryable
    if (!hasBetterError) call.reported = forwarded(error)
    if (tookMs >= call.timeoutMs) throw call.reported
    return call.reported
  }

  function hasLiveServer(): boolean {
    return router.responsive(datacenter).some((server) => !router.needsProbe(server))
  }

  /** A blocking query gets its wait time, the jitter, and the time for which a server waits for a leader. */
  function timeoutMsOf(args: QueryOptions): Millis {
    // As in Consul, less than a millisecond means no timeout.
    if (!args.MinQueryIndex) return rpcClientTimeout >= 1 ? rpcClientTimeout : Number.POSITIVE_INFINITY
    const wait = waitMsOf(args, config)
    return wait + wait / 16 + Math.max(config.rpcHoldTimeout, args.AllowStale ? 0 : QUORUM_LOSS_MS)
  }

  function noServers(options?: ErrorOptions): ConsulError {
    if (noServersThrottle.allows(host.now())) deps.routerLog.warn('No servers available')
    return new ConsulError('no-servers', undefined, options)
  }

  function checkRateLimit(): void {
    if (limit.take(host.now())) return
    reportExceeded()
    throw new ConsulError('rate-limited')
  }

  function countFailure(error: unknown, server: ServerInfo | undefined): void {
    const code = error instanceof ConsulError ? error.code : undefined
    // `client.rpc.exceeded` counts this agent's own limit.
    if (stopped || code === 'rate-limited') return
    if (code === 'no-servers') host.metrics.counter('client.rpc.failed').add(1)
    else if (server !== undefined) host.metrics.counter('client.rpc.failed', { server: server.name }).add(1)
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
    ungated: { call: (method, args, context) => send(ungated, method, args, context) },
    gatedBy(features, writes) {
      const acceptsBatches = (address: string, { Datacenter }: ToDatacenter) =>
        Datacenter === datacenter && leaderRoute.leads(address) && features.lacking('renewal-batches') === undefined
      const renewals = withRenewalBatches(pool, { host, acceptsBatches })
      const gated = { ...ungated, gate: features, writes, renewals }
      const watchSelection = selectionWatcher(host, features, log)
      return { call: (method, args, context) => watchSelection(method, args, send(gated, method, args, context)) }
    },

    /** Not retried, because the archive of a restore can be read only once. */
    async snapshot(request, archive) {
      await router.contact.joining()
      const server = router.responsive(datacenter)[0]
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

/** Unlike the leader's queues, those of any other server may have room. */
function isServerOverloaded(error: unknown): boolean {
  return error instanceof ConsulError && error.kind === 'overloaded' && error.code === 'retry-elsewhere'
}
