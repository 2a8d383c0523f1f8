/**
 * The names and random source for generated commands. There are few names, so that commands interact, and some differ
 * only in case. The last write of each object is tracked, so that CAS commands often succeed.
 */
import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { GoTime } from '../../../src/model/time.ts'

const id = (kind: number, n: number) => `${String(kind).repeat(8)}-0000-4000-8000-${String(n).padStart(12, '0')}`
const ids = (kind: number, count: number) => Array.from({ length: count }, (_, n) => id(kind, n))

export const NODES = ['n1', 'n2', 'n3', 'N1']
export const NODE_IDS = ids(1, 3)
export const SERVICES = ['web', 'api', 'db', 'Web']
export const GATEWAYS = ['gw', 'edge']
export const CHECKS = ['serfHealth', 'c1', 'c2']
export const SESSIONS = ids(2, 4)
export const POLICIES = ids(3, 3)
export const ROLES = ids(4, 3)
export const ACCESSORS = ids(5, 4)
export const SECRETS = ids(6, 4)
export const RULES = ids(7, 3)
export const QUERIES = ids(8, 3)
export const INTENTIONS = ids(9, 25)
export const PEERS = ['west', 'east']
export const METHODS = ['jwt', 'Jwt', 'sso']

/** The Consul version whose leader could have written the commands. */
export type Level = '1.8.7' | '1.16.4'

/** Deterministic for a given seed. */
export class CommandGenerator {
  readonly level: Level
  /** Whether intentions have been migrated to config entries. */
  readonly migrated: boolean
  readonly #random: Random
  readonly #written = new Map<string, number>()
  /** The log index of the command being generated. */
  index = 0

  constructor(seed: number, level: Level) {
    this.level = level
    this.#random = seededRandom(seed)
    this.migrated = level !== '1.8.7' && this.chance(0.8)
  }

  int(bound: number): number {
    return this.#random.int(bound)
  }

  chance(share: number): boolean {
    return this.#random.float() < share
  }

  one<T>(items: readonly T[]): T {
    return items[this.#random.int(items.length)]!
  }

  some<T>(items: readonly T[], share = 0.4): T[] {
    return items.filter(() => this.chance(share))
  }

  /** Returns a value or `null`, since Go's slices and maps can be nil. */
  maybe<T>(make: () => T, share = 0.5): T | null {
    return this.chance(share) ? make() : null
  }

  /** Sometimes returns fields that were added after Consul 1.8. */
  newerFields<T extends object>(part: T, share: number): T | undefined {
    return this.chance(share) && this.level !== '1.8.7' ? part : undefined
  }

  /** Returns a map, an empty map or `null`, which Go all distinguishes. */
  map<T>(make: () => Record<string, T>, share = 0.3): Record<string, T> | null {
    return this.maybe(() => (this.chance(0.3) ? {} : make()), share)
  }

  /** Returns `usual` with probability `share`, otherwise one of `others`. */
  mostly<T>(usual: T, others: readonly T[], share = 0.8): T {
    return this.chance(share) ? usual : this.one(others)
  }

  /** Returns a timestamp that increases with each command, like a leader's clock. */
  now(): GoTime {
    return { seconds: 1_795_000_000 + this.index, nanos: 1000 * this.int(1000), offsetMin: null, offsetSec: 0 }
  }

  /** Records that the current command writes an object. */
  write(...what: string[]): void {
    this.#written.set(what.join('/').toLowerCase(), this.index)
  }

  /** Returns an index for a CAS, usually that of the object's last attempted write. */
  casIndex(...what: string[]): number {
    if (this.chance(0.7)) return this.#written.get(what.join('/').toLowerCase()) ?? 0
    return this.chance(0.5) ? 0 : this.int(this.index + 1)
  }
}
