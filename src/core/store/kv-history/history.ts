/**
 * The KV history of one state: records changes, and drops the oldest records that exceed a rule's limits. What is
 * dropped depends only on the log, never on this server's clock or its open reads. See docs/internals/kv-history.md.
 *
 * Nothing here can be rolled back, so a command's changes are recorded once it has succeeded.
 */
import { rowUnits, SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Index, WallMs } from '../../../base/text/units.ts'
import type { RetentionRule } from '../../../model/kv/history.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import { type HistoryRecord, NONE, type Origin } from './packed-records.ts'
import { isRecording, later, openGap, type Retention, type Rule, ruleFor, withRules } from './retention.ts'
import { VersionLog, type VersionView } from './version-log.ts'

export interface HistoryView {
  /** The index of the last entry in this view. */
  readonly applied: Index
  /** The index at which this server last replaced its state, or 0. It is not replicated. */
  readonly loadedIndex: Index
  /** Undefined if retention was never set. */
  readonly retention: Readonly<Retention> | undefined
  readonly versions: VersionView
}

/** What a record counts against `Bytes`, besides its key and value. */
export const RECORD_BYTES = 80
/** Each change drops at least its own size, and up to this many records more. */
const DROPS_PER_CHANGE = 8
/** A commit that drops more versions counts as dropping some of every key. */
export const DROPPED_KEYS_MAX = 256
const RECLAIMS_PER_WRITE = 128
const NO_RETENTION: Retention = { rules: [], rulesIndex: 0, time: 1, former: [], gaps: [] }

export class History implements HistoryView {
  applied: Index = 0
  loadedIndex: Index = 0
  retention: Retention | undefined = undefined
  versions = new VersionLog()
  /** The keys of which the current command has dropped versions for their age or size (dropped.ts). */
  readonly droppedKeys: string[] = []
  /** While a snapshot is loaded: the index at which it was taken. */
  private savedAt: Index | undefined = undefined

  get isOn(): boolean {
    return this.retention !== undefined && this.retention.rules.length > 0
  }

  snapshot(): { view: HistoryView; release(): void } {
    const { applied, loadedIndex, retention } = this
    const { view: versions, release } = this.versions.view(applied)
    const copy = retention && { ...retention, rules: retention.rules.map((rule) => ({ ...rule })) }
    return { view: { applied, loadedIndex, retention: copy, versions }, release }
  }

  /** @returns whether more can be freed */
  reclaim(): boolean {
    return this.versions.reclaim(RECLAIMS_PER_WRITE)
  }

  /**
   * @param key a `byteKey`
   * @param stamp undefined if the command had none
   */
  record(
    key: string,
    index: Index,
    stamp: Pick<Origin, 'accessor' | 'identity'> | undefined,
    before: DirEntry | undefined,
  ): void {
    const retention = this.retention!
    const rule = ruleFor(retention.rules, key)
    if (!isRecording(rule)) return
    if (stamp === undefined) openGap(retention, 0, 0)
    const change: Origin = { index, time: retention.time, timed: stamp !== undefined, accessor: stamp?.accessor ?? '' }
    if (stamp?.identity !== undefined) change.identity = stamp.identity
    const newest = this.versions.newest(key)
    const previous = newest === NONE ? unrecorded(before) : this.currentOrigin(newest)
    const bytes = this.append(rule, { key, change, previous, before, purge: false }, newest)
    for (let freed = 0, extra = 0; extra < DROPS_PER_CHANGE && this.exceeds(rule, retention.time);) {
      if (freed >= bytes) extra += 1
      freed += this.dropOldest(rule)
    }
  }

  /** Whether `compact` would drop something at this time. */
  isCompactionDue(now: WallMs): boolean {
    const { retention } = this
    return retention?.rules.some((rule) => this.exceeds(rule, Math.max(now, retention.time))) ?? false
  }

  /** Drops up to `limit` records that are too old, or exceed their rule's size. */
  compact(limit: number): void {
    const { rules, time } = this.retention ?? NO_RETENTION
    let left = limit
    for (const rule of rules) for (; left > 0 && this.exceeds(rule, time); left--) this.dropOldest(rule)
  }

  /**
   * Drops all records of a key or tree. Each key keeps a marker, so that its past is not mistaken for unchanged.
   * @returns the number of versions removed
   */
  *purge(key: string, isTree: boolean, index: Index): Slices<number> {
    if (this.retention === undefined) return 0
    const { versions, retention } = this
    const slice = new SliceCounter()
    const change = { index, time: retention.time, timed: false, accessor: '' }
    let purged = 0
    for (const [each, newest] of isTree ? versions.under(key) : [[key, versions.newest(key)] as const]) {
      if (slice.full()) yield
      if (newest === NONE || versions.records.isPurge(newest)) continue
      const rule = ruleFor(retention.rules, each)!
      const marker = { key: each, change, previous: versions.records.change(newest), before: undefined, purge: true }
      const address = versions.append(marker, rule.list, newest)
      this.count(rule, address, 1)
      while (versions.count(address) > 1) {
        const oldest = versions.oldestOfKey(address)
        if (versions.records.previous(oldest).index > 0) purged += 1
        this.drop(rule, oldest)
        if (slice.full()) yield
      }
    }
    return purged
  }

  /**
   * Replaces the rules. If that moves records to another rule or lowers their number per key, the log is rebuilt.
   * @param since no key has changed after this index
   */
  *setRules(limits: readonly RetentionRule[], rulesIndex: Index, since: Index, time: WallMs): Slices<void> {
    const before = this.retention ?? NO_RETENTION
    const now = { index: since, time: Math.max(time, before.time) }
    const after = { ...withRules(before, limits, rulesIndex, now), time: now.time }
    const old = this.versions
    this.retention = after
    if (!movedPrefixes(before.rules, after.rules).some((prefix) => old.under(prefix).next().done !== true)) return
    this.versions = new VersionLog()
    for (const rule of after.rules) rule.records = rule.bytes = 0
    if (!after.rules.some(isRecording)) return
    const slice = new SliceCounter()
    for (const address of old.inOrder(before.rules.map(({ list }) => list))) {
      if (address !== NONE) this.load(old.read(address))
      if (slice.full(rowUnits(address === NONE ? 0 : old.records.valueBytes(address)))) yield
    }
  }

  /** Starts to load a snapshot or a copy, taken at the index `savedAt`. */
  loadRetention(retention: Retention, savedAt: Index): void {
    this.retention = retention
    this.versions = new VersionLog()
    this.savedAt = savedAt
  }

  /** Adds a stored record. The records of a rule must come in the order of their indexes. */
  load(record: HistoryRecord): void {
    const rule = ruleFor(this.retention?.rules ?? [], record.key)
    if (isRecording(rule)) this.append(rule, record, this.versions.newest(record.key))
  }

  /** A user's snapshot is restored at a higher index than it was taken at. What happened in between is lost. */
  finishLoading(applied: Index): void {
    this.applied = applied
    this.loadedIndex = applied
    if (this.savedAt !== undefined && this.savedAt < applied) openGap(this.retention!, this.savedAt, applied)
    this.savedAt = undefined
  }

  /** The change that made the current version of a key. */
  private currentOrigin(newest: number): Origin {
    const { records } = this.versions
    return records.isPurge(newest) ? records.previous(newest) : records.change(newest)
  }

  /** @returns the record's size */
  private append(rule: Rule, record: HistoryRecord, newest: number): number {
    const { versions } = this
    const address = versions.append(record, rule.list, newest)
    // The new record makes a purge's marker redundant.
    if (newest !== NONE && versions.records.isPurge(newest)) this.drop(rule, newest)
    // A key has one version more than records: the current one.
    const { Versions } = rule.limits
    while (Versions > 0 && versions.count(address) >= Versions) this.drop(rule, versions.oldestOfKey(address))
    return this.count(rule, address, 1)
  }

  private exceeds({ limits, list, bytes }: Rule, now: WallMs): boolean {
    const oldest = this.versions.oldestOfList(list)
    if (oldest === NONE) return false
    return bytes > limits.Bytes || (limits.AgeMs > 0 && this.versions.records.time(oldest) + limits.AgeMs <= now)
  }

  /** The key may lose its last record, which nothing but the rule's horizon would show. */
  private dropOldest(rule: Rule): number {
    const oldest = this.versions.oldestOfList(rule.list)
    rule.horizon = later(rule.horizon, this.currentOrigin(oldest))
    if (this.droppedKeys.length <= DROPPED_KEYS_MAX) this.droppedKeys.push(this.versions.key(oldest))
    return this.drop(rule, oldest)
  }

  private drop(rule: Rule, address: number): number {
    const bytes = this.count(rule, address, -1)
    this.versions.drop(address)
    return bytes
  }

  private count(rule: Rule, address: number, sign: 1 | -1): number {
    const { records } = this.versions
    const bytes =
      RECORD_BYTES + this.versions.key(address).length + records.valueBytes(address) + records.identityChars(address)
    rule.records += sign
    rule.bytes += sign * bytes
    return bytes
  }
}

export function unrecorded(entry: DirEntry | undefined): Origin {
  return { index: entry === undefined ? 0 : entry.ModifyIndex, time: 0, timed: false, accessor: '' }
}

/** The prefixes whose records change their rule, or may exceed its new number of versions. */
function movedPrefixes(before: readonly Rule[], after: readonly Rule[]): string[] {
  const versionsOf = (rules: readonly Rule[], prefix: string) => {
    const rule = rules.find((each) => each.prefix === prefix)
    return rule && (rule.limits.Versions || Number.POSITIVE_INFINITY)
  }
  return [...before, ...after]
    .map(({ prefix }) => prefix)
    .filter((prefix) => {
      const [from, to] = [versionsOf(before, prefix), versionsOf(after, prefix)]
      return from === undefined || to === undefined || to < from
    })
}
