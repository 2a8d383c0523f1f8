/** Reads single instances from the local state. */
import type { OwnState } from '../../model/catalog/own-state.ts'
import type { LocalState } from './state.ts'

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
