/** The steps of `consul export`. */
import { basename, resolve } from 'node:path'
import { ApiError } from '../../api/index.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import { counted } from '../../cli/kv/display.ts'
import { withProgress } from '../../cli/progress.ts'
import { isWindows } from '../../host/process/platform/os.ts'
import { INVENTORY_PREFIX, isCopySet } from '../../model/kv/inventory.ts'
import { type Cluster, openCluster, readInventories, readItems, readPrimarySecrets } from './cluster.ts'
import { ignoredWarning } from './core/checkout.ts'
import { overlaps, SET_NAME, SET_NAME_RULE, secretsError } from './core/desired.ts'
import { exportOf } from './core/exported.ts'
import { secretPrefixesOf } from './core/inventory.ts'
import { ACL_KINDS, type DefinitionKind, FOLDERS, KINDS } from './core/items.ts'
import { copiesWarning, isCopy, staleMarksWarning } from './core/primary.ts'
import { Refusal } from './core/problems.ts'
import { readSites } from './declarations.ts'
import { requireEmpty, writeSet } from './disk.ts'
import { askGit } from './git.ts'
import type { Output } from './output.ts'
import type { Invocation } from './steps.ts'

interface ExportFlags extends Partial<Record<(typeof FOLDERS)[DefinitionKind], boolean>> {
  name?: string
  kv?: string[]
  'kv-secrets'?: string[]
  secrets?: boolean
}

/** @returns the exit code */
export async function exportTo(invocation: Invocation, flags: ExportFlags): Promise<number> {
  const { io, output, directory, timeoutMs } = invocation
  const name = flags.name ?? basename(resolve(directory))
  if (!SET_NAME.test(name)) throw new Refusal(`the name ${quoteGo(name)} ${SET_NAME_RULE}: pass another with -name`)
  requireEmpty(directory)
  const cluster = await openCluster(io, invocation.flags, timeoutMs, output.warn)
  const { consul, hasAcls } = cluster
  const selected = KINDS.filter((kind) => flags[FOLDERS[kind]])
  const kinds = selected.length > 0 ? selected : KINDS.filter((kind) => hasAcls || !ACL_KINDS.includes(kind))
  const prefixes = kinds.includes('key') ? (flags.kv ?? ['']).map(asFolder) : []
  const marked = (flags['kv-secrets'] ?? []).map((prefix) => prefix.replace(/^\//, ''))
  const stray = secretsError(marked, prefixes)
  if (stray !== undefined) throw new Refusal(`-kv-secrets ${stray}`)

  const read = () => readItems(consul, kinds, prefixes, () => true)
  const listed = await withProgress(io, () => 'Reading the cluster', read)
  const { declarations, primary, unsupported } = await readSites(cluster, kinds)
  for (const kind of selected) {
    if (unsupported.has(kind)) throw new Refusal(`cannot export -${FOLDERS[kind]}: ${unsupported.get(kind)}`)
  }
  const { stored = [], copies = [] } = Object.groupBy([...listed, ...declarations], (item) =>
    isCopy(item, primary) ? 'copies' : 'stored',
  )
  if (primary && copies.length > 0) output.warn(copiesWarning(copies, primary))
  // After the keys, since their marks are written before them.
  const { recorded, hasCopies } = await recordedSecrets(cluster, name, prefixes, flags, output)
  const { secrets, failure } = await readPrimarySecrets(cluster, kinds)
  if (failure !== undefined && hasCopies) output.warn(staleMarksWarning(failure))
  const inherited = secrets.filter((secret) => overlaps(secret, prefixes))
  const secretPrefixes = [...new Set([...marked, ...recorded, ...inherited])]
  const options = { name, prefixes, secretPrefixes, withSecrets: flags.secrets ?? false, onWindows: isWindows }
  const { files, items, warnings } = exportOf(stored, options)
  writeSet(directory, files)

  output.warnOfAll(warnings)
  const paths = files.map(({ path }) => path)
  const git = askGit(io, directory, paths, new Map())
  output.warnOfAll(git?.failure ? [git.failure] : Array.from(git?.ignored ?? [], ignoredWarning))
  const counts = kinds.map((kind) => [FOLDERS[kind], items.filter((item) => item.kind === kind).length] as const)
  const details = counts.flatMap(([folder, count]) => (count > 0 ? [`\n  ${folder}: ${count}`] : [])).join('')
  const summary = `Exported ${counted(items.length, 'object')} as the set "${name}".${details}`
  output.say(summary, { Set: name, Counts: Object.fromEntries(counts) })
  return 0
}

/** Without its final slash, the prefix `app` would also take the keys of `app-dev`. */
function asFolder(prefix: string): string {
  const folder = prefix.replace(/^\//, '')
  return folder === '' || folder.endsWith('/') ? folder : `${folder}/`
}

/** The prefixes that the cluster's sets have marked as secret, and whether some came with replicated keys. */
async function recordedSecrets(
  cluster: Cluster,
  set: string,
  prefixes: readonly string[],
  flags: ExportFlags,
  output: Output,
): Promise<{ recorded: string[]; hasCopies: boolean }> {
  const found = { recorded: [] as string[], hasCopies: false }
  if (prefixes.length === 0) return found
  let doubt = `ACLs hide a part of ${INVENTORY_PREFIX}`
  try {
    const { inventories, hidesSets } = await readInventories(cluster, set)
    found.recorded = secretPrefixesOf(inventories).filter((secret) => overlaps(secret, prefixes))
    found.hasCopies = inventories.keys().some(isCopySet)
    if (!hidesSets) return found
  } catch (error) {
    if (!(error instanceof Refusal || (error instanceof ApiError && error.status === 403))) throw error
    doubt = messageOf(error)
  }
  if (!flags.secrets && flags['kv-secrets'] === undefined) {
    const remedy = 'Name them with -kv-secrets, or export every value with -secrets'
    throw new Refusal(`cannot tell which keys are secret: ${doubt}. ${remedy}`)
  }
  output.warn(`not all of ${INVENTORY_PREFIX} can be read, so keys that another set keeps secret need -kv-secrets`)
  return found
}
