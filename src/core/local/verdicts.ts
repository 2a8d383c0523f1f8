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

  /** Of an instance's own checks, or for "" of those of the node that count. */
  ofInstance(id: string, depth = 0): Verdict {
    const known = this.#known.get(id)
    if (known !== undefined || depth > ALIAS_DEPTH_MAX) return known ?? 'fine'
    // This ends a cycle of aliases.
    this.#known.set(id, 'fine')
    let verdict: Verdict = 'fine'
    for (const checkId of this.#state.checksOf(id)) {
      if (id !== '' || countsForNode(this.#state, checkId)) verdict = worse(verdict, this.ofCheck(checkId, depth))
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

/** A node's check that the catalog lacks may be one that no token may register, and it would take out every instance. */
export function countsForNode(state: LocalState, checkId: string): boolean {
  return checkId === NODE_MAINTENANCE || state.listed.check(checkId) !== undefined
}
