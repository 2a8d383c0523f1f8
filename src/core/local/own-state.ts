/** Reads single instances from the local state. */
import type { OwnState } from '../../model/catalog/own-state.ts'
import { CRITICAL, PASSING, severity } from './listed.ts'
import { adoptsTags, isRole, unprobedTags } from './roles.ts'
import type { LocalState } from './state.ts'
import { checkCounts, Verdicts } from './verdicts.ts'

export function ownState(state: LocalState, revision: () => number): OwnState {
  const spelled = (serviceId: string) => state.serviceIdLike(serviceId) ?? serviceId
  return {
    revision,
    registration(serviceId) {
      const entry = state.services.get(spelled(serviceId))
      if (entry?.service) return entry.deleted ? 'deregistered' : 'registered'
      return state.removesUnseenRows || state.hasRemoved(serviceId) ? 'unknown' : 'foreign'
    },
    tags(serviceId) {
      const service = state.service(spelled(serviceId))
      if (service === undefined || adoptsTags(state, service)) return undefined
      return [...(service.Tags ?? []), ...unprobedTags(state, service.ID)]
    },
    isRole(serviceId, tag) {
      const service = state.service(spelled(serviceId))
      return service !== undefined && isRole(state, service, tag)
    },
    failingChecks: (serviceId) =>
      state.healthOf(spelled(serviceId)).filter((check) => {
        const id = check.CheckID
        if (severity(check) === PASSING || !checkCounts(state, id)) return false
        if (severity(check) === CRITICAL) return new Verdicts(state).ofCheck(id) === 'critical'
        return !state.restoredChecks.has(id)
      }),
  }
}
