/**
 * Who answers a client agent's callers: one server of its datacenter, and the next when that fails. Source: Consul's
 * agent/consul/client.go.
 */

import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { TokenBucket } from '../../base/token-bucket.ts'
import { type Millis, NANOS_PER_MS } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError, isAclError } from '../../model/errors.ts'
import type { QueryOptions } from '../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import type { SnapshotCaller } from '../../model/snapshot.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { ConnectionLost, type Pool } from '../rpc/pool.ts'
import { askSnapshot } from '../rpc/snapshot-stream.ts'
import { rateReporter } from './rate-limit.ts'
import { forwarded, holdUntil, inDatacenter, mayRetry, RETRY_FRACTION } from './remote.ts'
import type { Router } from './router.ts'

/** How long a server that gossip counts as failed may take to say that it is there. */
const FAILED_PING_MS = 1_000

type ClientTimes = Pick<RuntimeConfig, 'defaultQueryTime' | 'maxQueryTime' | 'rpcHoldTimeout'>

export interface ClientDispatchParts {
  config: ClientTimes & Pick<RuntimeConfig, 'datacenter' | 'rpcClientTimeout'>
  onReload: OnReload
  host: Pick<Host, 'now' | 'wake' | 'dial' | 'metrics' | 'random'>
  pool: Pick<Pool, 'call'>
  router: Pick<Router, 'of' | 'failed'>
  /** Of the calls, each attempt counted. */
  limit: TokenBucket
  log: Log
}

export interface ClientDispatch {
  caller: Caller
  snapshot: SnapshotCaller
  /** Nobody is asked any more. */
  stop(): void
}

export function clientDispatch(parts: ClientDispatchParts): ClientDispatch {
  const { config, host, pool, router, limit, log } = parts
  const reportExceeded = rateReporter({ now: () => host.now(), metrics: host.metrics, log })
  let stopped = false
  let { rpcClientTimeout } = config
  parts.onReload((fresh) => {
    rpcClientTimeout = fresh.rpcClientTimeout
  })

  function refuseExcess(): void {
    if (limit.take(host.now())) return
    reportExceeded()
    throw new ConsulError('rate-limited')
  }

  async function call<M extends Method>(method: M, args: Args<M>, context: CallContext = {}): Promise<Reply<M>> {
    let until = host.now() + config.rpcHoldTimeout
    const asked = inDatacenter(args, config.datacenter)
    if (method === 'Internal.KeyringOperation') {
      throw new ConsulError('refused', 'keyring operations must run against a server node')
    }
    for (let tries = 1; ; tries++) {
      if (stopped) throw new ConsulError('shutting-down')
      const servers = router.of(config.datacenter)
      const server = servers[0]
      if (server === undefined) throw new ConsulError('no-servers')
      refuseExcess()
      const began = host.now()
      const timeoutMs = blockingMs(asked as QueryOptions, config) ?? rpcClientTimeout
      try {
        if (server.failed) await mustAnswer(server.address)
        return await pool.call(server.address, method, asked, { ...context, timeoutMs })
      } catch (error) {
        if (context.signal?.aborted) throw forwarded(error)
        const failure = forwarded(error) as Error
        host.metrics.counter('client.rpc.failed', { server: server.name }).add(1)
        // An ACL denial is no failure of the server, and the caller reports it.
        const level = error instanceof ConsulError && isAclError(error.code) ? 'debug' : 'error'
        log[level]('RPC failed to server', { method, server: server.address, error: failure.message })
        if (error instanceof ConnectionLost || mayRetry(method, error, 'retry-elsewhere')) router.failed(server)
        // Gossip counts all of them as failed: each was tried in case that gossip is late, and none is waited for.
        if (server.failed && tries >= servers.length && error instanceof ConnectionLost && !error.sent) {
          throw new ConsulError('no-servers', undefined, { cause: error })
        }
        if (error instanceof ConnectionLost) until = holdUntil(until, began, host.now(), config.rpcHoldTimeout)
        const late = host.now() - began >= timeoutMs
        if (late || !mayRetry(method, error, 'retry-elsewhere') || host.now() >= until) throw failure
      }
      // Another server is asked at once; when all were, they are given a moment.
      if (tries >= servers.length) await pause(host.random.float() * config.rpcHoldTimeout * RETRY_FRACTION)
    }
  }

  /**
   * A server that only stopped still takes connections, and would hold a call until its session dies. One that gossip
   * counts as failed, and may be back, is asked whether it is there before anything else.
   */
  async function mustAnswer(address: string): Promise<void> {
    try {
      await pool.call(address, 'Status.Ping', {}, { timeoutMs: FAILED_PING_MS })
    } catch (error) {
      throw new ConnectionLost(messageOf(error), false, { cause: error })
    }
  }

  function pause(ms: number): Promise<void> {
    return new Promise((done) => void host.wake(host.now() + ms, done))
  }

  return {
    caller: { call, peek: () => undefined },

    /** Not asked again: an archive to restore can be read only once. */
    async snapshot(request, archive) {
      const server = router.of(config.datacenter)[0]
      if (server === undefined) throw new ConsulError('no-servers')
      refuseExcess()
      try {
        return await askSnapshot(host, server.address, request, archive)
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

/** How long a blocking read may take: its wait, what is added to it at random, and an election. */
function blockingMs(args: QueryOptions, times: ClientTimes): Millis | undefined {
  if (!args.MinQueryIndex) return undefined
  const wait = Math.min(args.MaxQueryTime || times.defaultQueryTime, times.maxQueryTime) / NANOS_PER_MS
  return wait + wait / 16 + times.rpcHoldTimeout
}
