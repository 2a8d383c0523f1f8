/** What an agent knows of its own instances, for the answers that it gives without its servers. */
import type { HealthCheck } from './health.ts'

export interface OwnState {
  /** Differs after anything below may have changed. */
  revision(): number
  /** `deregistered` lasts until the catalog has deleted the service too. It is unknown from then on. */
  registration(serviceId: string): 'registered' | 'deregistered' | 'unknown'
  /** The tags that a sync would write; undefined if it would keep those of the catalog. */
  tags(serviceId: string): readonly string[] | undefined
  /** Those of a service, or for "" of the node. One that has had no result since the start is no news. */
  failingChecks(serviceId: string): HealthCheck[]
}
