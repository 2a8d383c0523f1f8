/**
 * Runs the probes of conditional tags, and keeps each service's tags equal to its declared ones plus those whose probe
 * passes. Anti-entropy sees only the result. No file has it, so only a restart in place carries it over.
 *
 * The results are not stored because an outdated tag, such as a former primary's, is worse than a missing one.
 */
import { assert } from '../../base/assert.ts'
import { deepEqual } from '../../base/data/deep-equal.ts'
import type { Random } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { withoutPassword } from '../../base/text/without-password.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { checkType, type ProbeResult } from '../../model/catalog/check-settings.ts'
import type { ConditionalTagState } from '../../model/catalog/conditional-tag-state.ts'
import { type ConditionalTag, declaredTags } from '../../model/catalog/conditional-tags.ts'
import { sidecarId } from '../../model/mesh/sidecar.ts'
import type { HandedTag } from './handover-format.ts'
import type { LocalContext, TagSources } from './messages.ts'
import { type AttemptIds, Probes } from './probes.ts'
import { sameData } from './same.ts'
import type { LocalState, Tagging } from './state.ts'

interface RunningTag extends ConditionalTag {
  service: string
  isPresent: boolean
  output: string
}

/** The first sync waits this long for the first probes. Meanwhile the catalog keeps tags that may be outdated. */
const FIRST_RESULTS_MS_MAX: Millis = 1_000

/** A service ID cannot contain the separator. */
const keyOf = (service: string, tag: string) => `${service}\0${tag}`

export class ConditionalTags {
  readonly #context: LocalContext
  readonly #state: LocalState
  readonly #probes: Probes
  readonly #byKey = new Map<string, RunningTag>()
  readonly #byService = new Map<string, RunningTag[]>()
  #hasStarted = false
  /** The tags that have had no result since the agent was loaded, until the first sync. */
  readonly #holdingSync = new Set<string>()
  #firstResultsBy: Instant | null = null

  constructor(context: LocalContext, state: LocalState, random: Random, attempts: AttemptIds) {
    this.#context = context
    this.#state = state
    // A replica's probe fails all the time, which is no reason for a warning.
    const quiet = { ...context, log() {} }
    const update = (_now: Instant, key: string, status: string, output: string) =>
      this.#update(this.#byKey.get(key)!, status === 'passing', output)
    this.#probes = new Probes(quiet, random, attempts, update)
  }

  /**
   * Splits the tags of a registration. A client that has read the service from the agent sends conditional tags among
   * the others, and they must not become declared.
   * @returns undefined if the service has only declared tags
   */
  taggingOf(service: NodeService, { conditionalTags = [], areConfigured, tagsFrom }: TagSources): Tagging | undefined {
    if (service.EnableTagOverride || (conditionalTags.length === 0 && tagsFrom === undefined)) return undefined
    const inherited = (tagsFrom !== undefined && this.#byService.get(tagsFrom)) || []
    const declared = declaredTags(service.Tags, [...conditionalTags, ...inherited])
    return { declared, conditionalTags, areConfigured, tagsFrom }
  }

  /** Returns the service with the tags that it has now. */
  applied(service: NodeService, tagging: Tagging | undefined): NodeService {
    if (tagging === undefined) return service
    const { declared, tagsFrom = service.ID } = tagging
    const present = (this.#byService.get(tagsFrom) ?? []).filter(({ isPresent }) => isPresent).map(({ tag }) => tag)
    return { ...service, Tags: present.length === 0 ? declared : [...new Set([...(declared ?? []), ...present])] }
  }

  /**
   * Replaces a service's probes. Call it before the service is stored. An unchanged probe keeps its schedule, and a
   * changed one its tag until its first result.
   */
  define(now: Instant, service: NodeService, wanted: readonly ConditionalTag[]): void {
    const id = service.ID
    if (!sameInstance(this.#state.service(id), service)) this.remove(id)
    const before = this.#byService.get(id) ?? []
    if (before.length + wanted.length === 0) return
    for (const { tag } of before) if (!wanted.some((each) => each.tag === tag)) this.#stop(id, tag)
    const running = wanted.map((each) => this.#run(now, id, each))
    if (running.length === 0) this.#byService.delete(id)
    else this.#byService.set(id, running)
    this.#refresh(sidecarId(id))
  }

  remove(id: string): void {
    for (const { tag } of this.#byService.get(id) ?? []) this.#stop(id, tag)
    if (this.#byService.delete(id)) this.#refresh(sidecarId(id))
  }

  /** Call when the agent serves, since a probe may use its API. */
  start(now: Instant): void {
    this.#hasStarted = true
    for (const key of this.#byKey.keys()) this.#probes.runNow(key)
    if (this.#state.shortRestart) this.#firstResultsBy = now + FIRST_RESULTS_MS_MAX
  }

  /**
   * After a short restart, the catalog still has the tags. A sync before the first results would remove them, only to
   * add them again.
   * @returns until when the sync waits, or null
   */
  holdsSyncUntil(): Instant | null {
    return this.#holdingSync.size > 0 ? this.#firstResultsBy : null
  }

  /** A warning is not a pass: `grep` and `test` say no with the exit code that means a warning. */
  probed(now: Instant, attempt: number, result: ProbeResult): void {
    this.#probes.probed(now, attempt, result.status === 'warning' ? { ...result, status: 'critical' } : result)
  }

  tick(now: Instant): void {
    this.#probes.tick(now)
    if (now >= (this.#firstResultsBy ?? Number.POSITIVE_INFINITY)) this.#holdingSync.clear()
  }

  wakeAt(): Instant | null {
    return this.#probes.wakeAt()
  }

  check(): void {
    const state = this.#state
    const running = [...this.#byService.values()].flat()
    assert(running.length === this.#byKey.size, 'both indexes list the same tags')
    for (const each of running) {
      assert(this.#byKey.get(keyOf(each.service, each.tag)) === each, 'a tag is found by its key')
      assert(state.service(each.service) !== undefined, 'only a live service has probes')
    }
    for (const key of this.#holdingSync) assert(this.#byKey.has(key), 'only a running tag holds the sync back')
    for (const [id, tags] of state.unprobedTags)
      for (const tag of tags) assert(this.#byKey.has(keyOf(id, tag)), 'only a running tag awaits a result')
    for (const { service, deleted, tagging } of state.services.values()) {
      if (service === null || deleted || tagging === undefined) continue
      const { Tags } = this.applied(service, tagging)
      assert(deepEqual(service.Tags, Tags), 'a service has its declared tags and those whose probe passes')
    }
    this.#probes.check()
  }

  states(): ConditionalTagState[] {
    return [...this.#byService.values()].flat().map(({ service, tag, run, isPresent, output }) => ({
      ServiceID: service,
      ServiceName: this.#state.service(service)!.Service,
      Tag: tag,
      Present: isPresent,
      Type: checkType(run),
      Output: this.#context.settings.discardCheckOutput ? '' : withoutPassword(output),
    }))
  }

  handover(now: Instant, id: string): HandedTag[] | undefined {
    return this.#byService.get(id)?.map(({ tag, isPresent, output }) => {
      return { tag, isPresent, output, probe: this.#probes.progressOf(now, keyOf(id, tag)) }
    })
  }

  /** @param row the service as the previous program had it */
  continueFrom(now: Instant, row: NodeService, handed: readonly HandedTag[]): void {
    if (!sameInstance(this.#state.service(row.ID), row)) return
    for (const { tag, isPresent = false, output = '', probe } of handed) {
      const key = keyOf(row.ID, tag)
      const running = this.#byKey.get(key)
      if (running === undefined) continue
      Object.assign(running, { isPresent, output })
      this.#endWait(row.ID, tag)
      if (probe !== undefined) this.#probes.continueFrom(now, key, probe)
    }
    this.#refresh(row.ID)
    this.#refresh(sidecarId(row.ID))
  }

  #run(now: Instant, service: string, { tag, run }: ConditionalTag): RunningTag {
    const key = keyOf(service, tag)
    const old = this.#byKey.get(key)
    if (old !== undefined && sameData(old.run, run)) return old
    const running = { service, tag, isPresent: false, output: '', ...old, run }
    this.#byKey.set(key, running)
    this.#probes.start(now, key, run)
    const { unprobedTags } = this.#state
    if (old === undefined) unprobedTags.set(service, (unprobedTags.get(service) ?? new Set<string>()).add(tag))
    if (this.#hasStarted) this.#probes.runNow(key)
    else this.#holdingSync.add(key)
    return running
  }

  #stop(service: string, tag: string): void {
    const key = keyOf(service, tag)
    this.#probes.stop(key)
    this.#byKey.delete(key)
    this.#endWait(service, tag)
  }

  /** Nothing waits for the tag's first result any more. */
  #endWait(service: string, tag: string): void {
    this.#holdingSync.delete(keyOf(service, tag))
    const unprobed = this.#state.unprobedTags.get(service)
    if (!unprobed?.delete(tag)) return
    if (unprobed.size === 0) this.#state.unprobedTags.delete(service)
    this.#state.changes += 1
  }

  #update(running: RunningTag, isPresent: boolean, output: string): void {
    running.output = output
    this.#endWait(running.service, running.tag)
    if (running.isPresent === isPresent) return
    running.isPresent = isPresent
    const { service, tag } = running
    this.#context.log('info', `Conditional tag ${isPresent ? 'added' : 'removed'}`, { service, tag })
    this.#refresh(service)
    this.#refresh(sidecarId(service))
  }

  #refresh(id: string): void {
    const entry = this.#state.services.get(id)
    if (!entry?.service || entry.deleted || entry.tagging === undefined) return
    const service = this.applied(entry.service, entry.tagging)
    if (deepEqual(service.Tags, entry.service.Tags)) return
    this.#state.setService(id, { ...entry, service })
    this.#context.emit({ kind: 'retagged', id })
  }
}

/** What a probe has found says nothing about another service, or one that has moved. */
function sameInstance(a: NodeService | undefined, b: NodeService): boolean {
  return a?.Service === b.Service && a.Address === b.Address && a.Port === b.Port && a.SocketPath === b.SocketPath
}
