/** Which statements about its instances (model/cluster/unsynced-report.ts) this agent holds, and which it must deny. */
import { fold } from '../../base/text/text.ts'
import type { NodeService, RegisterRequest } from '../../model/catalog/catalog.ts'
import { checkType } from '../../model/catalog/check-settings.ts'
import { NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from '../../model/catalog/health.ts'
import { type Statements, statements } from '../../model/cluster/unsynced-report.ts'
import { CRITICAL, severity } from './listed.ts'
import type { LocalState } from './state.ts'

/** `unchecked` is critical only for lack of a first result. */
const VERDICTS = ['fine', 'unchecked', 'critical'] as const
type Verdict = (typeof VERDICTS)[number]
const worse = (a: Verdict, b: Verdict) => (VERDICTS.indexOf(a) < VERDICTS.indexOf(b) ? b : a)
/** A longer chain of aliases counts as fine, which also ends a cycle. */
const ALIAS_DEPTH_MAX = 8

export interface Assessment extends Statements {
  /** The IDs of the instances with bad news; "" for the node. */
  bad: Set<string>
}

export class UnsyncedAssessor {
  readonly #state: LocalState
  /** By folded ID: the instances written since the last run that ended well, with the tags. A reply may be lost. */
  readonly #offered = new Map<string, Set<string>>()
  /** Until a run has ended well, the catalog may have any row from before the start. */
  #isCatalogKnown = false

  constructor(state: LocalState) {
    this.#state = state
  }

  offered({ Service, Check, Checks }: Partial<RegisterRequest>): void {
    const id = Service?.ID ?? (Check ?? Checks?.[0])?.ServiceID
    if (id === undefined) return
    const tags = this.#offered.get(fold(id)) ?? new Set()
    for (const tag of Service?.Tags ?? []) tags.add(tag)
    this.#offered.set(fold(id), tags)
  }

  confirmed(): void {
    this.#offered.clear()
    this.#isCatalogKnown = true
  }

  assess(): Assessment {
    const state = this.#state
    const held = this.#isCatalogKnown ? [statements.knowsCatalog] : []
    const groups: Record<'withdrawn' | 'critical' | 'unchecked', string[][]> = {
      withdrawn: [],
      critical: [],
      unchecked: [],
    }
    const bad = new Set<string>()
    const verdicts = new Map<string, Verdict>()
    for (const id of ['', ...state.services.keys()]) {
      const service = state.service(id)
      // Another spelling of the ID has taken its row.
      if (service === undefined && state.serviceIdLike(id) !== undefined) continue
      const verdict = this.#verdictOf(id, verdicts, 0)
      if (id === '' || service !== undefined)
        for (const statement of this.#held(id, service, verdict)) held.push(statement)
      if (id !== '' && !this.#mayBeListed(id)) continue
      const withdrawal = this.#withdrawal(id, service)
      if (withdrawal.length > 0) groups.withdrawn.push(withdrawal)
      else if (verdict === 'critical' && this.#mayPass(id)) groups.critical.push([statements.notCritical(id)])
      else {
        if (verdict === 'unchecked') groups.unchecked.push([statements.checked(id)])
        continue
      }
      bad.add(id)
    }
    // Lost tags have several statements, and go first: a second primary does more harm than a deregistered instance.
    groups.withdrawn.sort((a, b) => Number(b.length > 1) - Number(a.length > 1))
    return { held, denied: [...groups.withdrawn, ...groups.critical, ...groups.unchecked], bad }
  }

  *#held(id: string, service: NodeService | undefined, verdict: Verdict): Iterable<string> {
    if (!this.#isInMaintenance(id)) yield statements.inService(id)
    if (verdict !== 'critical') yield statements.notCritical(id)
    if (verdict !== 'unchecked') yield statements.checked(id)
    if (service === undefined) return
    yield statements.registered(id, service.Service)
    if (this.#adoptsTags(service)) yield statements.tagsOverridden(id)
    for (const tag of service.Tags ?? []) yield statements.tagged(id, tag)
  }

  /** The statements to deny if the instance must not be returned even by failing open. */
  #withdrawal(id: string, service: NodeService | undefined): string[] {
    const { listed, services } = this.#state
    const name = listed.serviceName(id) ?? services.get(id)?.service?.Service
    if (name !== undefined && (service === undefined || fold(name) !== fold(service.Service)))
      return [statements.registered(id, name)]
    if (this.#isInMaintenance(id) && listed.check(maintenanceId(id)) === undefined) return [statements.inService(id)]
    if (service === undefined || this.#adoptsTags(service)) return []
    const own = new Set(service.Tags?.map(fold))
    const shown = [...listed.tagsOf(id), ...(this.#offered.get(fold(id)) ?? [])]
    const lost = new Set(shown.filter((tag) => !own.has(fold(tag))).map((tag) => statements.tagged(id, tag)))
    return lost.size === 0 ? [] : [...lost, statements.tagsOverridden(id)]
  }

  #adoptsTags({ ID, EnableTagOverride }: NodeService): boolean {
    return EnableTagOverride && !this.#state.retagged.has(ID)
  }

  #isInMaintenance(id: string): boolean {
    return this.#state.check(maintenanceId(id)) !== undefined
  }

  #mayBeListed(id: string): boolean {
    return !this.#isCatalogKnown || this.#offered.has(fold(id)) || this.#state.listed.serviceName(id) !== undefined
  }

  #mayPass(id: string): boolean {
    return this.#offered.has(fold(id)) || !this.#state.listed.checksOf(id).some((row) => severity(row) === CRITICAL)
  }

  /** Of the instance's own checks. Aliases are followed, since their status does not say why they fail. */
  #verdictOf(id: string, known: Map<string, Verdict>, depth: number): Verdict {
    const state = this.#state
    if (known.has(id) || depth > ALIAS_DEPTH_MAX) return known.get(id) ?? 'fine'
    known.set(id, 'fine')
    let verdict: Verdict = 'fine'
    for (const checkId of state.checksOf(id)) {
      const entry = state.check(checkId)
      if (entry === undefined || severity(entry.check) !== CRITICAL) continue
      const { AliasNode, AliasService } = entry.run
      if (checkType(entry.run) !== 'alias')
        verdict = worse(verdict, state.restoredChecks.has(checkId) ? 'unchecked' : 'critical')
      // An alias of another node fails for lack of servers, which is no news about this instance.
      else if (AliasNode !== '') continue
      else if (AliasService !== '' && state.service(AliasService) === undefined) verdict = 'critical'
      else verdict = worse(verdict, this.#verdictOf(AliasService, known, depth + 1))
    }
    known.set(id, verdict)
    return verdict
  }
}

const maintenanceId = (id: string) => (id === '' ? NODE_MAINTENANCE : SERVICE_MAINTENANCE_PREFIX + id)
