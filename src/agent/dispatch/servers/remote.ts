/** Sends a call from a server to another datacenter. Source: Consul's agent/consul/rpc.go (forwardDC). */

import type { Instant } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { SILENCE_MS, SILENCE_MS_MAX } from '../../../host/net/paths.ts'
import { sleep } from '../../../host/sleep.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../../model/rpc.ts'
import { ConnectionLost, type Pool } from '../../network/rpc/pool.ts'
import { Call, type CallDeps, type FailedAttempt } from './call.ts'
import { forwarded } from './failures.ts'
import { sendHedged } from './hedging.ts'
import type { Router } from './router.ts'

export interface DatacenterCallDeps extends Pick<CallDeps, 'host' | 'config' | 'writes'> {
  router: Router
  pool: Pick<Pool, 'call'>
  /** Learns that a server could not be reached, or could not serve the call. */
  onFailure?(server: ServerInfo, error: unknown): void
}

class DatacenterCall<M extends Method> extends Call<M> {
  /** The last error of a server that has responded, or else the last lost connection. */
  lastError: unknown
  /** Whether any attempt has left this server. */
  wasSent = false
  /** By address, for the servers that have failed the call. */
  readonly attemptsLeft = new Map<string, number>()
  /** A server that has just lost this write may still answer probes, as when only large packets vanish. */
  readonly avoidedUntil = new Map<string, Instant>()
}

/** This server has no evidence of another datacenter's leader that would extend a call's deadline. */
const quorumAt = () => Number.NEGATIVE_INFINITY

/**
 * Calls a server of another datacenter, failing over to the next if it is unreachable or has no leader.
 * @throws ConsulError without waiting: no-path-to-datacenter if no server is known, datacenter-unreachable if all have
 *   failed
 */
export async function callDatacenter<M extends Method>(
  deps: DatacenterCallDeps,
  datacenter: string,
  method: M,
  args: Args<M>,
  context: CallContext,
): Promise<Reply<M>> {
  const { host, config, writes, router, pool } = deps
  // 1. The call gets its deadline, a write its identity, and a read that waits for the leader its guard.
  const call = new DatacenterCall({ hop: 'datacenter', host, config, writes, quorumAt }, method, args, context)
  const guard = router.guardRead(datacenter, args as QueryOptions, context)
  if (guard !== undefined) call.setGuard(guard)
  try {
    // 2. A write waits for the fence of an earlier process.
    const fence = call.fence()
    if (fence !== undefined) await call.delayedBy(fence)

    for (;;) {
      // 3. The server is the router's first that has an attempt left. Without one, the call fails at once.
      const server = untried(deps, datacenter, call)
      if (server === undefined) throw exhausted(router.responsive(datacenter), call.lastError)

      call.beginAttempt()
      try {
        // 4. The call is sent. If its server falls silent, a read or a renewal is sent to the next one as well.
        const reply = await sendHedged(router, server, method, args as QueryOptions, (to) =>
          pool.call(to.address, method, call.args, call.context).catch((error: unknown) => {
            if (error instanceof ConnectionLost) router.monitor.send({ kind: 'lost', address: to.address })
            throw error
          }),
        )
        router.onReply(server, reply)
        return reply
      } catch (error) {
        // 5. A failure counts against the server, and the retry rule says what follows.
        const failed = call.onFailure(server, error)
        if (failed.isOfServer) blame(deps, call, server, failed)
        const next = call.next(failed, untried(deps, datacenter, call) !== undefined)
        if (next === 'none') throw forwarded(error)
        if (next === 'at-once') continue

        // 6. The sender of a write gives all servers another round, unless it could reach none.
        const backoffMs = call.drawBackoffMs()
        if (!call.wasSent) continue
        call.attemptsLeft.clear()
        await sleep(host, backoffMs)
      }
    }
  } catch (error) {
    throw call.finalError(error)
  } finally {
    call.end()
  }
}

/**
 * A write cannot be hedged, so a silent server would hold it for up to 10 s. During an election all the others fail
 * too, but once one has responded, the write's sender does better to ask them again.
 */
function untried<M extends Method>(
  { host, router }: DatacenterCallDeps,
  datacenter: string,
  call: DatacenterCall<M>,
): ServerInfo | undefined {
  const servers = router.responsive(datacenter).filter((each) => !each.failed)
  const left = servers.filter((each) => call.attemptsLeft.get(each.address) !== 0)
  if (!call.isIdentified) return left[0]
  const responds = (server: ServerInfo) =>
    !router.checkSilent(server) && host.now() >= (call.avoidedUntil.get(server.address) ?? 0)
  const hasAlternative = call.lastError instanceof ConsulError && servers.some(responds)
  return left.find(responds) ?? (hasAlternative ? undefined : left[0])
}

/** The error of a call that has no server left to try. */
function exhausted(servers: readonly ServerInfo[], lastError: unknown): unknown {
  if (lastError instanceof ConsulError) return forwarded(lastError)
  const code = servers.length === 0 ? 'no-path-to-datacenter' : 'datacenter-unreachable'
  return new ConsulError(code, undefined, { cause: lastError })
}

function blame<M extends Method>(
  deps: DatacenterCallDeps,
  call: DatacenterCall<M>,
  server: ServerInfo,
  { error, failure, isRetryable, tookMs }: FailedAttempt,
): void {
  const { attemptsLeft, avoidedUntil } = call
  const isLost = error instanceof ConnectionLost
  const hasBroken = isLost && error.sent
  call.wasSent ||= failure !== 'unsent'
  if (isLost || isRetryable) {
    deps.router.monitor.onCallFailed(server, error)
    deps.onFailure?.(server, error)
  }
  // Later calls begin with another server, since this one logs each.
  if (failure === 'unknown-method') deps.router.failed(server)
  if (hasBroken) avoidedUntil.set(server.address, deps.host.now() + SILENCE_MS)
  // After a long wait, the earlier failures of the other servers say nothing about them.
  if (tookMs > SILENCE_MS_MAX) attemptsLeft.clear()
  // A server whose connection broke gets one more attempt, since a new connection may work.
  attemptsLeft.set(server.address, hasBroken && !attemptsLeft.has(server.address) ? 1 : 0)
  if (!isLost || !(call.lastError instanceof ConsulError)) call.lastError = error
}
