/**
 * Reports the prepared queries whose instance selection a server may have ignored. They are not refused like other uses
 * of a feature that a server lacks (feature-gate.ts): a preference must not take DNS down during a migration.
 */
import type { Log } from '../../../base/logging/log.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import { productOf } from '../../../core/gossip/feature-support.ts'
import type { Host } from '../../../host/host.ts'
import type {
  PreparedQueryExecuteRequest,
  PreparedQueryExecuteResponse,
} from '../../../model/catalog/prepared-query.ts'
import { policyFor } from '../../../model/catalog/selection.ts'
import type { Args, Method, Reply } from '../../../model/rpc.ts'
import type { FeatureGate } from '../feature-gate.ts'

/** A migration takes hours or days, so each server is named once in this time. */
export const REPEAT_MS: Millis = 10 * 60_000

const IGNORED =
  'a server ignores proconsul.instance_selection in the prepared queries that it executes: it returns all healthy instances, and does not fail open. Upgrade or remove that server, or look the service up by name'

/** Passes on the reply to a call that was sent to another server. */
export type WatchSelection = <M extends Method>(method: M, args: Args<M>, reply: Promise<Reply<M>>) => Promise<Reply<M>>

export function selectionWatcher(
  host: Pick<Host, 'now' | 'metrics'>,
  features: Pick<FeatureGate, 'lacking'>,
  log: Log,
): WatchSelection {
  const named = new Set<string>()
  let namedUntil: Instant = 0

  function report({ Selection, Datacenter }: PreparedQueryExecuteRequest, service: string): void {
    const { Prefer, Weighted, FailOpen, FailOpenExcept } = policyFor(Selection, service) ?? {}
    if (!(Prefer || Weighted || FailOpen || FailOpenExcept)) return
    const server = features.lacking('instance-selection', Datacenter)
    if (server === undefined) return
    host.metrics.counter('prepared-query.selection_unsupported').add(1)
    if (host.now() >= namedUntil) {
      named.clear()
      namedUntil = host.now() + REPEAT_MS
    }
    if (named.has(server.name)) return
    named.add(server.name)
    log.warn(IGNORED, { server: server.name, version: productOf(server), service })
  }

  return (method, args, reply) => {
    const request = args as PreparedQueryExecuteRequest
    const executes = method === 'PreparedQuery.Execute' || method === 'PreparedQuery.ExecuteRemote'
    if (!executes || request.Selection === undefined) return reply
    return reply.then((result) => {
      // Only the reply tells which service the query is for.
      report(request, (result as PreparedQueryExecuteResponse).Service)
      return result
    })
  }
}
