/** The commands that undo a run's changes of keys, where the KV store keeps their history. */
import type { Consul } from '../../api/index.ts'
import type { Index } from '../../base/text/units.ts'
import type { HttpFlagValues } from '../http-flags.ts'
import { readableRules } from '../kv/exclusions.ts'
import { suggest } from '../kv/history-command.ts'

/**
 * A restore also reverts what others have written to its tree since, so each names the smallest tree that it can.
 * @param index precedes the first of the changes
 */
export async function undoCommands(
  { kv }: Consul,
  flags: HttpFlagValues,
  { keys, prefixes, index }: { keys: readonly string[]; prefixes: readonly string[]; index: Index },
): Promise<string[]> {
  if (keys.length === 0) return []
  const rules = (await readableRules(kv)).sort((a, b) => b.Prefix.length - a.Prefix.length)
  const ruleOf = (key: string) => rules.find(({ Prefix }) => key.startsWith(Prefix))
  const restorable = keys.filter((key) => (ruleOf(key)?.Versions ?? 1) !== 1)
  const treeOf = (key: string) => JSON.stringify([ruleOf(key)!.Prefix, prefixes.find((each) => key.startsWith(each))])
  return [...Map.groupBy(restorable, treeOf).values()].map((group) => {
    if (group.length === 1) return suggest(flags, ['restore', `-at=${index}`], group[0]!)
    const [folder, { Prefix }] = [commonFolder(group), ruleOf(group[0]!)!]
    return suggest(flags, ['restore', `-at=${index}`, '-recurse'], folder.length > Prefix.length ? folder : Prefix)
  })
}

function commonFolder(keys: readonly string[]): string {
  let names = keys[0]!.split('/').slice(0, -1)
  const folder = () => names.map((name) => `${name}/`).join('')
  for (const key of keys) while (!key.startsWith(folder())) names = names.slice(0, -1)
  return folder()
}
