/** The identity of an intention, its ID in URLs, and which intention decides a connection. */
import type { Intention, IntentionPermission } from '../../../src/api/index.ts'

export const WILDCARD = '*'

/** What identifies an intention. A local source and a peer's source of the same name are different sources. */
export interface Pair {
  source: string
  /** "" for a local source. */
  peer: string
  /** The sameness group of the source, which only Consul Enterprise's servers report; otherwise "". */
  group: string
  destination: string
}

/** What an intention decides: either `Action` for whole connections, or `Permissions` per request. */
export interface Rule {
  Action?: 'allow' | 'deny'
  Permissions?: IntentionPermission[]
  Description?: string
}

/** The values of the `access` filter, as in the URLs of Consul's UI. */
export const ACCESSES = ['allow', 'deny', 'app-aware'] as const
export type Access = (typeof ACCESSES)[number]

export function accessOf({ Action, Permissions }: Rule): Access {
  return Permissions?.length ? 'app-aware' : Action === 'allow' ? 'allow' : 'deny'
}

/** Omits empty fields, so that equal rules have equal JSON. */
export function ruleOf({ Action, Permissions, Description }: Rule): Rule {
  return { ...(Permissions?.length ? { Permissions } : { Action }), ...(Description ? { Description } : {}) }
}

export function pairOf(intention: Intention & { SourceSamenessGroup?: string }): Pair {
  const { SourceName, SourcePeer = '', SourceSamenessGroup = '', DestinationName } = intention
  return { source: SourceName, peer: SourcePeer, group: SourceSamenessGroup, destination: DestinationName }
}

export function isSamePair(a: Pair, b: Pair): boolean {
  return a.source === b.source && a.peer === b.peer && a.group === b.group && a.destination === b.destination
}

const DEFAULT = 'default'

/** The ID in URLs, in the form of Consul's UI: where the source is, then namespace and name of both ends. */
export function idOf({ source, peer, group, destination }: Pair): string {
  const origin = peer !== '' ? ['peer', peer] : group !== '' ? ['group', group] : [DEFAULT]
  const parts = [...origin, DEFAULT, source, DEFAULT, DEFAULT, destination]
  return parts.map((part) => encodeURIComponent(part.toWellFormed())).join(':')
}

/** Also accepts the four parts of links from before admin partitions. @returns undefined for any other text */
export function parseId(id: string): Pair | undefined {
  let parts: string[]
  try {
    parts = id.split(':').map(decodeURIComponent)
  } catch {
    return undefined
  }
  const [first, origin = ''] = parts
  const local = { peer: '', group: '', destination: parts.at(-1)! }
  if (parts.length === 4) return { ...local, source: parts[1]! }
  if (parts.length === 6) return { ...local, source: parts[2]! }
  if (parts.length !== 7 || origin === '' || (first !== 'peer' && first !== 'group')) return undefined
  return { ...local, source: parts[3]!, [first]: origin }
}

/** @param id as from `idOf`, or the UUID of an intention that has one */
export function findById(all: readonly Intention[], id: string): Intention | undefined {
  const pair = parseId(id)
  if (pair !== undefined) return all.find((each) => isSamePair(pairOf(each), pair))
  return all.find(({ ID }) => ID && ID.toLowerCase() === id.toLowerCase())
}

/** From 9 for two names down to 5 for two wildcards. The destination counts more than the source. */
export function precedenceOf({ source, destination }: Pair): number {
  return (destination === WILDCARD ? 6 : 9) - (source === WILDCARD ? 1 : 0)
}

/**
 * The intention that decides for a pair if it has none of its own. The local source `*` never allows a peer's service,
 * but denies it.
 * @returns undefined if the default policy decides
 */
export function fallbackOf(all: readonly Intention[], pair: Pair): Intention | undefined {
  const covers = ({ source, peer, group, destination }: Pair) =>
    peer === pair.peer &&
    group === pair.group &&
    [WILDCARD, pair.source].includes(source) &&
    [WILDCARD, pair.destination].includes(destination)
  const [found] = all
    .filter((each) => covers(pairOf(each)) && !isSamePair(pairOf(each), pair))
    .sort((a, b) => b.Precedence - a.Precedence)
  if (found !== undefined || pair.peer === '') return found
  const wildcard = { ...pair, source: WILDCARD, peer: '' }
  const local = findById(all, idOf(wildcard)) ?? fallbackOf(all, wildcard)
  return local?.Action === 'deny' ? local : undefined
}

/** Whether an intention can decide on connections to or from a local service. */
export function concerns(intention: Intention, service: string, end: 'source' | 'destination'): boolean {
  const pair = pairOf(intention)
  return [WILDCARD, service].includes(pair[end]) && (end === 'destination' || pair.peer === '')
}
