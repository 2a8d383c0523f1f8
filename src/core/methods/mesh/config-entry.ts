/** RPC methods for config entries. Source: Consul's agent/consul/config_endpoint.go. */

import { ENTRY_LIST_MAX, ROUTES_MAX, SUBSET_FILTER_CHARS_MAX, SUBSETS_MAX } from '../../../base/limits/table.ts'
import type { Slices } from '../../../base/slices.ts'
import { drain } from '../../../base/slices.ts'
import type { EnvoyExtension } from '../../../model/config-entries/common.ts'
import {
  type ConfigEntry,
  type ConfigEntryRequest,
  FIRST_KINDS,
  isConfigKind,
  SAMENESS_GROUP,
  type ServiceIntentions,
  WILDCARD,
} from '../../../model/config-entries/config-entry.ts'
import { withHashInSteps } from '../../../model/config-entries/content-hash.ts'
import { hasOnlyZeroWeights } from '../../../model/config-entries/gateway-routes.ts'
import {
  entryErrorInSteps,
  entryWarnings,
  fixedNameError,
  normalizedEntry,
} from '../../../model/config-entries/rules.ts'
import { ConsulError } from '../../../model/errors.ts'
import { freeFormError, hasLongerList } from '../../../model/request-limits.ts'
import { timeOf } from '../../../model/time.ts'
import type { Authorizer, Resource } from '../../acl/authorizer.ts'
import { trackVisibility } from '../../acl/denial-tracker.ts'
import { requireStoredPermission } from '../../acl/denied.ts'
import { authorizeOverrides, entryOverrides } from '../../acl/envoy-overrides.ts'
import { globalProtocol, validateGlobalProtocol } from '../../discovery-chain/discovery-chain.ts'
import { compileFilter, filterSyntaxError, SERVICE_DEFAULTS_FIELDS } from '../../filter/filter.ts'
import { deepEqual } from '../../store/catalog/same.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold } from '../../store/engine/tables.ts'
import { watchOnlyEntriesRead } from '../../store/engine/watch.ts'
import { CHAIN_KINDS, relatedServices } from '../../store/mesh/chain-entries.ts'
import {
  configEntries,
  configIndex,
  effectiveEntry,
  hasEntries,
  storedEntry,
  withProtocol,
} from '../../store/mesh/config-entry.ts'
import { checkGraph } from '../../store/mesh/config-graph.ts'
import { dependentsOf } from '../../store/mesh/config-index.ts'
import { allServiceIntentions, intentionsTo, withPreservedIds } from '../../store/mesh/service-intentions.ts'
import type { Store } from '../../store/store.ts'
import { limitChains, limitEntryNames, limitName } from '../catalog/repetition-limits.ts'
import { denied, refused, requirePermission, requireUpgradedServers } from '../errors.ts'
import { versionUse } from '../feature-uses.ts'
import { type Env, inSteps, type MethodTable, type Proposed, sliced } from '../table.ts'
import { patternsError } from './entry-patterns.ts'
import { serviceConfig } from './service-config.ts'
import { authorizeIntentions, authorizeServiceRead } from './stored-names.ts'

export const configEntryMethods = {
  'ConfigEntry.Apply': {
    kind: 'write',
    // Not part of `configEntryError`: bootstrap entries and stored extensions with invalid arguments stay accepted.
    async before(state, { Entry }, authorizer, env) {
      if (extensionsOf(Entry).length === 0) return
      const stored = state.read((txn) => {
        demandWrite(txn, authorizer, Entry)
        return extensionsOf(effectiveEntry(txn, Entry.Kind, normalizedEntry(Entry).Name))
      })
      for (const [i, extension] of extensionsOf(Entry).entries()) {
        if (extension.Name === '' || deepEqual(stored[i], extension)) continue
        const problem = await env.validateExtension?.(extension)
        if (problem !== undefined) throw refused(`invalid EnvoyExtensions[${i}]${problem}`)
      }
    },
    ...inSteps('mesh', proposeEntry),
    subjectOf: (txn, { Entry }) => soleService(txn, Entry),
    reply: (result) => result.kind === 'bool' && result.value,
  },

  'ConfigEntry.Delete': {
    kind: 'write',
    serialized: 'mesh',
    propose(txn, args, authorizer, env) {
      const requested = normalizedEntry(args.Entry)
      rejectUnknownKind(txn, requested.Kind)
      demandWrite(txn, authorizer, requested)
      const misnamed = fixedNameError(args.Entry)
      if (misnamed !== undefined) throw refused(misnamed)
      const before = effectiveEntry(txn, requested.Kind, requested.Name)
      if (before === undefined) return { response: { Deleted: true } }
      const cas = args.Op === 'delete-cas'
      if (cas && before.ModifyIndex !== args.Entry.ModifyIndex) return { response: { Deleted: false } }
      const Datacenter = env.datacenter
      if (storedEntry(txn, requested) === undefined) {
        const rows = intentionsTo(txn, requested.Name)
        const Ops = rows.map((row) => ({ ...NO_OP, Intention: { Op: 'delete' as const, Intention: row } }))
        return { command: { type: 'Txn', body: { Datacenter, Ops } } }
      }
      drain(limitChains({ read: (query) => query(txn) }, requested, undefined, env.limits))
      // Consul 1.8 does not know `delete-cas`. A plain delete is safe because this write is serialized with the check
      // above.
      const Op = cas && env.olderServer?.() === undefined ? 'delete-cas' : 'delete'
      return { command: { type: 'ConfigEntry', body: { ...args, Datacenter, Op, Entry: requested } } }
    },
    reply: (result) => ({ Deleted: result.kind !== 'bool' || result.value }),
  },

  'ConfigEntry.Get': {
    kind: 'read',
    run(txn, args, authorizer) {
      const Name = args.Name ?? ''
      if (args.Kind !== 'service-intentions') watchOnlyEntriesRead(txn)
      rejectUnknownKind(txn, args.Kind)
      const Entry = effectiveEntry(txn, args.Kind, Name) ?? null
      for (const name of [Name, Entry?.Name ?? Name]) {
        if (mayReadEntry(authorizer, args.Kind, name)) continue
        const [resource, segment] = readPermission(args.Kind, name)
        throw denied(authorizer, resource, 'read', segment)
      }
      return { Index: configIndex(txn, args.Kind), Entry }
    },
  },

  'ConfigEntry.List': sliced<'ConfigEntry.List'>(function* (txn, args, authorizer) {
    const { Kind, Filter = '' } = args
    if (Kind !== '') rejectUnknownKind(txn, Kind)
    if (Filter !== '' && Kind !== 'service-defaults') {
      throw refused(`filtering not supported for config entry kind=${Kind}`)
    }
    const filter = compileFilter(Filter, SERVICE_DEFAULTS_FIELDS)
    const Entries = configEntries(txn, Kind).Entries
    const all = Kind === 'service-intentions' ? allServiceIntentions(txn) : Entries
    const visibleRows = visible(all, authorizer)
    return {
      Index: configIndex(txn, Kind),
      Kind,
      Entries: filter === undefined ? visibleRows : yield* filter.select(visibleRows),
    }
  }),

  'ConfigEntry.ListAll': {
    kind: 'read',
    // A secondary that runs Consul takes up a new replication token only when its query with the old one returns.
    compared: () => undefined,
    run(txn, args, authorizer) {
      const { Index, Entries } = configEntries(txn, '')
      const kinds = args.Kinds !== undefined && args.Kinds !== null && args.Kinds.length > 0 ? args.Kinds : FIRST_KINDS
      return { Index, Entries: visible(Entries, authorizer).filter(({ Kind }) => kinds.includes(Kind)) }
    },
  },

  'ConfigEntry.ResolveServiceConfig': sliced<'ConfigEntry.ResolveServiceConfig'>(function* (txn, args, authorizer) {
    watchOnlyEntriesRead(txn)
    authorizeServiceRead(txn, authorizer, args.Name)
    limitName('MeshGateway.Mode', args.MeshGateway?.Mode ?? '')
    return yield* serviceConfig(txn, args)
  }),
} satisfies Partial<MethodTable>

/** The service of an entry that is linked to no other, so that only its own entries decide what is proposed. */
function soleService(txn: ReadTxn, entry: ConfigEntry): string | undefined {
  const { Kind, Name } = entry
  if (Kind === 'service-intentions') return fold(Name)
  if (Kind !== 'service-defaults' && !CHAIN_KINDS.some((kind) => kind === Kind)) return undefined
  const isAlone = relatedServices(entry).every((name) => name === Name) && dependentsOf(txn, Name).size === 1
  return isAlone ? fold(Name) : undefined
}

/** The chains to compile grow with the mesh, and the hash of the largest entry takes over 100 ms. */
function* proposeEntry(
  state: Pick<Store, 'read'>,
  args: ConfigEntryRequest,
  authorizer: Authorizer,
  env: Env,
): Slices<Proposed<'ConfigEntry.Apply'>> {
  // Only the leader's controller writes this kind.
  if (args.Entry.Kind === 'bound-api-gateway') {
    throw new ConsulError('permission-denied', 'Permission denied: only writeable by controller')
  }
  // Authorize before validating, unlike Consul: compiling the filters and patterns of a large entry is slow.
  state.read((txn) => demandWrite(txn, authorizer, args.Entry))
  if (hasLongerList(args.Entry, ENTRY_LIST_MAX))
    throw refused(`A list in a config entry is limited to ${ENTRY_LIST_MAX} elements`)
  const normalized = normalizedEntry(args.Entry, env)
  const unsupported = hasOnlyZeroWeights(normalized) ? env.featureRefusal?.(versionUse([1, 22]), authorizer) : undefined
  if (unsupported !== undefined) throw refused(unsupported)
  limitEntryNames(normalized)
  yield
  const problem =
    fixedNameError(args.Entry) ??
    wildcardError(normalized) ??
    routesError(normalized) ??
    freeFormValuesError(normalized) ??
    (yield* entryErrorInSteps(normalized)) ??
    subsetsError(normalized) ??
    patternsError(normalized) ??
    certificateError(normalized, env)
  if (problem !== undefined) throw refused(problem)
  // Kept out of the log, since a server of an earlier release would store it.
  if (normalized.Kind === 'proxy-defaults') validateGlobalProtocol(normalized)
  yield
  for (const warning of entryWarnings(args.Entry)) env.warn?.(warning)
  const before = state.read((txn) => effectiveEntry(txn, normalized.Kind, normalized.Name))
  // An entry synthesized from legacy intentions is not stored yet, so its index in the log is 0.
  const ModifyIndex = state.read((txn) => storedEntry(txn, normalized))?.ModifyIndex ?? 0
  if (!env.envoyOverridesUnrestricted)
    authorizeOverrides(authorizer, entryOverrides(normalized), () => entryOverrides(before))
  const Entry =
    normalized.Kind === 'service-intentions'
      ? withPreservedIds(normalized, before as ServiceIntentions | undefined, timeOf(env.now))
      : normalized
  if (before !== undefined && sameContent(before, Entry)) return { response: true }
  if (!FIRST_KINDS.includes(Entry.Kind)) requireUpgradedServers(env, `entries of kind ${Entry.Kind}`)
  const Op = args.Op === 'upsert-cas' ? args.Op : 'upsert'
  if (Op === 'upsert-cas' && (before?.ModifyIndex ?? 0) !== args.Entry.ModifyIndex) return { response: false }
  yield* limitChains(state, Entry, withProtocol(Entry), env.limits)
  const hashed = yield* withHashInSteps({ ...Entry, ModifyIndex })
  const validated = state.read((txn) => forValidation(txn, hashed, env))
  yield
  return { command: { type: 'ConfigEntry', body: { ...args, Datacenter: env.datacenter, Op, Entry: validated } } }
}

/** Such an entry has no effect, so one in `config_entries.bootstrap` need not keep a server from starting. */
function wildcardError({ Kind, Name }: ConfigEntry): string | undefined {
  return Kind === 'service-defaults' && Name === WILDCARD
    ? 'service-defaults name must be the name of a service, and not a wildcard'
    : undefined
}

/**
 * Sets the `Protocol` of `proxy-defaults`, unless that would refuse what Consul 1.16 accepts: a new protocol that
 * breaks a discovery chain until its other entries are changed too. Consul 1.8 refuses that, so then all servers must.
 */
function forValidation(txn: ReadTxn, entry: ConfigEntry, env: Env): ConfigEntry {
  if (entry.Kind !== 'proxy-defaults') return entry
  const complete = withProtocol(entry)
  if (globalProtocol(entry) === '') return complete
  const problem = env.olderServer?.() === undefined ? graphError(txn, complete) : undefined
  if (problem === undefined) return complete
  const bare = { ...entry, Protocol: '' }
  if (graphError(txn, bare) !== undefined) return complete
  env.warn?.(`the protocol of proxy-defaults conflicts with other config entries: ${problem}`)
  return bare
}

function graphError(txn: ReadTxn, next: ConfigEntry): string | undefined {
  try {
    checkGraph(txn, { kind: 'proxy-defaults', name: next.Name, next })
    return undefined
  } catch (error) {
    if (error instanceof ConsulError) return error.message
    throw error
  }
}

/** Compares two entries, ignoring the fields that the server sets. */
function sameContent(a: ConfigEntry, b: ConfigEntry): boolean {
  const content = (entry: ConfigEntry) => ({ ...entry, CreateIndex: 0, ModifyIndex: 0, Hash: 0n, Status: null })
  return deepEqual(content(a), content(b))
}

function routesError(entry: ConfigEntry): string | undefined {
  const hasTooMany = entry.Kind === 'service-router' && (entry.Routes?.length ?? 0) > ROUTES_MAX
  return hasTooMany ? `Too many routes: a router may have ${ROUTES_MAX}` : undefined
}

function subsetsError(entry: ConfigEntry): string | undefined {
  if (entry.Kind !== 'service-resolver') return undefined
  if (Object.keys(entry.Subsets ?? {}).length > SUBSETS_MAX)
    return `Too many subsets: a resolver may have ${SUBSETS_MAX}`
  const subsets = Object.entries(entry.Subsets ?? {})
  if (subsets.reduce((chars, [, { Filter }]) => chars + Filter.length, 0) > SUBSET_FILTER_CHARS_MAX)
    return `The filters of a resolver's subsets are limited to ${SUBSET_FILTER_CHARS_MAX} characters in total`
  for (const [name, { Filter }] of subsets) {
    const problem = filterSyntaxError(Filter)
    if (problem !== undefined) return `Filter for subset "${name}" is not a valid expression: ${problem}`
  }
  return undefined
}

function extensionsOf(entry: ConfigEntry | undefined): readonly EnvoyExtension[] {
  return (entry?.Kind === 'service-defaults' || entry?.Kind === 'proxy-defaults' ? entry.EnvoyExtensions : null) ?? []
}

function freeFormValuesError(entry: ConfigEntry): string | undefined {
  if (entry.Kind !== 'service-defaults') return undefined
  return freeFormError((entry.EnvoyExtensions ?? []).map(({ Arguments }) => Arguments))
}

function certificateError(entry: ConfigEntry, env: Env): string | undefined {
  return entry.Kind === 'inline-certificate' ? env.validateKeyPair?.(entry.Certificate, entry.PrivateKey) : undefined
}

const NO_OP = { KV: null, Node: null, Service: null, Check: null, Session: null }

/** A kind from a newer version is accepted if entries of that kind are stored. */
function rejectUnknownKind(txn: ReadTxn, kind: string): void {
  if (!isConfigKind(kind) && kind !== SAMENESS_GROUP && !hasEntries(txn, kind))
    throw refused(`invalid config entry kind: ${kind}`, 'unknown-config-kind')
}

const JWT_PROVIDER = 'jwt-provider'
const OPEN_KINDS = ['proxy-defaults', 'mesh', SAMENESS_GROUP]
/** Mesh-wide kinds, which require `mesh:read`. */
const MESH_KINDS = [
  'exported-services',
  'http-route',
  'tcp-route',
  'inline-certificate',
  'file-system-certificate',
  JWT_PROVIDER,
]

/**
 * Whether the token may read an entry. Global defaults are readable by anyone; other entries need read permission on
 * their service, its intentions or the mesh. Any service's proxy may read JWT providers.
 */
export function mayReadEntry(authorizer: Authorizer, kind: string, name: string): boolean {
  if (authorizer.all || OPEN_KINDS.includes(kind)) return true
  return trackVisibility(authorizer, (inner) => {
    if (kind === JWT_PROVIDER && inner.allowed('service', 'write-any', '')) return true
    const [resource, segment] = readPermission(kind, name)
    return inner.allowed(resource, 'read', segment)
  })
}

function readPermission(kind: string, name: string): [resource: Resource, segment: string] {
  if (MESH_KINDS.includes(kind) || !isConfigKind(kind)) return ['mesh', '']
  return [kind === 'service-intentions' ? 'intention' : 'service', name]
}

function visible(entries: ConfigEntry[], authorizer: Authorizer): ConfigEntry[] {
  return authorizer.all ? entries : entries.filter(({ Kind, Name }) => mayReadEntry(authorizer, Kind, Name))
}

/** Redirecting a service's traffic also requires read access to the target services. */
function demandWrite(txn: ReadTxn, authorizer: Authorizer, entry: ConfigEntry): void {
  switch (entry.Kind) {
    case 'service-intentions':
      authorizeIntentions(txn, authorizer, 'write', entry.Name)
      return
    case 'service-defaults':
    case 'service-router':
    case 'service-splitter':
    case 'service-resolver':
      requirePermission(authorizer, 'service', 'write', entry.Name)
      requireStoredPermission(authorizer, 'service', 'write', storedEntry(txn, entry)?.Name ?? entry.Name)
      for (const name of relatedServices(entry))
        if (name !== entry.Name) requirePermission(authorizer, 'service', 'read', name)
      return
    default:
      requirePermission(authorizer, 'mesh', 'write', '')
  }
}
