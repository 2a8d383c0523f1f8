/** Finds what moves to the successor of a token, when a check that it has registered is updated with that successor. */
import { sidecarId } from '../../model/mesh/sidecar.ts'
import type { LocalState } from './state.ts'
import type { UndoLog } from './undo.ts'

/** @returns the check, its instance, that one's sidecar and their checks, as far as requests registered them with `token` */
export function registeredTogether(state: LocalState, undo: UndoLog, checkId: string, token: string) {
  const id = state.check(checkId)?.check.ServiceID ?? ''
  const hasSidecar = state.service(sidecarId(id))?.LocallyRegisteredAsSidecar
  const services = id === '' ? [] : [id, ...(hasSidecar ? [sidecarId(id)] : [])]
  const checks = id === '' ? [checkId] : services.flatMap((each) => [...state.checksOf(each)])
  // A registration that is undone would bring the old token back. The next heartbeat tries again.
  const isPending =
    services.some((each) => undo.services.lastTicket(each) !== undefined) ||
    checks.some((each) => undo.checks.lastTicket(each) !== undefined)
  // What the catalog has not accepted may come from a token that has been deleted because it has leaked.
  const isAccepted =
    services.every((each) => !state.dirty.services.has(each) && !state.rejected.services.has(each)) &&
    checks.every((each) => state.check(each)?.token !== token || state.listed.check(each) !== undefined)
  if (isPending || !isAccepted) return { services: [], checks: [] }
  return {
    services: services.filter((each) => {
      const entry = state.services.get(each)
      return entry?.token === token && !entry.deleted && entry.definition === undefined
    }),
    checks: checks.filter((each) => state.check(each)?.token === token && !state.check(each)!.configured),
  }
}
