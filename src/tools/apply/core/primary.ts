/** The rules of a plan for what the primary datacenter shares with the others: declarations and replicated keys. */
import { counted, showKey } from '../../../cli/kv/display.ts'
import { type Change, hasPrefix, type Item, isDeclarationKind, subjectOf, titleOf } from './items.ts'
import { type Problem, problemOf } from './problems.ts'

/** The primary, as seen from a secondary datacenter. */
export interface Primary {
  name: string
  /** The keys with these prefixes are read-only copies. */
  prefixes: readonly string[]
}

/** No set of a secondary owns such an object, so none adopts, prunes or exports it. */
export function isCopy({ kind, name }: Item, primary: Primary | undefined): boolean {
  return primary !== undefined && (kind === 'key' ? hasPrefix(name, primary.prefixes) : isDeclarationKind(kind))
}

export function differingCopy(written: Item, { name }: Primary): Problem {
  const what = written.kind === 'key' ? 'is under a prefix that is copied from' : 'is declared for all datacenters in'
  return problemOf(written, `differs, and ${what} the primary: apply it there, with -datacenter=${name}`)
}

export function copiesWarning(copies: readonly Item[], { name }: Primary): string {
  const leftOut = `${counted(copies.length, 'object')}, such as ${titleOf(copies[0]!)}`
  return `left out, because the primary datacenter manages them: ${leftOut}. Export them with -datacenter=${name}`
}

export const staleMarksWarning = (failure: string): string =>
  `cannot read the primary datacenter's inventories, so keys that were marked as secret since they were last copied need -kv-secrets: ${failure}`

/** A prefix is removed before the keys change, so the other datacenters keep their copies without those changes. */
export function unreplicatedChanges(changes: readonly Change[]): { problems: Problem[]; warnings: string[] } {
  const ofPrefixes = changes.filter((change) => subjectOf(change).kind === 'replicated-prefix')
  const found = { problems: [] as Problem[], warnings: [] as string[] }
  for (const removed of ofPrefixes.flatMap(({ before }) => before ?? [])) {
    const keys = changes.map(subjectOf).filter(({ kind, name }) => kind === 'key' && name.startsWith(removed.name))
    const missed = keys.length > 0 ? `, without the changes of ${counted(keys.length, 'key')}` : ''
    found.warnings.push(`the other datacenters keep their copies of ${showKey(removed.name)} as ordinary keys${missed}`)
    for (const added of ofPrefixes.flatMap(({ after }) => after ?? [])) {
      if (!keys.some(({ name }) => name.startsWith(added.name))) continue
      const reason = 'the copies would conflict with the changed keys. Apply the keys first, in a run of their own'
      found.problems.push(problemOf(added, `cannot replace ${showKey(removed.name)} now, because ${reason}`))
    }
  }
  return found
}
