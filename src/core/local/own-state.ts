/** What an agent knows of its own instances, for the answers that it gives without its servers. */
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { LocalState } from './state.ts'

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

export function ownState(state: LocalState, revision: () => number): OwnState {
  const spelled = (serviceId: string) => state.serviceIdLike(serviceId) ?? serviceId
  return {
    revision,
    registration(serviceId) {
      const entry = state.services.get(spelled(serviceId))
      if (!entry?.service) return 'unknown'
      return entry.deleted ? 'deregistered' : 'registered'
    },
    tags(serviceId) {
      const service = state.service(spelled(serviceId))
      if (service === undefined || (service.EnableTagOverride && !state.retagged.has(service.ID))) return undefined
      return service.Tags ?? []
    },
    failingChecks: (serviceId) =>
      state
        .healthOf(spelled(serviceId))
        .filter(({ CheckID, Status }) => Status !== 'passing' && !state.restoredChecks.has(CheckID)),
  }
}
