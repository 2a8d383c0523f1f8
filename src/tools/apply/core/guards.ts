/**
 * Searches for an order of changes in which no guard is ever breached. A guard stands for one decision, such as whether
 * a service may connect to another, and is breached by a state whose decision lies outside those before and after the
 * run.
 */
import type { Change } from './items.ts'

export type IsDone = (change: Change) => boolean

/**
 * What a breach means, the worst first: a write fails; the command's own token loses a permission, which may leave the
 * run unable to finish; too much is allowed; too little is.
 */
const KINDS = ['dependency', 'lockout', 'exposure', 'outage'] as const

export interface Guard {
  /** All that `isBreached` depends on. */
  changes: readonly Change[]
  isBreached(isDone: IsDone): boolean
  /** The work of one check, where that of an intention is 1. */
  cost?: number
  kind: (typeof KINDS)[number]
  /** It yields to the others, because it concerns a caller, a setting or a secret that may not be in use. */
  isHypothetical?: boolean
  /** What happens during a breach, as a clause. */
  text: string
}

/** The problem is NP-hard. These bound the steps that one search takes back, and the checks of all searches. */
const BACKTRACKS_MAX = 5000
const CHECKS_MAX = 50_000_000

export function dependency(first: Change, second: Change): Guard {
  return {
    changes: [first, second],
    isBreached: (isDone) => isDone(second) && !isDone(first),
    kind: 'dependency',
    text: '',
  }
}

export function guardsByChange(guards: readonly Guard[]): Map<Change, Guard[]> {
  const index = new Map<Change, Guard[]>()
  for (const guard of guards) {
    for (const change of guard.changes) {
      if (!index.has(change)) index.set(change, [])
      index.get(change)!.push(guard)
    }
  }
  return index
}

/** The guards that some prefix of the order breaches. */
export function breachedBy(order: readonly Change[], guards: readonly Guard[]): Guard[] {
  const position = new Map(order.map((change, at) => [change, at]))
  return guards.filter(({ changes, isBreached }) =>
    changes.some((last) => isBreached((change) => position.get(change)! <= position.get(last)!)),
  )
}

const priorityOf = ({ kind, isHypothetical }: Guard) => KINDS.indexOf(kind) + (isHypothetical ? KINDS.length : 0)

/**
 * @param preferred satisfies the dependencies. A change moves only forward, in front of one that must wait for it.
 * @returns the order, and whether the guards that it breaches are proven to conflict with the others
 */
export function guardedOrder(preferred: readonly Change[], guards: readonly Guard[]) {
  const search = new Search()
  if (breachedBy(preferred, guards).length === 0) return { order: preferred, isProven: true }
  const byPriority = (some: readonly Guard[]) => some.toSorted((a, b) => priorityOf(a) - priorityOf(b))
  // Most conflicts are among the guards of the same few changes, where they are cheap to find.
  const position = new Map(preferred.map((change, at) => [change, at]))
  const inOrder = ({ changes }: Guard) => changes.toSorted((a, b) => position.get(a)! - position.get(b)!)
  const groups = Map.groupBy(guards, (guard) =>
    inOrder(guard)
      .map((change) => position.get(change))
      .join(),
  )
  const viable = [...groups.values()].flatMap((group) => search.satisfy(inOrder(group[0]!), byPriority(group)).kept)
  return { order: search.satisfy(preferred, byPriority(viable)).order, isProven: search.isExhaustive }
}

/** One position of the order. Its candidates are the first open change, and whatever has kept a candidate back. */
interface Choice {
  /** The position of that first change in the preferred order. */
  first: number
  candidates: Set<Change>
  untried: Iterator<Change, undefined>
}

class Search {
  isExhaustive = true
  #checks = 0

  /** Keeps each guard that can hold together with those kept before it. */
  satisfy(preferred: readonly Change[], guards: readonly Guard[]) {
    let kept = guards.filter(({ kind }) => kind === 'dependency')
    let order = preferred
    const admit = (some: readonly Guard[]): void => {
      if (this.#checks > CHECKS_MAX) {
        this.isExhaustive = false
        return
      }
      const all = kept.concat(some)
      const found = this.#find(preferred, all)
      if (found !== undefined) [kept, order] = [all, found]
      else if (some.length > 1) {
        admit(some.slice(0, some.length >> 1))
        admit(some.slice(some.length >> 1))
      }
    }
    admit(guards.filter(({ kind }) => kind !== 'dependency'))
    return { kept, order }
  }

  /** A depth-first search with backjumping: a dead end takes back every step up to the last that has a part in it. */
  #find(preferred: readonly Change[], guards: readonly Guard[]): Change[] | undefined {
    const guardsOf = guardsByChange(guards)
    this.#checks += guards.length + preferred.length
    const [order, choices, done] = [[] as Change[], [] as Choice[], new Set<Change>()]
    const isDone: IsDone = (change) => done.has(change)
    const isBreached = (guard: Guard) => {
      this.#checks += guard.cost ?? 1
      return guard.isBreached(isDone)
    }
    for (let backtracks = 0; backtracks < BACKTRACKS_MAX && this.#checks <= CHECKS_MAX;) {
      if (order.length === preferred.length) return order
      if (choices.length === order.length) {
        let first = choices.at(-1)?.first ?? 0
        while (done.has(preferred[first]!)) first += 1
        const candidates = new Set([preferred[first]!])
        choices.push({ first, candidates, untried: candidates.values() })
      }
      const { candidates, untried } = choices.at(-1)!
      const { value: next } = untried.next()
      if (next === undefined) {
        const culprit = order.findLastIndex((change) => candidates.has(change))
        if (culprit < 0) return undefined
        for (const change of order.splice(culprit)) done.delete(change)
        choices.length = culprit + 1
        for (const change of candidates) choices[culprit]!.candidates.add(change)
        backtracks += 1
      } else if (!done.has(next)) {
        done.add(next)
        const blocker = guardsOf.get(next)?.find(isBreached)
        if (blocker === undefined) order.push(next)
        else done.delete(next)
        for (const change of blocker?.changes ?? []) candidates.add(change)
      }
    }
    this.isExhaustive = false
    return undefined
  }
}
