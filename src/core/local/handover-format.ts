/**
 * The local state on its way through a restart in place (handover.ts). Another version may read it, so a field keeps
 * its meaning and may be missing. Times are durations: the restart itself counts against no deadline.
 */
import type { Millis } from '../../base/text/units.ts'
import type { NodeService, ServiceAddress } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { Origin } from '../../model/catalog/origin.ts'

export interface LocalHandover {
  services?: HandedService[]
  checks?: HandedCheck[]
  /** The node's settings, if the catalog has them. They are only compared. */
  syncedNode?: unknown
  /** Provisional checks must not get the catalog's status. */
  followsOutage?: boolean
}

interface HandedEntry<Row> {
  row: Row
  /** The token with which it is synced. */
  token?: string
  /** It is deregistered, and the catalog may not know that yet. */
  isDeleted?: boolean
  removal?: Origin | undefined
}

export interface HandedService extends HandedEntry<NodeService> {
  /** Its name in the catalog, if it is known to be there. */
  listedName?: string | undefined
  listedTags?: string[] | undefined
  /** The request for central configuration whose response is in the service's file. It is only compared. */
  answeredRequest?: unknown
  virtualAddresses?: Record<string, ServiceAddress> | undefined
  isRetagged?: boolean
  isWithdrawn?: boolean
  conditionalTags?: HandedTag[] | undefined
}

export interface HandedTag {
  tag: string
  isPresent?: boolean
  output?: string
  probe?: ProbeProgress | undefined
}

export interface HandedCheck extends HandedEntry<HealthCheck> {
  listedRow?: HealthCheck | undefined
  /** It is one of the state's `restoredChecks`. */
  isProvisional?: boolean
  hasResult?: boolean
  lastOutput?: string
  criticalForMs?: Millis | undefined
  reapAfterMs?: Millis
  timers?: CheckTimers
}

export interface CheckTimers {
  /** Of a TTL check; 0 if it has expired. */
  expiresInMs?: Millis | undefined
  /** Set if the sync of its output is deferred. */
  syncsInMs?: Millis | undefined
  probe?: ProbeProgress | undefined
}

export interface ProbeProgress {
  /** 0 if an attempt was in flight. */
  dueInMs: Millis
  successes: number
  failures: number
  streak: { failing: boolean; length: number }
}
