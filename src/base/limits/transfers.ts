/**
 * The two budgets of an HTTP, RPC, gRPC or DNS listener, and how reaching them is reported (docs/reference/limits.md).
 */

import type { Instant, Millis } from '../text/units.ts'
import type { ReportLimit } from './limits.ts'
import { RequestBudget } from './request-budget.ts'
import { ResponseBudget } from './response-budget.ts'
import { TRANSFER_LIMITS, type TransferBudgetOptions } from './transfer-budget.ts'

/**
 * How long a response may go unread. RPC and gRPC get longer, since one connection carries all calls of a client, and
 * serves no more while it is behind. Envoy does not read while it loads a configuration.
 */
const RESPONSE_GRACE_MS = { HTTP: 10_000, DNS: 4_000, RPC: 20_000, gRPC: 40_000 } satisfies Record<string, Millis>

export interface Transfers {
  readonly requests: RequestBudget
  readonly responses: ResponseBudget
}

type After = TransferBudgetOptions['after']

export function makeTransfers(
  protocol: keyof typeof RESPONSE_GRACE_MS,
  reportLimit: ReportLimit,
  after: After,
  limits = TRANSFER_LIMITS,
): Transfers {
  function reporter(suffix: string, message: string, budget: 'requestBytes' | 'responseBytes') {
    const limit = { name: `${protocol.toLowerCase()}_${suffix}`, message }
    return (client: string) => reportLimit(limit, { client, max: limits[budget] })
  }
  const paused = `paused reading ${protocol} request bodies: too many large ones at once; send fewer in parallel`
  const rejected = `rejected ${protocol} request: unfinished requests take too much memory, most of it for this client; check it`
  const aborted = `aborted ${protocol} response: unread responses take too much memory, most of it for this client; check it`
  const delayed = `delayed ${protocol} request: unread responses take too much memory, most of it for this client; check it`
  return {
    requests: new RequestBudget({
      limits,
      after,
      onWait: reporter('body_memory', paused, 'requestBytes'),
      onShed: reporter('request_memory', rejected, 'requestBytes'),
    }),
    responses: new ResponseBudget({
      limits,
      after,
      graceMs: RESPONSE_GRACE_MS[protocol],
      onWait: reporter('response_backlog', delayed, 'responseBytes'),
      onShed: reporter('response_memory', aborted, 'responseBytes'),
    }),
  }
}

/** The timer for `makeTransfers`, on a host's clock. */
export function afterOn(host: { now(): Instant; wake(at: Instant, run: () => void): () => void }): After {
  return (ms, run) => host.wake(host.now() + ms, run)
}
