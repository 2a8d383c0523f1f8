/**
 * What this node's checks say about its instances where the catalog cannot be told. A critical status alone is no
 * failure: a check has it before its first result too, and an alias whenever the servers are unreachable.
 */
import { checkType } from '../../model/catalog/check-settings.ts'
import { NODE_MAINTENANCE } from '../../model/catalog/health.ts'
import { CRITICAL, severity } from './listed.ts'
import type { LocalState } from './state.ts'

/** From best to worst. `unchecked` is critical only for lack of a first result. */
const VERDICTS = ['fine', 'unchecked', 'critical'] as const
export type Verdict = (typeof VERDICTS)[number]
export const worse = (a: Verdict, b: Verdict): Verdict => (VERDICTS.indexOf(a) < VERDICTS.indexOf(b) ? b : a)

/** A longer chain of aliases counts as fine. */
const ALIAS_DEPTH_MAX = 8

/** It remembers its results, so it is valid only until the state changes. */
export class Verdicts {
  readonly #state: LocalState
  readonly #known = new Map<string, Verdict>()

  constructor(state: LocalState) {
    this.#state = state
  }

  /** Of the checks that count of an instance, or for "" of the node. */
  ofInstance(id: string, depth = 0): Verdict {
    const known = this.#known.get(id)
    if (known !== undefined || depth > ALIAS_DEPTH_MAX) return known ?? 'fine'
    // This ends a cycle of aliases.
    this.#known.set(id, 'fine')
    let verdict: Verdict = 'fine'
    for (const checkId of this.#state.checksOf(id)) {
      if (checkCounts(this.#state, checkId)) verdict = worse(verdict, this.ofCheck(checkId, depth))
    }
    this.#known.set(id, verdict)
    return verdict
  }

  /** An alias is followed, since its status does not say why it fails. */
  ofCheck(id: string, depth = 0): Verdict {
    const state = this.#state
    const entry = state.check(id)
    if (entry === undefined || severity(entry.check) !== CRITICAL) return 'fine'
    const type = checkType(entry.run)
    if (type === '') return 'critical'
    if (type !== 'alias') return entry.hasResult && !state.restoredChecks.has(id) ? 'critical' : 'unchecked'
    const { AliasNode, AliasService } = entry.run
    if (AliasNode !== '') return 'fine'
    if (AliasService !== '' && state.service(AliasService) === undefined) return 'critical'
    return this.ofInstance(AliasService, depth + 1)
  }
}

/**
 * A check that the catalog lacks may be one that no token may register. Consul never shows such a check, so it may have
 * been failing for years. A service's check is above that doubt if it has the service's token, or a request's.
 */
export function checkCounts(state: LocalState, id: string): boolean {
  const entry = state.check(id)
  const hasBeenListed = state.listed.check(id) !== undefined || state.withdrawnChecks.has(id)
  if (entry === undefined || id === NODE_MAINTENANCE || hasBeenListed) return true
  const service = state.services.get(entry.check.ServiceID)
  if (service === undefined) return false
  return !entry.configured || (service.definition !== undefined && service.token === entry.token)
}
