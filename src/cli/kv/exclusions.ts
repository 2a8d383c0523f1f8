/**
 * Warnings about retention rules that keep a tree from being read or restored: one version, or too few for a busy key.
 */
import type { KV, KVRetentionRule } from '../../api/index.ts'
import { showKey } from './display.ts'

const excludes = ({ Versions }: KVRetentionRule) => Versions === 1
const isBelow = (prefix: string, tree: string) => prefix !== tree && prefix.startsWith(tree)
const treeName = (prefix: string) => (prefix === '' ? 'the whole store' : showKey(prefix))

/** The rules; none if the token may not read them. */
export async function readableRules(kv: KV): Promise<KVRetentionRule[]> {
  return kv.retention.list().then(
    ({ value }) => value,
    () => [],
  )
}

/** @returns the prefixes without history inside a tree, as a list; "" if there are none */
export function excludedIn(tree: string, rules: readonly KVRetentionRule[]): string {
  const found = rules.filter((rule) => excludes(rule) && isBelow(rule.Prefix, tree))
  return found.map(({ Prefix }) => showKey(Prefix)).join(', ')
}

export function versionsWarning(prefix: string, versions: number): string {
  return `Warning: once a key ${prefix === '' ? 'in the store' : `under ${showKey(prefix)}`} has changed ${versions} times since a point, no tree that contains it can be restored to that point. For trees that you want to restore, set only -age and -bytes.`
}

/** @param changed limits the warnings to the trees that the rule for this prefix affects */
export function exclusionWarnings(rules: readonly KVRetentionRule[], changed?: KVRetentionRule): string[] {
  const isAffected = (tree: KVRetentionRule) =>
    changed === undefined || changed === tree || (excludes(changed) && isBelow(changed.Prefix, tree.Prefix))
  return rules
    .filter((rule) => !excludes(rule) && isAffected(rule))
    .flatMap(({ Prefix }) => {
      const excluded = excludedIn(Prefix, rules)
      if (excluded === '') return []
      return `Warning: no history is kept for ${excluded}, so a restore of ${treeName(Prefix)} will leave that as it is, and -at cannot read or compare the tree as a whole.`
    })
}
