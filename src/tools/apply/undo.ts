/** The commands that undo a run's changes of keys, where the KV store keeps their history. */
import { ApiError, type Consul } from '../../api/index.ts'
import { mapRequests } from '../../base/requests.ts'
import type { Index } from '../../base/text/units.ts'
import type { HttpFlagValues } from '../../cli/http-flags.ts'
import { suggest } from '../../cli/kv/history-command.ts'

/** With more top-level folders than this, one command for the whole store is more useful than one for each. */
const COMMANDS_MAX = 20

interface Restore {
  key: string
  recurse: boolean
}

interface Undo {
  command: string
  recurse: boolean
}

interface Written {
  keys: readonly string[]
  /** Those of the set. */
  prefixes: readonly string[]
  /** Precedes the first of the changes. */
  index: Index
}

export async function undoCommands({ kv }: Consul, flags: HttpFlagValues, written: Written): Promise<Undo[]> {
  if (written.keys.length === 0) return []
  const restores = await possibleRestores(kv, written)
  const at = `-at=${written.index}`
  return restores.map(({ key, recurse }) => ({
    command: suggest(flags, ['restore', at, ...(recurse ? ['-recurse'] : [])], key),
    recurse,
  }))
}

async function possibleRestores(kv: Consul['kv'], { keys, prefixes, index }: Written): Promise<Restore[]> {
  try {
    const rules = (await kv.retention.list()).value.sort((a, b) => b.Prefix.length - a.Prefix.length)
    const ruleOf = (key: string) => rules.find(({ Prefix }) => key.startsWith(Prefix))
    const restorable = keys.filter((key) => (ruleOf(key)?.Versions ?? 1) !== 1)
    return restoresOf(restorable, [...prefixes, ...rules.map(({ Prefix }) => Prefix)])
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 403)) return []
  }
  // Only operators may list the rules, but a token that may write the keys can try a restore.
  const tried = await mapRequests(restoresOf(keys, prefixes), (restore) =>
    kv.restore(restore.key, { at: index, recurse: restore.recurse, dryRun: true }).then(
      () => [restore],
      () => [],
    ),
  )
  return tried.flat()
}

/**
 * A restore also reverts what others have written to its tree since, so each names the smallest tree that it can.
 * @param boundaries prefixes that no restore leaves
 */
function restoresOf(keys: readonly string[], boundaries: readonly string[]): Restore[] {
  const longestFirst = boundaries.toSorted((a, b) => b.length - a.length)
  const boundaryOf = (key: string) => longestFirst.find((prefix) => key.startsWith(prefix)) ?? ''
  const byFolder = Map.groupBy(keys, (key) => boundaryOf(key) || /^[^/]*\/?/.exec(key)![0])
  const groups = byFolder.size <= COMMANDS_MAX ? byFolder : Map.groupBy(keys, boundaryOf)
  return [...groups].map(([tree, group]) => {
    if (group.length === 1) return { key: group[0]!, recurse: false }
    const folder = commonFolder(group)
    return { key: folder.length > tree.length ? folder : tree, recurse: true }
  })
}

function commonFolder(keys: readonly string[]): string {
  let names = keys[0]!.split('/').slice(0, -1)
  const folder = () => names.map((name) => `${name}/`).join('')
  for (const key of keys) while (!key.startsWith(folder())) names = names.slice(0, -1)
  return folder()
}
