/**
 * Compares this node's instances with what the catalog may show of them, and words the result as the statements of an
 * unsynced report (model/cluster/unsynced-report.ts). It denies only what a successful sync would take from the catalog.
 */
import { fold } from '../../base/text/text.ts'
import type { NodeService, RegisterRequest } from '../../model/catalog/catalog.ts'
import { maintenanceCheckId } from '../../model/catalog/health.ts'
import { isCommonRole } from '../../model/catalog/roles.ts'
import { CAUSES_MAX, type Statements, statements } from '../../model/cluster/unsynced-report.ts'
import { CRITICAL, severity } from './listed.ts'
import type { UnsyncedRecord } from './messages.ts'
import { adoptsTags, conditionalTagsOf, isRole, strictTagsOf, unprobedTags } from './roles.ts'
import type { LocalState } from './state.ts'
import { checkCounts, type Verdict, Verdicts, worse } from './verdicts.ts'

/**
 * In the order in which they get room in a report. A second primary does the most harm, and deregistrations that no
 * token may sync pile up, so those go late, and the newest of them first.
 */
const PROBLEMS = ['lost-role', 'maintenance', 'critical', 'deregistered', 'unchecked'] as const
type Problem = (typeof PROBLEMS)[number]
interface Finding {
  problem: Problem
  denied: string[]
}

/** The statement that a verdict denies. */
const OF_INSTANCE = { critical: statements.notCritical, unchecked: statements.checked }
const OF_CHECK = { critical: statements.checkPasses, unchecked: statements.checkHasResult }
/** One that the catalog has is enough, and all must fit in the report together. */
const NODE_CHECKS_MAX = 8

export interface Assessment extends Statements {
  held: string[]
  /** The IDs of the instances that must leave discovery; "" for all of the node. */
  failing: Set<string>
  /** Those of them that have lost a role, with the tags that the catalog may show. */
  lostRoles: UnsyncedRecord['lostRoles']
  /** Those of which the agent cannot tell: they await a first result, or it does not know their rows. */
  doubtful: Set<string>
  /** The doubtful ones with a failing check that the catalog may have without the agent's knowledge. */
  perhapsFailing: Set<string>
}

export class UnsyncedAssessor {
  readonly #state: LocalState
  /** Whether an earlier process may have left rows in the catalog, which this one may be unable to read. */
  readonly #hasRunBefore: boolean
  /** By folded ID: the instances written since the last run that ended well, with the tags. A reply may be lost. */
  readonly #offered = new Map<string, Set<string>>()
  /** Whether a run has ended well since the start. */
  #hasSynced = false

  constructor(state: LocalState, hasRunBefore: boolean) {
    this.#state = state
    this.#hasRunBefore = hasRunBefore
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
    this.#hasSynced = true
  }

  /** @param ids of services that the agent has, and "" for the node. `held` is complete only with all of them. */
  assess(ids: Iterable<string> = ['', ...this.#state.services.keys()]): Assessment {
    const state = this.#state
    const verdicts = new Verdicts(state)
    const held = [
      ...(this.#hasSynced ? [statements.knowsCatalog] : []),
      ...(state.removesUnseenRows ? [] : [statements.keepsUnknownRows]),
    ]
    const findings: Finding[] = []
    const deniedIfListed: string[] = []
    const coveredFailures: string[] = []
    const causes: string[] = []
    const lostRoles: Assessment['lostRoles'] = []
    const [failing, doubtful, perhapsFailing] = [new Set<string>(), new Set<string>(), new Set<string>()]
    for (const id of ids) {
      const service = state.service(id)
      // Another spelling of the ID has taken its row.
      if (service === undefined && state.serviceIdLike(id) !== undefined) continue
      const verdict = worse(verdicts.ofInstance(id), unprobedTags(state, id).length > 0 ? 'unchecked' : 'fine')
      if (id === '' || service !== undefined) for (const each of this.#held(id, service, verdict)) held.push(each)
      if (id !== '' && !this.#mayBeListed(id)) continue
      const ofUnlisted = this.#unlistedChecks(id, verdicts)
      const ofRoles = service === undefined ? [] : this.#absentRoles(service)
      for (const each of [...ofUnlisted.map(({ verdict, checkId }) => OF_CHECK[verdict](checkId)), ...ofRoles])
        deniedIfListed.push(each)
      const finding = this.#findingOf(id, service, verdict, verdicts)
      if (finding !== undefined) findings.push(finding)
      if (finding?.problem === 'lost-role') lostRoles.push({ id, tags: this.#shownTags(id) })
      const covered = id !== '' && verdict === 'critical' ? this.#coveredFailure(id, verdicts) : undefined
      if (covered !== undefined) coveredFailures.push(statements.checkPasses(covered))
      if (finding !== undefined || covered !== undefined)
        for (const each of this.#causes(id, service, verdicts)) causes.push(each)
      const hasUnknownRow = service !== undefined && state.listed.isUnknown(id)
      const perhapsListed = this.#mayInheritRows && state.listed.mayHaveUnknownChecks(id) ? ofUnlisted : []
      if (perhapsListed.some((check) => check.verdict === 'critical')) perhapsFailing.add(id)
      if (covered !== undefined || (finding !== undefined && finding.problem !== 'unchecked')) failing.add(id)
      else if (finding !== undefined || hasUnknownRow || perhapsListed.length > 0) doubtful.add(id)
    }
    const denied = PROBLEMS.flatMap((problem) => findings.filter((each) => each.problem === problem).reverse())
    return {
      held,
      denied: denied.map((each) => each.denied),
      // Those instances are out already, so they must neither displace another nor make the report partial.
      deniedIfListed: [...deniedIfListed, ...coveredFailures],
      causes,
      failing,
      lostRoles,
      doubtful,
      perhapsFailing,
    }
  }

  /** Names the checks that keep an instance out, unless something else does too. A prepared query may ignore them. */
  #causes(id: string, service: NodeService | undefined, verdicts: Verdicts): string[] {
    const state = this.#state
    const isAsListed = service !== undefined && !this.#isRenamed(service) && this.#lostRoles(service).length === 0
    if (id !== '' && (!isAsListed || unprobedTags(state, id).length > 0)) return []
    const found = [...state.checksOf(id)].flatMap((checkId) => {
      const verdict = verdicts.ofCheck(checkId)
      return verdict === 'fine' || !checkCounts(state, checkId) ? [] : { checkId, verdict }
    })
    if (found.length > CAUSES_MAX) return []
    return found.map(({ checkId, verdict }) => statements.cause(id, checkId, verdict, found.length))
  }

  #isRenamed({ ID, Service }: NodeService): boolean {
    return fold(this.#state.listed.serviceName(ID) ?? Service) !== fold(Service)
  }

  /** The critical checks that count only if the catalog has them, which the leader can see. */
  #unlistedChecks(id: string, verdicts: Verdicts): { checkId: string; verdict: keyof typeof OF_CHECK }[] {
    return [...this.#state.checksOf(id)].flatMap((checkId) => {
      const verdict = checkCounts(this.#state, checkId) ? 'fine' : verdicts.ofCheck(checkId)
      return verdict === 'fine' ? [] : { checkId, verdict }
    })
  }

  *#held(id: string, service: NodeService | undefined, verdict: Verdict): Iterable<string> {
    const state = this.#state
    if (!this.#isInMaintenance(id)) yield statements.inService(id)
    if (id === '' || verdict !== 'critical') yield statements.notCritical(id)
    if (id === '' || verdict !== 'unchecked') yield statements.checked(id)
    if (service === undefined) return
    yield statements.registered(id, service.Service)
    if (adoptsTags(state, service)) yield statements.tagsOverridden(id)
    // The leader cannot always tell roles from other tags, so the ordinary ones that are lost count as held.
    const ordinary = this.#shownTags(id).filter((tag) => !isRole(state, service, tag))
    for (const tag of new Set([...this.#ownTags(service), ...ordinary.map(fold)])) yield statements.tagged(id, tag)
  }

  /** The first that applies. */
  #findingOf(id: string, service: NodeService | undefined, verdict: Verdict, verdicts: Verdicts): Finding | undefined {
    const { listed, services } = this.#state
    const name = listed.serviceName(id) ?? services.get(id)?.service?.Service
    if (name !== undefined && (service === undefined || this.#isRenamed(service)))
      return { problem: 'deregistered', denied: [statements.registered(id, name)] }
    if (this.#isInMaintenance(id) && listed.check(maintenanceCheckId(id)) === undefined)
      return { problem: 'maintenance', denied: [statements.inService(id)] }
    const lost = service === undefined ? [] : this.#lostRoles(service)
    if (lost.length > 0) return { problem: 'lost-role', denied: [...lost, statements.tagsOverridden(id)] }
    if (verdict === 'fine' || (verdict === 'critical' && !this.#mayPass(id))) return undefined
    if (id !== '') return { problem: verdict, denied: [OF_INSTANCE[verdict](id)] }
    // The node's checks take out every instance, so the leader must see that the catalog has the one that fails.
    const checkIds = [...this.#state.checksOf('')].filter(
      (each) => checkCounts(this.#state, each) && verdicts.ofCheck(each) === verdict,
    )
    return { problem: verdict, denied: checkIds.slice(0, NODE_CHECKS_MAX).map(OF_CHECK[verdict]) }
  }

  /**
   * A failing check that the catalog shows as healthy, while another row keeps the instance out of discovery. That row
   * may have a token that still works, and go at any time, as at the end of a maintenance.
   */
  #coveredFailure(id: string, verdicts: Verdicts): string | undefined {
    const rows = this.#state.listed.checksOf(id)
    if (!rows.some((row) => severity(row) === CRITICAL)) return undefined
    const isOwn = (checkId: string) => this.#state.check(checkId)?.check.ServiceID === id
    const healthy = rows.filter((row) => severity(row) !== CRITICAL).map(({ CheckID }) => CheckID)
    return healthy.find((checkId) => isOwn(checkId) && verdicts.ofCheck(checkId) === 'critical')
  }

  /** The statements of the roles that the catalog is known to show, or may have been sent, and the instance lacks. */
  #lostRoles(service: NodeService): string[] {
    const roles = this.#shownTags(service.ID).filter((tag) => isRole(this.#state, service, tag))
    return this.#statementsOfAbsent(service, roles)
  }

  /** After a restart or a restore, the catalog may show a role without the agent's knowledge. */
  #absentRoles(service: NodeService): string[] {
    // A strict tag may apply to every service, so the leader looks the common names among them up in the filter.
    const strict = strictTagsOf(this.#state, service).filter((tag) => !isCommonRole(tag))
    return this.#statementsOfAbsent(service, [...conditionalTagsOf(this.#state, service), ...strict])
  }

  #statementsOfAbsent(service: NodeService, roles: readonly string[]): string[] {
    if (roles.length === 0 || adoptsTags(this.#state, service)) return []
    const own = new Set(this.#ownTags(service))
    return [...new Set(roles.map(fold))].filter((tag) => !own.has(tag)).map((tag) => statements.tagged(service.ID, tag))
  }

  /** Folded. */
  #ownTags({ ID, Tags }: NodeService): string[] {
    return [...(Tags ?? []), ...unprobedTags(this.#state, ID)].map(fold)
  }

  #shownTags(id: string): string[] {
    return [...this.#state.listed.tagsOf(id), ...(this.#offered.get(fold(id)) ?? [])]
  }

  #isInMaintenance(id: string): boolean {
    return this.#state.check(maintenanceCheckId(id)) !== undefined
  }

  /** A row that someone else has registered on this node counts only if a sync would remove it. */
  #mayBeListed(id: string): boolean {
    const { listed, services, withdrawn, removesUnknownRows } = this.#state
    if (services.get(id)?.service === null) return removesUnknownRows
    if (this.#offered.has(fold(id)) || listed.serviceName(id) !== undefined) return true
    return this.#mayInheritRows && listed.isUnknown(id) && !withdrawn.has(id)
  }

  get #mayInheritRows(): boolean {
    return this.#hasRunBefore || !this.#hasSynced
  }

  #mayPass(id: string): boolean {
    return this.#offered.has(fold(id)) || !this.#state.listed.checksOf(id).some((row) => severity(row) === CRITICAL)
  }
}
