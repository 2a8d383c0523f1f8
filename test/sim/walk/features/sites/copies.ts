/**
 * The model of a replicated prefix, and its judges.
 *
 * Every written value is unique. So the keys that a reader sees name a state of the primary, and a value that leaves a
 * datacenter was either replaced by the operator, or must have been set aside.
 */
import type { KVReplication } from '../../../../../src/api/index.ts'
import type { Instant, Millis } from '../../../../../src/base/text/units.ts'
import { BOUNDS_MS } from '../../bounds.ts'
import type { SiteData } from '../../model.ts'
import { ignoreUnanswered } from '../../operator.ts'
import type { Federation, Site } from './federation.ts'
import { Reader, readersOf } from './readers.ts'
import { Recent } from './recent.ts'

export const PREFIX = 'config/'
/** Each datacenter has its own. */
export const OUTSIDE_KEY = 'config'
const PATH = `/v1/kv/${PREFIX}?recurse`
const POLL_MS: Millis = 2000

export type Keys = SiteData['keys']
type Entry = { Key: string; Value: string; Flags: number }

/** The number in the value, so that flags that are not copied show. */
export const flagsOf = (value: string) => Number.parseInt(value.replace(/\D+/, ''), 10)

function keysOf(entries: Entry[]): Keys {
  const shown = ({ Value, Flags }: Entry) =>
    Flags === flagsOf(atob(Value)) ? atob(Value) : `${atob(Value)} with the flags ${Flags}`
  return new Map(entries.map((entry) => [entry.Key, shown(entry)]))
}

export function textOf(keys: Keys): string {
  return [...keys]
    .map((entry) => entry.join('='))
    .sort()
    .join()
}

/** What the judges know of the prefix in one datacenter. */
export class Copy {
  /** The ID of the declaration under which it has been seen to be current. From then on, it must stay so. */
  follows: string | undefined
  /** The states that no primary has given it, each with whether it may still have it. */
  readonly ownStates = new Map([['', true]])
  /** The values that the operator has replaced or deleted, here or while the prefix was declared. */
  readonly released = new Set<string>()
  /** The values that it has accepted as a secondary. To set one aside is no excuse for replacing it. */
  readonly accepted = new Set<string>()
  /** The keys of the values that it has been seen to have, by value. */
  readonly held = new Map<string, string>()
  /** The values that have vanished without being released. */
  readonly erased = new Map<string, { key: string; at: Instant }>()
  readonly isDeclared = new Recent<boolean>(BOUNDS_MS.write)
  readonly primaryState = new Recent<string>(BOUNDS_MS.copy)
  readonly outside = new Recent<string>(BOUNDS_MS.copy)
  /** The last time at which anything has changed, or could not reach it. */
  stirredAt: Instant = 0
  /** The end of the operator's last write here. Infinite during one in a secondary. */
  writtenAt: Instant = 0
  last: { text: string; askedAt: Instant } | undefined
}

export class CopyJudge {
  /** The states that the primary has had, oldest first. A restore or a promotion repeats an earlier one. */
  readonly history: string[] = []
  readonly #federation: Federation
  readonly #copies: Map<Site, Copy>
  #source: SiteData | undefined

  constructor(federation: Federation) {
    const { walk, sites } = federation
    this.#federation = federation
    this.#copies = new Map(sites.map((site) => [site, new Copy()]))
    federation.onUpdate.push(() => this.#update())
    for (const site of sites) {
      walk.repeat(POLL_MS, () => this.#inspect(site))
      for (const reader of readersOf(federation, site)) this.#watch(reader)
    }
  }

  at(site: Site): Copy {
    return this.#copies.get(site)!
  }

  /** Call before a write that turns these keys of the site into those. */
  release(site: Site, before: Keys, after: Keys): void {
    const isShared = site === this.#federation.primary && site.data.replication !== undefined
    for (const [key, value] of before)
      if (after.get(key) !== value)
        for (const copy of isShared ? this.#copies.values() : [this.at(site)]) copy.released.add(value)
  }

  /** @throws Unanswered */
  async read(site: Site): Promise<Keys> {
    return keysOf(await this.#federation.walk.list(this.#federation.serverOf(site), PATH))
  }

  /** @throws Unanswered */
  async status(site: Site): Promise<KVReplication | undefined> {
    return (await this.#federation.walk.list<KVReplication>(this.#federation.serverOf(site), '/v1/kv-replications'))[0]
  }

  /** A secondary must be current, or else report the keys that keep it from making its first copy. */
  async convergence(site: Site): Promise<string | undefined> {
    const federation = this.#federation
    const { primary } = federation
    const { replication, keys: source } = primary.data
    if (site === primary || !replication?.hasSource) return undefined
    if (federation.serverOf(site) === undefined || federation.link(site, primary) === 'down') return undefined
    const [keys, status, copy] = [await this.read(site), await this.status(site), this.at(site)]
    if (status?.State === 'current' && textOf(keys) === textOf(source)) {
      const isKnown = federation.isFed(site) && !copy.isDeclared.since(federation.walk.now).includes(false)
      if (!isKnown || primary.data.replication !== replication || copy.writtenAt > federation.walk.now) return undefined
      copy.follows = replication.id
      for (const text of copy.ownStates.keys()) copy.ownStates.set(text, false)
      return undefined
    }
    const others = [...keys].filter(([key, value]) => source.get(key) !== value).map(([key]) => key)
    const reported = status?.State === 'conflict' ? status.Conflicts.map(({ Key }) => Key) : []
    if (copy.follows === undefined && others.length > 0 && String(reported.sort()) === String(others.sort()))
      return undefined
    const state = status && `${status.State} ${reported} ${status.Error}`.trim()
    return `${site.name} has [${textOf(keys)}] (${state ?? 'undeclared'}), and the primary [${textOf(source)}]`
  }

  #update(): void {
    const federation = this.#federation
    const { primary, walk } = federation
    const all = federation.dataOf(primary)
    const states = all.map(({ keys }) => textOf(keys))
    const newest = textOf((primary.pending ?? primary.data).keys)
    if (this.history.at(-1) !== newest) this.history.push(newest)
    // What a restore or a promotion has brought back is worth keeping again.
    if (this.#source !== primary.data)
      for (const { released } of this.#copies.values())
        for (const value of primary.data.keys.values()) released.delete(value)
    this.#source = primary.data
    for (const [site, copy] of this.#copies) {
      const isHeldUp = !federation.isFed(site)
      if (isHeldUp || primary.pending !== undefined || copy.writtenAt > walk.now) copy.stirredAt = walk.now
      if (all.some(({ replication }) => replication?.id !== copy.follows)) copy.follows = undefined
      if (federation.isResetting(site)) {
        copy.follows = copy.last = undefined
        for (const text of copy.ownStates.keys()) copy.ownStates.set(text, true)
        copy.held.clear()
        copy.erased.clear()
        copy.isDeclared.revive(walk.now)
      }
      const areDeclared = all.map(({ replication }) => replication !== undefined)
      const outsides = federation.dataOf(site).map(({ outside }) => outside ?? '')
      copy.isDeclared.update(walk.now, areDeclared, isHeldUp)
      copy.primaryState.update(walk.now, states, isHeldUp)
      copy.outside.update(walk.now, outsides, !federation.isCalm(site))
    }
  }

  #watch(reader: Reader): void {
    const { site } = reader
    const copy = this.at(site)
    const textOfRows = (rows: Entry[]) => textOf(keysOf(rows))
    let [position, resetUntil] = [0, 0]
    reader.watch<Entry>(PATH, textOfRows, (rows) => {
      const { primary, walk } = this.#federation
      if (copy.writtenAt > walk.now) return
      if (resetUntil !== site.resetUntil) [position, resetUntil] = [0, site.resetUntil]
      const text = textOfRows(rows)
      const fail = (kind: string, why: string) => reader.fail(kind, `a watch of ${PREFIX}`, `has [${text}], ${why}`)
      if (site !== primary && copy.ownStates.get(text)) return
      const found = this.history.indexOf(text, position)
      if (found >= 0) position = found
      else if (this.history.includes(text)) fail('copy-order', `after the newer [${this.history[position]}]`)
      else fail('copy-state', 'which the primary never had')
      const mustBeCurrent = site === primary || copy.follows !== undefined
      if (mustBeCurrent && !copy.primaryState.since(walk.now).includes(text))
        fail('copy-lag', `not [${this.history.at(-1)}]`)
    })
  }

  async #inspect(site: Site): Promise<void> {
    const federation = this.#federation
    const { walk } = federation
    const [server, copy, askedAt] = [federation.serverOf(site), this.at(site), walk.now]
    if (server === undefined) return
    const reader = new Reader(federation, site, server)
    const entries = await reader.get<Entry>(`/v1/kv/${OUTSIDE_KEY}?recurse`)
    if (entries === undefined || copy.writtenAt >= askedAt) return
    const keys = keysOf(entries)
    const outside = keys.get(OUTSIDE_KEY) ?? ''
    keys.delete(OUTSIDE_KEY)
    if (!copy.outside.since(askedAt).includes(outside))
      reader.fail('undeclared-keys', `the key ${OUTSIDE_KEY}`, `is "${outside}", not "${site.data.outside ?? ''}"`)
    const [text, { last }] = [textOf(keys), copy]
    const isLeftAlone = last !== undefined && copy.writtenAt < last.askedAt && site !== federation.primary
    if (isLeftAlone && text !== last.text && !copy.isDeclared.since(last.askedAt).includes(true))
      reader.fail('undeclared-keys', PREFIX, `has changed from [${last.text}] to [${text}] without a declaration`)
    copy.last = { text, askedAt }
    this.observe(site, keys)
    if (copy.erased.size > 0) await this.#findErased(reader).catch(ignoreUnanswered)
    const { stirredAt } = copy
    const isDue = walk.now > stirredAt + BOUNDS_MS.firstCopy
    if (!federation.isFed(site)) return
    const complaint = await this.convergence(site).catch(ignoreUnanswered)
    if (complaint !== undefined && isDue && copy.stirredAt === stirredAt) walk.fail('copies', complaint)
  }

  /** Call with the site's latest keys. */
  observe(site: Site, keys: Keys): void {
    const { walk } = this.#federation
    const { held, released, erased, accepted } = this.at(site)
    for (const [value, key] of held) {
      if (keys.get(key) === value || released.has(value)) continue
      if (accepted.has(value) && !this.history.some((state) => state.includes(value)))
        walk.fail('secondary-write', `${site.name} has accepted ${key}=${value}, and then replaced it`)
      erased.set(value, { key, at: walk.now })
    }
    held.clear()
    for (const [key, value] of keys) held.set(value, key)
  }

  /** The site must report each erased key, and name a snapshot that has its value. */
  async #findErased(reader: Reader): Promise<void> {
    const { site } = reader
    const { walk } = this.#federation
    const { erased } = this.at(site)
    const reports = (await this.status(site))?.SetAside ?? []
    for (const [value, { key, at }] of erased) {
      for (const { Keys, Server, File } of reports)
        if (Keys.includes(key) && (await this.#hasValue(site, Server, File, value))) erased.delete(value)
      if (!erased.has(value)) walk.note(`  ${site.name} has set aside ${key}=${value}`)
      else if (walk.now > at + BOUNDS_MS.write && this.#federation.isCalm(site))
        reader.fail('erased', `${key}=${value}`, `is gone, and not in what was set aside: ${JSON.stringify(reports)}`)
    }
  }

  async #hasValue(site: Site, serverName: string, path: string, value: string): Promise<boolean> {
    const { driver } = this.#federation.walk
    const server = site.servers.find(({ name }) => name === serverName)
    if (server === undefined || driver.readSnapshot === undefined) return server !== undefined
    return (await driver.readSnapshot(server.directory, path))?.includes(value) ?? false
  }
}
