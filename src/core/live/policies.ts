/** How each consumer of live queries follows its query (query.ts). */

import type { Millis } from '../../base/text/units.ts'
import type { BackoffPolicy } from '../../base/time/backoff.ts'
import { ON_DEMAND, type Policy } from './query.ts'

/** The longest wait that servers allow by default. */
const WAIT_MS: Millis = 600_000
const PATIENT: BackoffPolicy = { firstMs: 1_000, maxMs: 60_000 }
const PROXY: BackoffPolicy = { firstMs: 100, maxMs: 4_000, jitter: 0.5 }
/** A refusal lasts until someone changes a token or an entry. */
const PROXY_AFTER = { refused: { ...PROXY, maxMs: 30_000 } }
const NO_BACKOFF: BackoffPolicy = { firstMs: 0, maxMs: 0, immediateRetries: Number.POSITIVE_INFINITY }
const constant = (ms: Millis): BackoffPolicy => ({ firstMs: ms, maxMs: ms })

export const POLICIES = {
  /** An agent's own needs: central configuration, CA roots, mesh gateways. */
  background: { source: 'any-server', waitMs: WAIT_MS, backoff: PATIENT },
  /**
   * A copy outlives its watch, so no index tells whether a first result is older. A server has already waited for a
   * leader when it reports none, and changes must not wait long once there is one.
   */
  replication: { source: 'leader', waitMs: WAIT_MS, backoff: PATIENT, backoffAfter: { 'no-leader': constant(1_000) } },
  alias: { source: 'any-server', waitMs: 60_000, backoff: { firstMs: 2_000, maxMs: 60_000, immediateRetries: 3 } },
  cacheRefreshed: {
    source: 'any-server',
    waitMs: WAIT_MS,
    backoff: { ...PATIENT, immediateRetries: 3 },
    retryMsMin: 100,
  },
  cacheOnDemand: { source: 'any-server', intervalMs: ON_DEMAND, backoff: constant(ON_DEMAND) },
  /** When it ends, its callers fall back to blocking queries. */
  stream: {
    source: 'any-server',
    waitMs: WAIT_MS,
    backoff: { firstMs: 400, maxMs: 3_200, immediateRetries: 1, jitter: 1 },
    retriesMax: 4,
  },
  /**
   * It never retries: the next read opens another. Consul's servers do not abort a blocking query that its caller has
   * abandoned, so the wait is short.
   */
  view: { source: 'one-server', waitMs: 30_000, backoff: NO_BACKOFF, retriesMax: 0 },
  /** A server that has just restarted or lags behind must not take a proxy back to an older state. */
  proxy: { source: 'leader-first', waitMs: WAIT_MS, backoff: PROXY, backoffAfter: PROXY_AFTER },
  /** For reads that have no index, or that block by their own means. */
  proxyUnindexed: { source: 'leader-first', backoff: PROXY, backoffAfter: PROXY_AFTER },
  /** Load balancers follow them, so they must be as current as a proxy's configuration. */
  ownDrains: { source: 'any-server', waitMs: WAIT_MS, backoff: PROXY, backoffAfter: PROXY_AFTER },
  /** An unknown token may be new, and not have reached this agent's server yet. */
  token: {
    source: 'any-server',
    intervalMs: ON_DEMAND,
    backoff: { firstMs: 250, maxMs: 4_000, jitter: 0.5 },
    backoffAfter: { refused: constant(2_000) },
  },
  /** The probe of servers that do not answer. The jitter spreads all agents' return to them over 1.5 s. */
  outage: { source: 'any-server', intervalMs: ON_DEMAND, backoff: { firstMs: 500, maxMs: 2_000, jitter: 0.75 } },
  /** The feed's index is local to a server's process. A server that fails is skipped instead of retried. */
  aclChanges: { source: 'any-server', backoff: NO_BACKOFF },
} as const satisfies Record<string, Policy>
