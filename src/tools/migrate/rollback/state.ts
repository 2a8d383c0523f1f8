/** Finds the features in a snapshot that Consul lacks. It streams the snapshot, and decodes no KV entry. */
import { monitorKind } from '../../../core/agentless/definition.ts'
import { ROW_USES } from '../../../core/methods/feature-uses.ts'
import type { TableName, Tables, WriteTxn } from '../../../core/store/engine/rows.ts'
import { History } from '../../../core/store/kv-history/history.ts'
import type { StoredDrain } from '../../../model/catalog/drain.ts'
import { GATES_KEY, type GateSettings } from '../../../model/cluster/feature-gates.ts'
import { DECLARATION_PREFIX, DRAIN_PREFIX, type SystemMetadata } from '../../../model/cluster/system-metadata.ts'
import type { Feature, FeatureUse } from '../../../model/features.ts'
import { readArchive } from '../../../wire/archive/archive.ts'
import { loadHistoryBlock } from '../../../wire/archive/kv-history.ts'
import { type LoadContext, RECORD_KINDS } from '../../../wire/archive/records.ts'
import { recordName, StateCounter } from '../../../wire/archive/tally.ts'
import { discardingTxn } from '../../../wire/archive/unknown-finder.ts'
import { Reader } from '../../../wire/msgpack/msgpack.ts'
import { entryName, type Uses } from './uses.ts'

/** The most numerous records. The index table shows whether any key has an expiry. */
const SKIPPED = ['KVS', 'Tombstone', 'CoordinateBatchUpdate', 'Session']
const KINDS = new Map(RECORD_KINDS.filter(({ name }) => !SKIPPED.includes(name)).map((kind) => [kind.type, kind]))

/** How a finding names a row. `null`: the table holds no feature that Consul lacks, or is not in snapshots. */
export const ROW_NAMES: { readonly [T in TableName]: ((row: Tables[T]) => string) | null } = {
  services: ({ Node, Service }) => `${Service.ID} on ${Node}`,
  checks: ({ Node, CheckID }) => `${CheckID} on ${Node}`,
  'config-entries': entryName,
  'acl-tokens': ({ AccessorID }) => `token ${AccessorID}`,
  'acl-policies': ({ Name }) => `policy ${Name}`,
  'acl-roles': ({ Name }) => `role ${Name}`,
  'acl-binding-rules': ({ ID }) => `binding rule ${ID}`,
  'acl-auth-methods': ({ Name }) => `auth method ${Name}`,
  'prepared-queries': ({ ID, Name }) => `query ${Name || ID}`,
  peerings: ({ Name }) => Name,
  'system-metadata': metadataName,
  index: () => '',
  kvs: null,
  tombstones: null,
  nodes: null,
  'imported-nodes': null,
  'imported-services': null,
  'imported-checks': null,
  sessions: null,
  'session-checks': null,
  coordinates: null,
  autopilot: null,
  'federation-states': null,
  'config-references': null,
  'chain-problems': null,
  'gateway-services': null,
  intentions: null,
  'service-virtual-ips': null,
  'free-virtual-ips': null,
  'peering-trust-bundles': null,
  'peering-secrets': null,
  resources: null,
  'ca-roots': null,
  'ca-provider-state': null,
  'ca-config': null,
  'unknown-records': null,
  'read-indexes': null,
}

const drainName = ({ Node, ServiceID }: StoredDrain) => (ServiceID ? `${ServiceID} on ${Node}` : `node ${Node}`)

function metadataName({ Key, Value }: SystemMetadata): string {
  if (Key.startsWith(DRAIN_PREFIX)) return drainName(JSON.parse(Value))
  return Key.startsWith(DECLARATION_PREFIX) ? Key.slice(Key.indexOf(':', DECLARATION_PREFIX.length) + 1) : ''
}

type UseOf = (row: unknown) => FeatureUse | undefined
const USES_BY_TABLE = Map.groupBy(
  Object.entries(ROW_USES).flatMap(([feature, tables]) =>
    Object.entries(tables).map(([table, useOf]) => ({ feature: feature as Feature, table, useOf: useOf as UseOf })),
  ),
  ({ table }) => table,
)

/** Rejects if the archive is incomplete, or once the signal has aborted. What it has found until then is in `uses`. */
export async function scanSnapshot(
  archive: AsyncIterable<Uint8Array>,
  uses: Uses,
  signal?: AbortSignal,
): Promise<void> {
  const history = new History()
  const txn: WriteTxn = { ...discardingTxn, put: (table, row) => addRow(uses, table, row) }
  const to: LoadContext = { txn, node: '', localIndexKeys: new Set(), loadsMappings: false }
  function read(type: number | 'header', bytes: Uint8Array): void {
    const kind = KINDS.get(Number(type))!
    if (kind.name !== 'Index') return kind.read(new Reader(bytes), to)
    const row = kind.decode(new Reader(bytes)) as Tables['index'] & { KVHistory?: Uint8Array | null }
    if (!row.KVHistory) return addRow(uses, 'index', row)
    // Only the first block has the rules.
    if (history.retention === undefined) loadHistoryBlock(history, row.KVHistory)
  }
  const records = new StateCounter(undefined, read, new Set(KINDS.keys()))
  await readArchive(archive, (bytes) => {
    signal?.throwIfAborted()
    records.push(bytes)
  })
  for (const { limits } of history.retention?.rules ?? []) uses.addFeature('kv-history', `prefix "${limits.Prefix}"`)
  const known = new Set([...RECORD_KINDS.map(({ type }) => recordName(type)), 'ChunkingState'])
  for (const { name } of records.finish().records) if (!known.has(name)) uses.addUnknown(`records of type ${name}`)
}

function addRow(uses: Uses, table: TableName, row: unknown): void {
  const nameOf = ROW_NAMES[table] as ((row: unknown) => string) | null
  if (nameOf === null) return
  if (table === 'config-entries') return uses.addEntry(row as Tables[typeof table], true)
  // A row reports only its latest feature, so a token's name would hide its templated policies.
  const rows = table === 'acl-tokens' ? [row, { ...(row as Tables[typeof table]), Name: '' }] : [row]
  for (const { feature, useOf } of USES_BY_TABLE.get(table) ?? [])
    if (rows.some((each) => useOf(each)?.feature === feature)) uses.addFeature(feature, nameOf(row))
  if (table === 'checks' && monitorKind((row as Tables[typeof table]).Definition) === 'lease')
    uses.addFeature('agentless', nameOf(row))
  if (table === 'system-metadata') addGates(uses, row as Tables[typeof table])
}

function addGates(uses: Uses, { Key, Value }: Tables['system-metadata']): void {
  const gates: GateSettings = Key === GATES_KEY ? JSON.parse(Value) : {}
  for (const [name, { Enabled }] of Object.entries(gates)) if (Enabled) uses.addFeature('feature-gates', name)
}
