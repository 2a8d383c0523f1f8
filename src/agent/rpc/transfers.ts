/** The budgets of the server port for RPC requests that are still arriving, and for responses that are not yet read. */
import type { Limit, ReportLimit } from '../../base/limits.ts'
import { TRANSFER_LIMITS, TransferBudget } from '../../base/transfer-budget.ts'
import type { Millis } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'

/** How long a response may go unread while the budget is exceeded, and otherwise. */
const RESPONSE_GRACE_MS: Millis = 4_000
export const RESPONSE_TIMEOUT_MS: Millis = 300_000

const REQUEST_MEMORY: Limit = {
  name: 'rpc_request_memory',
  message: 'aborted RPC: unfinished requests take too much memory, most of it for this client; check it',
}
const RESPONSE_MEMORY: Limit = {
  name: 'rpc_response_memory',
  message: 'aborted RPC: unread responses take too much memory, most of it for this client; check it',
}
export const RESPONSE_TIMEOUT: Limit = {
  name: 'rpc_response_timeout',
  message: 'aborted RPC: the client stopped reading its response; check the client and its network',
}

export interface RpcTransfers {
  readonly requests: TransferBudget
  readonly responses: TransferBudget
}

export function rpcTransfers(
  host: Pick<Host, 'now' | 'wake'>,
  reportLimit: ReportLimit,
  limits = TRANSFER_LIMITS,
): RpcTransfers {
  const after = (ms: Millis, run: () => void) => host.wake(host.now() + ms, run)
  const budget = (bytesMax: () => number, graceMs: Millis, limit: Limit) =>
    new TransferBudget({
      bytesMax,
      graceMs,
      after,
      onShed: (client) => reportLimit(limit, { client, max: bytesMax() }),
    })
  return {
    requests: budget(() => limits.requestBytes, 0, REQUEST_MEMORY),
    responses: budget(() => limits.responseBytes, RESPONSE_GRACE_MS, RESPONSE_MEMORY),
  }
}
