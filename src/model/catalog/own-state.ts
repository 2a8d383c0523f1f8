/** What an agent knows of its own instances, for the answers that it gives without its servers. */
import type { HealthCheck } from './health.ts'

export interface OwnState {
  /** Differs after anything below may have changed. */
  revision(): number
  /**
   * `deregistered` lasts until the catalog has deleted the service too. It is unknown from then on. A `foreign` one is
   * not the agent's, and a sync may leave it in the catalog.
   */
  registration(serviceId: string): 'registered' | 'deregistered' | 'unknown' | 'foreign'
  /** The tags that a sync would write; undefined if it would keep those of the catalog. */
  tags(serviceId: string): readonly string[] | undefined
  isRole(serviceId: string, tag: string): boolean
  /** Those of a service, or for "" of the node, that are known to fail (core/local/verdicts.ts). */
  failingChecks(serviceId: string): HealthCheck[]
}
