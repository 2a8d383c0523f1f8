/**
 * Computes a digest of each replicated table. Healthy servers get the same digests however they came by their state:
 * from the log, from a snapshot of their own, or from one that Consul wrote. docs/internals/replicas.md says what is
 * left out for that, and why.
 */
import { createHash } from 'node:crypto'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import { BOOTSTRAP_INDEX_KEY } from '../../../core/store/acl/acl.ts'
import type { ReadTxn, TableName, Tables } from '../../../core/store/engine/rows.ts'
import { configKey, fold, sessionKey, TABLE_NAMES } from '../../../core/store/engine/tables.ts'
import { SERIAL_KEY } from '../../../core/store/mesh/connect-ca.ts'
import { IDENTITY_KEY } from '../../../model/cluster/identity.ts'
import { WILDCARD } from '../../../model/config-entries/config-entry.ts'
import { FEATURE_LEVEL } from '../../../model/features.ts'
import { Writer } from '../../../wire/msgpack/msgpack.ts'
import { PROCONSUL_VERSION } from '../../config/version.ts'

/**
 * Only digests of the same format are compared. Another version may store other fields, so each has a format of its
 * own. Raise the last number when this file changes a digest between two releases.
 */
export const DIGEST_FORMAT = `${PROCONSUL_VERSION}/${FEATURE_LEVEL}/1`

const CHUNK_BYTES = 64 * 1024
/** A row's fields are sorted and encoded one by one, which takes several times as long as reading it. */
const ROW_UNITS = 4
const BYTES_PER_UNIT = 64

const [LIST, MAP, END] = [0xdc, 0xde, 0xc1]

/** @returns what is compared of a row, or undefined to leave it out */
type Compared<T extends TableName> = (row: Tables[T], txn: ReadTxn) => object | undefined

/** Consul's snapshots omit the locality of a node. */
const ofNode = (row: Tables['nodes']) => ({ ...row, Locality: undefined })
/** Consul's snapshots omit these, and replication brings them into datacenters with servers of Consul. */
const ofToken = (row: Tables['acl-tokens']) => ({ ...row, LoginIdentity: undefined, SuccessorID: undefined })
/** An instance may spell its node's name in another case, which Consul's snapshots lose. */
const ofService = (row: Tables['services']) => ({ ...row, Node: fold(row.Node) })

const isWildcard = ({ Name }: { Name: string }) => Name === WILDCARD

function hasWildcard({ GatewayKind, Gateway }: Tables['gateway-services'], txn: ReadTxn): boolean {
  const entry = txn.get('config-entries', configKey(GatewayKind, Gateway.Name))
  if (entry?.Kind === 'terminating-gateway') return entry.Services?.some(isWildcard) ?? false
  return entry?.Kind === 'ingress-gateway' && (entry.Listeners ?? []).some(({ Services }) => Services?.some(isWildcard))
}

/** The tables of which only a part is compared. */
const PARTS: { [T in TableName]?: Compared<T> } = {
  nodes: ofNode,
  'acl-tokens': ofToken,
  'imported-nodes': ofNode,
  services: ofService,
  'imported-services': ofService,
  // A transaction that deletes a session leaves its links behind, where they have no effect until a restore drops them.
  'session-checks': (row, txn) => txn.get('sessions', sessionKey(row.Session)) && row,
  // They are derived again from a snapshot that was taken beside a Consul server. That changes their indexes, and all
  // that depends on the order of past writes: the service's spelling and kind, and the mappings of a wildcard.
  'gateway-services': (row, txn) =>
    hasWildcard(row, txn)
      ? undefined
      : { ...row, Service: fold(row.Service.Name), ServiceKind: '', CreateIndex: 0, ModifyIndex: 0 },
  // Consul 1.8 skips its log entries, and a later version may load it from a snapshot in the form for 1.8.
  'system-metadata': (row) => (row.Key === IDENTITY_KEY ? undefined : row),
  // Consul keeps other indexes than we do. These two are not about reads: they decide the results of commands.
  index: (row) => (row.Key === BOOTSTRAP_INDEX_KEY || row.Key === SERIAL_KEY ? row : undefined),
}

/** `read-indexes` belong to one server, and only a server that has loaded a snapshot has `unknown-records`. */
const LOCAL_TABLES: readonly TableName[] = ['read-indexes', 'unknown-records']

/**
 * @param txn a view that must not change until the generator finishes
 * @returns the SHA-256 of each table, in hex
 */
export function* digestTables(txn: ReadTxn): Slices<Record<string, string>> {
  const digests: Record<string, string> = {}
  const slice = new SliceCounter()
  const w = new Writer(2 * CHUNK_BYTES)
  for (const table of TABLE_NAMES) {
    if (LOCAL_TABLES.includes(table)) continue
    const partOf = PARTS[table] as Compared<TableName> | undefined
    const hash = createHash('sha256')
    for (const row of txn.prefix(table, '')) {
      const start = w.at
      writeCanonical(w, partOf === undefined ? row : partOf(row, txn))
      const units = ROW_UNITS + (w.at - start) / BYTES_PER_UNIT
      if (w.at >= CHUNK_BYTES) hash.update(w.take())
      if (slice.full(units)) yield
    }
    digests[table] = hash.update(w.take()).digest('hex')
  }
  return digests
}

/**
 * Encodes a value with its keys sorted and without its zero values, since Go writes maps in a random order and does not
 * preserve the difference between absent, nil and empty.
 * @returns false for a zero value, of which nothing is written
 */
function writeCanonical(w: Writer, value: unknown): boolean {
  if (!value) return false
  if (typeof value === 'string') w.text(value)
  else if (typeof value === 'bigint') w.bigint(value)
  else if (typeof value === 'number') w.float64(value)
  else if (typeof value === 'boolean') w.bool(value)
  else if (value instanceof Uint8Array || Array.isArray(value)) {
    if (value.length === 0) return false
    if (value instanceof Uint8Array) w.bytes(value)
    else writeList(w, value)
  } else return writeFields(w, value as Record<string, unknown>)
  return true
}

function writeList(w: Writer, elements: readonly unknown[]): void {
  w.byte(LIST)
  for (const element of elements) if (!writeCanonical(w, element)) w.nil()
  w.byte(END)
}

function writeFields(w: Writer, fields: Record<string, unknown>): boolean {
  const start = w.at
  w.byte(MAP)
  for (const name of Object.keys(fields).sort()) {
    const fieldStart = w.at
    w.text(name)
    if (!writeCanonical(w, fields[name])) w.at = fieldStart
  }
  const isZero = w.at === start + 1
  if (isZero) w.at = start
  else w.byte(END)
  return !isZero
}
