/** The methods of configuration entries. Source: Consul's agent/consul/config_endpoint.go. */
import {
  type ConfigEntry,
  type ConfigEntryRequest,
  FIRST_KINDS,
  isConfigKind,
  SAMENESS_GROUP,
  type ServiceIntentions,
} from '../../model/config-entries/config-entry.ts'
import { withHash } from '../../model/config-entries/content-hash.ts'
import { entryFault, entryWarnings, normalizedEntry } from '../../model/config-entries/rules.ts'
import { ConsulError } from '../../model/errors.ts'
import { timeOf } from '../../model/time.ts'
import type { Authorizer, Resource } from '../acl/authorizer.ts'
import { demandStored } from '../acl/denied.ts'
import { demandOverrides, entryOverrides } from '../acl/envoy-overrides.ts'
import { judged } from '../acl/noting.ts'
import { makeFilter, SERVICE_DEFAULTS_FIELDS, syntaxFault } from '../filter/filter.ts'
import { deepEqual } from '../store/catalog/same.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { relatedServices } from '../store/mesh/chain-entries.ts'
import { configEntries, configIndex, hasEntries, standingEntry, storedEntry } from '../store/mesh/config-entry.ts'
import { checkGraph } from '../store/mesh/config-graph.ts'
import { allServiceIntentions, intentionsTo, withKeptIds } from '../store/mesh/service-intentions.ts'
import { demand, denied, refused, refuseOlder } from './refuse.ts'
import { serviceConfig } from './service-config.ts'
import { demandIntentions, demandServiceRead } from './stored-names.ts'
import type { Env, MethodTable } from './table.ts'

export const configEntryMethods = {
  'ConfigEntry.Apply': {
    kind: 'write',
    inTurn: true,
    propose(txn, args, can, env) {
      // Its own controllers write these.
      if (args.Entry.Kind === 'bound-api-gateway') {
        throw new ConsulError('permission-denied', 'Permission denied: only writeable by controller')
      }
      // Before validation, unlike in Consul: compiling the filters and patterns of a large entry takes long.
      demandWrite(txn, can, args.Entry)
      const normalized = normalizedEntry(args.Entry)
      const fault = entryFault(normalized) ?? subsetsFault(normalized) ?? certificateFault(normalized, env)
      if (fault !== undefined) throw refused(fault)
      for (const warning of entryWarnings(args.Entry)) env.warn?.(warning)
      const before = standingEntry(txn, normalized.Kind, normalized.Name)
      if (!env.envoyOverridesUnrestricted)
        demandOverrides(can, entryOverrides(normalized), () => entryOverrides(before))
      const Entry =
        normalized.Kind === 'service-intentions'
          ? withKeptIds(normalized, before as ServiceIntentions | undefined, timeOf(env.now))
          : normalized
      if (before !== undefined && saysTheSame(before, Entry)) return { answer: true }
      if (!FIRST_KINDS.includes(Entry.Kind)) refuseOlder(env, `entries of kind ${Entry.Kind}`)
      if (Entry.Kind === 'proxy-defaults' && env.olderServer?.() !== undefined) {
        // A server of 1.8 would refuse where the others accept.
        checkGraph(txn, { kind: Entry.Kind, name: Entry.Name, next: Entry, strict: true })
      }
      const Op = args.Op === 'upsert-cas' ? args.Op : 'upsert'
      if (Op === 'upsert-cas' && (before?.ModifyIndex ?? 0) !== args.Entry.ModifyIndex) return { answer: false }
      // Intentions that are only seen as an entry so far are none yet for the log.
      const ModifyIndex = storedEntry(txn, Entry)?.ModifyIndex ?? 0
      const body: ConfigEntryRequest = {
        ...args,
        Datacenter: env.datacenter,
        Op,
        Entry: withHash({ ...Entry, ModifyIndex }),
      }
      return { command: { type: 'ConfigEntry', body } }
    },
    reply: (result) => result.kind === 'bool' && result.value,
  },

  'ConfigEntry.Delete': {
    kind: 'write',
    inTurn: true,
    propose(txn, args, can, env) {
      const asked = normalizedEntry(args.Entry)
      refuseKind(txn, asked.Kind)
      demandWrite(txn, can, asked)
      const before = standingEntry(txn, asked.Kind, asked.Name)
      if (before === undefined) return { answer: { Deleted: true } }
      const cas = args.Op === 'delete-cas'
      if (cas && before.ModifyIndex !== args.Entry.ModifyIndex) return { answer: { Deleted: false } }
      const Datacenter = env.datacenter
      if (storedEntry(txn, asked) === undefined) {
        const rows = intentionsTo(txn, asked.Name)
        const Ops = rows.map((row) => ({ ...NO_OP, Intention: { Op: 'delete' as const, Intention: row } }))
        return { command: { type: 'Txn', body: { Datacenter, Ops } } }
      }
      // Servers of 1.8 do not know the other operation; nothing comes between the look and this one here.
      const Op = cas && env.olderServer?.() === undefined ? 'delete-cas' : 'delete'
      return { command: { type: 'ConfigEntry', body: { ...args, Datacenter, Op, Entry: asked } } }
    },
    reply: (result) => ({ Deleted: result.kind !== 'bool' || result.value }),
  },

  'ConfigEntry.Get': {
    kind: 'read',
    run(txn, args, can) {
      const Name = args.Name ?? ''
      refuseKind(txn, args.Kind)
      const Entry = standingEntry(txn, args.Kind, Name) ?? null
      for (const name of [Name, Entry?.Name ?? Name]) {
        if (mayRead(can, args.Kind, name)) continue
        const [resource, segment] = readsOf(args.Kind, name)
        throw denied(can, resource, 'read', segment)
      }
      return { Index: configIndex(txn, args.Kind), Entry }
    },
  },

  'ConfigEntry.List': {
    kind: 'read',
    run(txn, args, can) {
      const { Kind, Filter = '' } = args
      if (Kind !== '') refuseKind(txn, Kind)
      if (Filter !== '' && Kind !== 'service-defaults') {
        throw refused(`filtering not supported for config entry kind=${Kind}`)
      }
      const wanted = makeFilter(Filter, SERVICE_DEFAULTS_FIELDS)
      const Entries = configEntries(txn, Kind).Entries
      const all = Kind === 'service-intentions' ? allServiceIntentions(txn) : Entries
      const seen = visible(all, can)
      return { Index: configIndex(txn, Kind), Kind, Entries: wanted === undefined ? seen : seen.filter(wanted) }
    },
  },

  'ConfigEntry.ListAll': {
    kind: 'read',
    run(txn, args, can) {
      const { Index, Entries } = configEntries(txn, '')
      const kinds = args.Kinds !== undefined && args.Kinds !== null && args.Kinds.length > 0 ? args.Kinds : FIRST_KINDS
      return { Index, Entries: visible(Entries, can).filter(({ Kind }) => kinds.includes(Kind)) }
    },
  },

  'ConfigEntry.ResolveServiceConfig': {
    kind: 'read',
    run(txn, args, can) {
      demandServiceRead(txn, can, args.Name)
      return serviceConfig(txn, args)
    },
  },
} satisfies Partial<MethodTable>

/** But for what is not the writer's to say. */
function saysTheSame(a: ConfigEntry, b: ConfigEntry): boolean {
  const said = (entry: ConfigEntry) => ({ ...entry, CreateIndex: 0, ModifyIndex: 0, Hash: 0n, Status: null })
  return deepEqual(said(a), said(b))
}

function subsetsFault(entry: ConfigEntry): string | undefined {
  if (entry.Kind !== 'service-resolver') return undefined
  for (const [name, { Filter }] of Object.entries(entry.Subsets ?? {})) {
    const fault = syntaxFault(Filter)
    if (fault !== undefined) return `Filter for subset "${name}" is not a valid expression: ${fault}`
  }
  return undefined
}

function certificateFault(entry: ConfigEntry, env: Env): string | undefined {
  return entry.Kind === 'inline-certificate' ? env.keyPairFault?.(entry.Certificate, entry.PrivateKey) : undefined
}

const NO_OP = { KV: null, Node: null, Service: null, Check: null, Session: null }

/** Kinds of later versions are there once entries of them are. */
function refuseKind(txn: ReadTxn, kind: string): void {
  if (!isConfigKind(kind) && kind !== SAMENESS_GROUP && !hasEntries(txn, kind))
    throw refused(`invalid config entry kind: ${kind}`)
}

const JWT_PROVIDER = 'jwt-provider'
const OPEN_KINDS = ['proxy-defaults', 'mesh', SAMENESS_GROUP]
/** What concerns the whole mesh is its operators' business. */
const MESH_KINDS = ['exported-services', 'http-route', 'tcp-route', 'inline-certificate', JWT_PROVIDER]

/** Defaults for all are no secret; everything else is its service's. Proxies look up whose tokens they are to trust. */
function mayRead(can: Authorizer, kind: string, name: string): boolean {
  if (can.all || OPEN_KINDS.includes(kind)) return true
  return judged(can, (asked) => {
    if (kind === JWT_PROVIDER && asked.allowed('service', 'write-any', '')) return true
    const [resource, segment] = readsOf(kind, name)
    return asked.allowed(resource, 'read', segment)
  })
}

function readsOf(kind: string, name: string): [resource: Resource, segment: string] {
  if (MESH_KINDS.includes(kind) || !isConfigKind(kind)) return ['mesh', '']
  return [kind === 'service-intentions' ? 'intention' : 'service', name]
}

function visible(entries: ConfigEntry[], can: Authorizer): ConfigEntry[] {
  return can.all ? entries : entries.filter(({ Kind, Name }) => mayRead(can, Kind, Name))
}

/** Whoever leads a service's requests elsewhere must be allowed to know where to. */
function demandWrite(txn: ReadTxn, can: Authorizer, entry: ConfigEntry): void {
  switch (entry.Kind) {
    case 'service-intentions':
      demandIntentions(txn, can, 'write', entry.Name)
      return
    case 'service-defaults':
    case 'service-router':
    case 'service-splitter':
    case 'service-resolver':
      demand(can, 'service', 'write', entry.Name)
      demandStored(can, 'service', 'write', storedEntry(txn, entry)?.Name ?? entry.Name)
      for (const name of relatedServices(entry)) if (name !== entry.Name) demand(can, 'service', 'read', name)
      return
    default:
      demand(can, 'mesh', 'write', '')
  }
}
