/** What anti-entropy (sync.ts) remembers of an RPC in flight, and what it makes of one that failed. */

import type { HealthCheck } from '../../model/catalog/health.ts'
import type { ErrorCode } from '../../model/errors.ts'
import type { LocalContext } from './messages.ts'
import type { CheckEntry, ServiceEntry } from './state.ts'

/** What an RPC sent. An entry that has changed since then stays dirty. */
export type Sent =
  | { kind: 'read-services' | 'read-checks' | 'read-restored' | 'node' }
  | { kind: 'service'; id: string; entry: ServiceEntry; checks: Map<string, HealthCheck> }
  /** `alone`: why it was sent without its service, if it was. */
  | { kind: 'check'; id: string; check: HealthCheck; alone: 'refused' | 'tag-override' | undefined }
  | { kind: 'delete-service'; id: string; entry: ServiceEntry }
  | { kind: 'delete-check'; id: string; entry: CheckEntry }
  | { kind: 'evict'; id: string }

/** The errors that may concern only the request's content. After any other, the next request would fail too. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set(['refused', 'bad-request', 'not-found', 'too-large', 'memory-full'])

/** Whether only this service or check was refused, so that the node's others must still be synced. */
export function isRefusedEntry(sent: Sent, code: ErrorCode): boolean {
  return 'id' in sent && REFUSALS.has(code)
}

export function logFailure({ log }: LocalContext, sent: Sent, error: string): void {
  switch (sent.kind) {
    case 'node':
      return log('warn', 'Syncing node info failed.', { error })
    case 'service':
      return log('warn', 'Syncing service failed.', { service: sent.id, error })
    case 'check':
      return log('warn', 'Syncing check failed.', { check: sent.id, error })
    case 'delete-service':
      return log('warn', 'Deregistering service failed.', { service: sent.id, error })
    case 'delete-check':
      return log('warn', 'Deregistering check failed.', { check: sent.id, error })
  }
}
