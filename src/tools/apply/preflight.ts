/** The checks before the first write that must ask the agent: its limits, its version, and the token's permissions. */
import { validateExtension } from '../../agent/mesh/xds/methods.ts'
import type { AclTokenListed } from '../../api/endpoints/acl-types.ts'
import { type AclAccess, ApiError, type Consul } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { mapRequests } from '../../base/requests.ts'
import { counted, showBytes } from '../../cli/kv/display.ts'
import type { EnvoyExtension } from '../../model/config-entries/common.ts'
import type { ConfigEntry } from '../../model/config-entries/config-entry.ts'
import { laterParts } from '../../model/config-entries/later-uses.ts'
import { FEATURES } from '../../model/features.ts'
import type { Version } from '../../model/fields.ts'
import { setPrefix, teamOfSet } from '../../model/kv/inventory.ts'
import { type Cluster, entryName, HiddenPart } from './cluster.ts'
import { TXN_BYTES_DEFAULT } from './core/batches.ts'
import { rowOf } from './core/definitions.ts'
import type { Manifest } from './core/desired.ts'
import { ACL_KINDS, type Change, hasPrefix, type Item, subjectOf, titleOf } from './core/items.ts'
import { type Problem, problemIn, problemOf } from './core/problems.ts'
import { linksOf } from './core/references.ts'

const VALUE_BYTES_DEFAULT = 512 * 1024
/** What the agent accepts in one request. */
const ACCESSES_MAX = 64

/** The agent accepts a transaction that is within the higher of its two limits. */
export function txnBytesMaxOf({ DebugConfig = {} }: Cluster['settings']): number {
  const limit = Math.max(Number(DebugConfig.TxnMaxReqLen), Number(DebugConfig.KVMaxValueSize))
  // biome-ignore lint/complexity/useMathMinMax: the limit is NaN if the settings cannot be read
  return limit < TXN_BYTES_DEFAULT ? limit : TXN_BYTES_DEFAULT
}

export async function agentProblems(
  { consul, settings, datacenter }: Cluster,
  changes: readonly Change[],
): Promise<Problem[]> {
  if (changes.length === 0) return []
  const { Config = {}, DebugConfig = {} } = settings
  const valueBytesMax = Number(DebugConfig.KVMaxValueSize ?? VALUE_BYTES_DEFAULT)
  const isConsul = (await consul.features().catch(() => [])).length === 0
  const [major = 0, minor = 0] = String(Config.Version).split('.').map(Number)
  const problems: Problem[] = []
  for (const item of changes.flatMap(({ after }) => after ?? [])) {
    if (item.kind === 'key' && item.value.length > valueBytesMax) {
      const limit = 'KVMaxValueSize' in DebugConfig ? 'the limit' : 'the limit, unless agent:read shows a higher one,'
      problems.push(problemOf(item, `has ${item.value.length} bytes, and ${limit} is ${showBytes(valueBytesMax)}`))
    }
    const later = isConsul && laterUses(item).find(({ since }) => (major - since[0] || minor - since[1]) < 0)
    if (later)
      problems.push(problemIn(item.source!, `${later.path} needs Consul ${later.since.join('.')} or Proconsul`))
    for (const [at, extension] of extensionsOf(item).entries()) {
      const reason = await validateExtension(extension)
      if (reason !== undefined) problems.push(problemIn(item.source!, `invalid EnvoyExtensions[${at}]${reason}`))
    }
  }
  const primary = Config.PrimaryDatacenter
  const isReplicated = (change: Change) => ['policy', 'role', 'config'].includes(subjectOf(change).kind)
  if (primary && primary !== (datacenter || Config.Datacenter) && changes.some(isReplicated)) {
    problems.push({ message: `policies, roles and config entries live in the primary: pass -datacenter=${primary}` })
  }
  return problems
}

/** Checks the keys and certificates of valid auth methods. Only the servers contact a provider. */
export async function credentialProblems(changes: readonly Change[]): Promise<Problem[]> {
  const methods = changes.flatMap(({ after }) => (after?.kind === 'auth-method' ? after : []))
  if (methods.length === 0) return []
  const { checkCredentials } = await import('../../agent/acl/login/validators.ts')
  return methods.flatMap(({ kind, fields, source }) => {
    try {
      checkCredentials(rowOf(kind, fields))
      return []
    } catch (error) {
      return [problemIn(source!, messageOf(error))]
    }
  })
}

function laterUses(item: Item): readonly { path: string; since: Version }[] {
  if (item.kind === 'key') return []
  const { TemplatedPolicies, BindType, TokenNameFormat } = item.fields
  if (TemplatedPolicies) return [{ path: 'TemplatedPolicies', since: FEATURES['templated-policies'].consul }]
  if (BindType === 'templated-policy') return [{ path: 'BindType', since: FEATURES['templated-policies'].consul }]
  if (BindType === 'policy') return [{ path: 'BindType', since: FEATURES['policy-bindings'].consul }]
  if (TokenNameFormat) return [{ path: 'TokenNameFormat', since: FEATURES['token-names'].consul }]
  return item.kind === 'config' ? laterParts(rowOf<ConfigEntry>(item.kind, item.fields)).uses : []
}

function extensionsOf(item: Item): EnvoyExtension[] {
  if (item.kind !== 'config') return []
  return rowOf<{ EnvoyExtensions?: EnvoyExtension[] | null }>(item.kind, item.fields).EnvoyExtensions ?? []
}

/** The effects of the changes on tokens, which no set holds. */
export function effectsOnTokens(
  { token }: Cluster,
  tokens: readonly AclTokenListed[],
  changes: readonly Change[],
  stored: readonly Item[],
) {
  const affected = changes.filter(({ before }) => before !== undefined && ACL_KINDS.includes(before.kind))
  const dangling: Problem[] = []
  const inherited = stored.flatMap((role) => (token && role.kind === 'role' && uses(token, role) ? linksOf(role) : []))
  const warnings: string[] = []
  for (const { action, before } of affected) {
    const item = before!
    const users = action === 'delete' ? tokens.filter((each) => uses(each, item)).length : 0
    const [deleting, count] = [`deleting ${titleOf(item)}`, counted(users, 'token')]
    if (users > 0 && item.kind === 'auth-method') warnings.push(`${deleting} also deletes ${count}`)
    else if (users > 0) dangling.push({ message: `${deleting} takes its permissions from ${count}` })
    if ((token && uses(token, item)) || inherited.includes(item.id)) {
      warnings.push(`${titleOf(item)} is to be ${action}d, and the token of this command depends on it`)
    }
  }
  return { warnings, dangling }
}

function uses({ Policies, Roles, AuthMethod }: AclTokenListed, { kind, name, stored }: Item): boolean {
  if (kind === 'auth-method') return AuthMethod === name
  return [...(Policies ?? []), ...(Roles ?? [])].some(({ ID }) => ID === stored?.uuid)
}

/** Finds the writes that the token may not make. */
export async function permissionProblems(cluster: Cluster, manifest: Manifest, changes: readonly Change[]) {
  if (!cluster.hasAcls) return []
  async function denied<T>(subjects: readonly T[], accessOf: (subject: T) => AclAccess): Promise<T[]> {
    const batches = Array.from({ length: Math.ceil(subjects.length / ACCESSES_MAX) }, (_, at) =>
      subjects.slice(at * ACCESSES_MAX, (at + 1) * ACCESSES_MAX),
    )
    const decisions = await mapRequests(batches, (batch) => cluster.consul.acl.authorize(batch.map(accessOf)))
    const all = decisions.flat()
    return subjects.filter((_, at) => !all[at]?.Allow)
  }
  const inventory = setPrefix(manifest.name)
  const closed = await denied([inventory, ...manifest.prefixes], (Segment) => ({
    Resource: 'key',
    Segment,
    Access: 'write-prefix',
  }))
  const open = manifest.prefixes.filter((prefix) => !closed.includes(prefix))
  const items = changes.map(subjectOf).filter(({ kind, name }) => kind !== 'key' || !hasPrefix(name, open))
  const problems = (await denied(items, writeAccess)).map((item) =>
    problemOf(item, `needs ${writeAccess(item).Resource}:write, which the token lacks`),
  )
  for (const prefix of changes.flatMap(({ after }) => (after?.kind === 'replicated-prefix' ? after : []))) {
    if (await readsAllKeys(cluster.consul, prefix.name)) continue
    problems.push(problemOf(prefix, 'needs key:read for every key with that prefix, which the token lacks'))
  }
  if (!closed.includes(inventory)) return problems
  const hint = teamOfSet(manifest.name) === undefined ? '. The sets of a team are named @TEAM or @TEAM.NAME' : ''
  return [
    { message: `the token needs key_prefix "${inventory}" { policy = "write" } for the inventory${hint}` },
    ...problems,
  ]
}

async function readsAllKeys({ acl, kv }: Consul, prefix: string): Promise<boolean> {
  if (!(await acl.authorize([{ Resource: 'key', Segment: prefix, Access: 'read' }]))[0]!.Allow) return false
  // A page counts as filtered if the rules deny any part of the prefix, whether or not it has keys.
  return kv.keysPage(prefix, { pageSize: 1 }).then(
    () => true,
    (error: unknown) => {
      if (error instanceof HiddenPart) return false
      // With `acl.enable_key_list_policy`, only the servers can tell.
      if (error instanceof ApiError && error.status === 403) return true
      throw error
    },
  )
}

function writeAccess(item: Item): AclAccess {
  const Access = 'write'
  if (item.kind === 'key' || item.kind === 'query') return { Resource: item.kind, Segment: item.name, Access }
  if (item.kind === 'failover') return { Resource: 'service', Segment: item.name, Access }
  if (item.kind === 'replicated-prefix') return { Resource: 'operator', Access }
  if (item.kind !== 'config') return { Resource: 'acl', Access }
  if (item.name.startsWith('service-intentions/')) return { Resource: 'intention', Segment: entryName(item), Access }
  if (item.name.startsWith('service-')) return { Resource: 'service', Segment: entryName(item), Access }
  return { Resource: 'mesh', Access }
}
