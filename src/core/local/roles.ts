/** Which tags of this node's instances are roles (model/catalog/roles.ts), and which of them an instance still has. */
import { fold } from '../../base/text/text.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { isCommonRole } from '../../model/catalog/roles.ts'
import { entryFor } from '../../model/catalog/selection.ts'
import type { LocalState } from './state.ts'

/** Folded, and whether or not their probes pass. */
export function conditionalTagsOf(state: LocalState, { ID }: NodeService): string[] {
  const probes = state.services.get(probedIdOf(state, ID))?.tagging?.conditionalTags ?? []
  return probes.map(({ tag }) => fold(tag))
}

/** Folded. */
export function strictTagsOf(state: LocalState, { Service }: NodeService): readonly string[] {
  return entryFor(state.strictTags, Service)?.Tags ?? []
}

export function isRole(state: LocalState, service: NodeService, tag: string): boolean {
  return (
    isCommonRole(tag) || [...conditionalTagsOf(state, service), ...strictTagsOf(state, service)].includes(fold(tag))
  )
}

/** Whether the catalog is known to show a role that the instance lacks. */
export function showsLostRole(state: LocalState, service: NodeService): boolean {
  if (adoptsTags(state, service)) return false
  const own = new Set(service.Tags?.map(fold))
  return state.listed.tagsOf(service.ID).some((tag) => !own.has(fold(tag)) && isRole(state, service, tag))
}

/** The conditional tags of an instance whose probes have had no result yet. They are neither present nor lost. */
export function unprobedTags(state: LocalState, id: string): string[] {
  return [...(state.unprobedTags.get(probedIdOf(state, id)) ?? [])]
}

/** With `EnableTagOverride`, a sync keeps the catalog's tags unless the agent's are newer. */
export function adoptsTags(state: LocalState, { ID, EnableTagOverride }: NodeService): boolean {
  return EnableTagOverride && !state.retagged.has(ID)
}

/** A sidecar may follow the probes of its service. */
function probedIdOf(state: LocalState, id: string): string {
  return state.services.get(id)?.tagging?.tagsFrom ?? id
}
