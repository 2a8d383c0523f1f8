/** The budgets of an HTTP listener for requests that are arriving or being served, and for unread responses. */
import type { Limit, ReportLimit } from '../../base/limits.ts'
import { TRANSFER_LIMITS, TransferBudget } from '../../base/transfer-budget.ts'
import type { Millis } from '../../base/units.ts'
import type { HttpResponse } from '../host.ts'
import { afterUnref } from '../net/timer.ts'
import { HTTP_LIMITS } from './limits.ts'

/** How long a response may go unread while the budget is exceeded. */
const RESPONSE_GRACE_MS: Millis = 1_000
/** What the encoder and the compressor of a streamed response hold. */
const STREAM_BYTES = 256 << 10

export interface HttpTransfers {
  readonly requests: TransferBudget
  readonly responses: TransferBudget
}

export function httpTransfers(reportLimit: ReportLimit, limits = TRANSFER_LIMITS, after = afterUnref): HttpTransfers {
  const budget = (bytesMax: () => number, graceMs: Millis, limit: Limit) =>
    new TransferBudget({
      bytesMax,
      graceMs,
      after,
      onShed: (client) => reportLimit(limit, { client, max: bytesMax() }),
    })
  return {
    requests: budget(() => limits.requestBytes, 0, HTTP_LIMITS.requestMemory),
    responses: budget(() => limits.responseBytes, RESPONSE_GRACE_MS, HTTP_LIMITS.responseMemory),
  }
}

export interface SizedResponse extends HttpResponse {
  /** The estimated size of the data from which a streamed body is encoded. It is held until the body is sent. */
  sourceBytes?: number
}

/** What a streamed response holds besides its current chunk. A live stream bounds its own backlog. */
export function streamBytes({ live, sourceBytes = 0 }: SizedResponse): number {
  return live ? 0 : STREAM_BYTES + sourceBytes
}
