/**
 * Brings a definition from a file or from the HTTP API into one normal form, with the servers' own decoders and
 * normalization. Two definitions that the servers would store alike then have the same fields.
 */
import { isMap } from '../../../base/data/is-map.ts'
import { formatGoDuration } from '../../../base/go/duration.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { fold, textFromBytes } from '../../../base/text/text.ts'
import { withNormalizedTemplates } from '../../../core/acl/templated.ts'
import { normalizeNodeIdentities, normalizeServiceIdentities } from '../../../core/methods/acl/grants.ts'
import {
  type AclPolicy,
  type AclRole,
  aclAuthMethod,
  aclBindingRule,
  aclPolicy,
  aclRole,
} from '../../../model/acl/acl.ts'
import { BUILTIN_POLICIES } from '../../../model/acl/policies.ts'
import { type ConfigEntry, type ConfigKind, ENTRY_FIELDS } from '../../../model/config-entries/config-entry.ts'
import { fixedNameError, normalizedEntry } from '../../../model/config-entries/rules.ts'
import { boolean, type Field, integer, list, map, plainStruct, string } from '../../../model/fields.ts'
import type { ServiceFailover } from '../../../model/sites/declarations.ts'
import { emptyFindings, readEntry } from '../../../serve/http/decode/config-bodies.ts'
import { type Findings, formatDecodeErrors, type Weak, weakList } from '../../../serve/http/decode/weak-decode.ts'
import { weakOf } from '../../../serve/http/decode/weak-fields.ts'
import { type Definition, type DefinitionKind, type Fields, idOf, mapStrings } from './items.ts'

const preparedQuery = plainStruct('PreparedQuery', {
  ID: string,
  Name: string,
  Session: string,
  Token: string,
  Template: plainStruct('QueryTemplateOptions', { Type: string, Regexp: string, RemoveEmptyTags: boolean }),
  Service: plainStruct('ServiceQuery', {
    Service: string,
    Failover: plainStruct('QueryFailoverOptions', {
      NearestN: integer,
      Datacenters: list(string),
      Targets: list(plainStruct('QueryFailoverTarget', { Peer: string, Datacenter: string })),
    }),
    OnlyPassing: boolean,
    IgnoreCheckIDs: list(string),
    Near: string,
    Tags: list(string),
    NodeMeta: map(string),
    ServiceMeta: map(string),
    Connect: boolean,
    Peer: string,
  }),
  DNS: plainStruct('QueryDNSOptions', { TTL: string }),
  CreateIndex: integer,
  ModifyIndex: integer,
})

const TABLES = {
  policy: aclPolicy,
  role: aclRole,
  'auth-method': aclAuthMethod,
  'binding-rule': aclBindingRule,
  query: preparedQuery,
  failover: plainStruct('Failover', {
    Service: string,
    Datacenters: list(string),
    Nearest: boolean,
    Tags: list(string),
  }),
  'replicated-prefix': plainStruct('ReplicatedPrefix', { Prefix: string }),
}

/** A role names its policies, or has links as the HTTP API does. */
const links = weakList((link) => ({ ID: '', Name: String(isMap(link) ? (link.Name ?? link.name ?? '') : link) }))
/** Unlike the free-form values of config entries, an auth method's keep their lists of one element. */
const asGiven: Weak<unknown> = (value) => value ?? null

const tableOf = (kind: DefinitionKind, raw: Fields): Field =>
  kind === 'config' ? ENTRY_FIELDS[raw.Kind as ConfigKind] : TABLES[kind]

const decoders = new Map<Field, Weak<unknown>>()

/** Decodes fields into the struct that the servers work with. */
export function rowOf<Row>(kind: DefinitionKind, raw: Fields, findings: Findings = emptyFindings()): Row {
  const table = tableOf(kind, raw)
  if (!decoders.has(table))
    decoders.set(table, weakOf(table, kind === 'config' ? {} : { Policies: links, Config: asGiven }))
  const row = decoders.get(table)!(raw, '', findings)
  return (kind === 'config' ? normalizedEntry(row as ConfigEntry, { keepsZeroWeights: true }) : row) as Row
}

/** @throws Error with the reason, for unknown fields and wrong types */
export function writtenDefinition(kind: DefinitionKind, written: Fields): Definition {
  const entry = kind === 'config' ? readEntry(written) : undefined
  if (typeof entry === 'string') throw new Error(entry)
  const misnamed = entry && fixedNameError(entry)
  if (misnamed !== undefined) throw new Error(misnamed)
  const raw = entry === undefined ? written : { ...written, Kind: entry.Kind }
  const findings = emptyFindings()
  const row = rowOf<Fields>(kind, raw, findings)
  const error = formatDecodeErrors(findings)
  if (error !== undefined) throw new Error(error)
  if (findings.unused.length > 0) throw new Error(`unknown field ${findings.unused.map(quoteGo).join(', ')}`)
  if (row.Session) throw new Error('Session cannot be set: such a query is deleted when its session ends')
  return definitionOf(kind, row)
}

/** @param response an object as the HTTP API returns it */
export function storedDefinition(kind: DefinitionKind, response: object): Definition {
  // The API returns this field in base64, but takes it as text.
  const raw = mapStrings(response as Fields, (text, path) =>
    path.at(-1) === 'InlineBytes' ? textFromBytes(Buffer.from(text, 'base64')) : text,
  )
  const findings = emptyFindings()
  const row = rowOf<Fields>(kind, raw, findings)
  const uuid = String(raw.ID ?? '')
  const unknown = findings.unused.find((path) => !/(Namespace|Partition)$/.test(path))
  let protection: string | undefined
  if (unknown !== undefined) protection = `has the field ${unknown}, which this version does not know`
  if (raw.Session) protection = 'is bound to a session'
  if (kind === 'policy' && BUILTIN_POLICIES.some(({ ID }) => ID === uuid)) protection = BUILT_IN
  return {
    ...definitionOf(kind, row),
    stored: { index: Number(raw.ModifyIndex ?? 0), createIndex: Number(raw.CreateIndex ?? 0), uuid, protection },
  }
}

export const BUILT_IN = 'is built in'

function definitionOf(kind: DefinitionKind, row: Fields): Definition {
  let normalized = row
  if (kind === 'policy') normalized = normalizedPolicy(row as Fields & AclPolicy)
  if (kind === 'role') normalized = normalizedRole(row as Fields & AclRole)
  if (kind === 'auth-method') normalized = normalizedMethod(row)
  if (kind === 'failover') normalized = normalizedFailover(row as Fields & Partial<ServiceFailover>)
  const plain = (plainOf(tableOf(kind, row), normalized) ?? {}) as Fields
  // Some tables list other fields before these two.
  const fields: Fields = kind === 'config' ? { Kind: row.Kind, Name: row.Name, ...plain } : plain
  if (Array.isArray(fields.Policies)) fields.Policies = fields.Policies.map((link: Fields) => link.Name ?? '')
  if (kind === 'config' && row.Kind === 'mesh') delete fields.Name
  const name = nameOf(kind, row)
  return { kind, name, id: idOf(kind, name), fields }
}

/** A binding rule has no name, so it is known by what it binds, and when. */
function nameOf(kind: DefinitionKind, row: Fields): string {
  if (kind === 'config') return `${row.Kind}/${row.Name}`
  if (kind === 'failover') return String(row.Service)
  if (kind === 'replicated-prefix') return String(row.Prefix)
  if (kind !== 'binding-rule') return String(row.Name)
  return row.Selector === '' ? bindingOf(row) : `${bindingOf(row)} if ${row.Selector}`
}

export function bindingOf({ AuthMethod = '', BindType = '', BindName = '', BindVars }: Fields): string {
  const variable = isMap(BindVars) && BindVars.Name ? `(${BindVars.Name})` : ''
  return `${fold(String(AuthMethod))}/${BindType}/${BindName}${variable}`
}

/** Line endings and white space at the end do not change what rules mean. */
function normalizedPolicy(policy: AclPolicy): Fields {
  const rules = policy.Rules.replaceAll('\r\n', '\n').trimEnd()
  return { ...policy, Rules: rules && `${rules}\n`, Datacenters: policy.Datacenters?.toSorted() }
}

/** The order of the datacenters is their preference, and that of the tags means nothing. */
function normalizedFailover(failover: Partial<ServiceFailover>): Fields {
  return { ...failover, Datacenters: failover.Datacenters?.map(fold), Tags: failover.Tags?.toSorted() }
}

/** The servers read a number as a string. Only as a string is it recognized as a secret. */
function normalizedMethod(method: Fields): Fields {
  if (!isMap(method.Config)) return method
  const settings = Object.entries(method.Config).map(([name, value]) => [
    name,
    /Secret$/i.test(name) && typeof value === 'number' ? String(value) : value,
  ])
  return { ...method, Config: Object.fromEntries(settings) }
}

/** The order of a role's grants means nothing, and Consul does not keep it. */
function normalizedRole(role: AclRole): Fields {
  function asSet<T>(grants: readonly T[] | null | undefined): T[] {
    const byText = new Map(grants?.map((each) => [fold(JSON.stringify(each)), each]))
    return [...byText.keys()].sort().map((text) => byText.get(text)!)
  }
  return {
    ...role,
    Policies: asSet(role.Policies),
    ServiceIdentities: asSet(normalizeServiceIdentities(role.ServiceIdentities, 'role')),
    NodeIdentities: asSet(normalizeNodeIdentities(role.NodeIdentities, 'role')),
    TemplatedPolicies: asSet(withNormalizedTemplates(role).TemplatedPolicies),
  }
}

/** The fields that the servers set. */
const COMPUTED = /^(ID|TemplateID|Hash|CreateIndex|ModifyIndex|Syntax|Status|Precedence|Legacy\w+)$/

/** Defaults other than the zero value, by struct and field. */
const DEFAULTS: Readonly<Record<string, unknown>> = {
  'SourceIntention.Type': 'consul',
  'JWTProviderConfigEntry.ClockSkewSeconds': 30,
  'IngressListener.Protocol': 'tcp',
}

/** Zero values that are written out, because they say something. */
const MEANINGFUL_ZEROS = ['HTTPService.Weight', 'ServiceSplit.Weight']

/** Converts a decoded value to JSON. @returns undefined for a zero value */
function plainOf(field: Field, value: unknown): unknown {
  if (value === null || value === undefined) return undefined
  const nonEmpty = (entries: [string, unknown][]) => (entries.length > 0 ? Object.fromEntries(entries) : undefined)
  switch (field.kind) {
    case 'struct':
      return nonEmpty(
        Object.entries(field.fields).flatMap(([name, member]): [string, unknown][] => {
          const [given, path] = [(value as Fields)[name], `${field.name}.${name}`]
          if (COMPUTED.test(name) || member.skipJson || given === DEFAULTS[path]) return []
          const plain = MEANINGFUL_ZEROS.includes(path) ? presentOf(member, given) : plainOf(member, given)
          return plain === undefined ? [] : [[name, plain]]
        }),
      )
    case 'pointer':
      return presentOf(field.of, value)
    case 'list':
      return (value as unknown[]).length > 0 ? (value as unknown[]).map((each) => presentOf(field.of, each)) : undefined
    case 'map':
    case 'services':
      return nonEmpty(sortedEntries(value as Fields).map(([name, each]) => [name, presentOf(field.of, each)]))
    case 'untyped':
      return withSortedKeys(value)
    case 'nanos':
    case 'duration':
      return value === 0 ? undefined : formatGoDuration(value as number)
    case 'float32':
      return Number((value as number).toPrecision(6)) || undefined
    case 'bytes':
      return textFromBytes(value as Uint8Array)
    default:
      return value || undefined
  }
}

/** Like `plainOf`, where a zero value differs from none. */
function presentOf(field: Field, value: unknown): unknown {
  const zero = field.kind === 'struct' ? {} : field.kind === 'nanos' ? '0s' : value
  return plainOf(field, value) ?? zero
}

const sortedEntries = (fields: Fields) => Object.entries(fields).sort(([a], [b]) => (a < b ? -1 : 1))

function withSortedKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSortedKeys)
  if (!isMap(value)) return value
  return Object.fromEntries(sortedEntries(value).map(([name, each]) => [name, withSortedKeys(each)]))
}
