/**
 * Stores declarations (model/sites/declarations.ts) as system metadata, which Consul keeps in its snapshots without
 * reading it. The primary writes them, and the leader of each secondary copies the rows.
 */
import { DECLARATION_PREFIX, type SystemMetadata } from '../../../model/cluster/system-metadata.ts'
import type { Command } from '../../../model/command.ts'
import type { DeclarationKind, DeclarationRow, StoredDeclarations } from '../../../model/sites/declarations.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { exactKey, fold } from '../engine/tables.ts'

/** Starts the keys of one kind. */
export const kindPrefix = (kind: DeclarationKind): string => `${DECLARATION_PREFIX}${kind}:`

/** The names of services ignore case, and keys do not. */
const keyOf = (kind: DeclarationKind, name: string) => kindPrefix(kind) + (kind === 'failover' ? fold(name) : name)

/** Rows are immutable, so each is parsed once. */
const parsed = new WeakMap<SystemMetadata, unknown>()

function declarationIn<K extends DeclarationKind>(row: SystemMetadata): StoredDeclarations[K] {
  if (!parsed.has(row)) parsed.set(row, JSON.parse(row.Value))
  return parsed.get(row) as StoredDeclarations[K]
}

/** @param name that of the service, or the prefix */
export function findDeclaration<K extends DeclarationKind>(
  txn: ReadTxn,
  kind: K,
  name: string,
): StoredDeclarations[K] | undefined {
  const row = txn.get('system-metadata', exactKey(keyOf(kind, name)))
  return row && declarationIn<K>(row)
}

/** In the order of their names. */
export function declarations<K extends DeclarationKind>(txn: ReadTxn, kind: K): StoredDeclarations[K][] {
  return Array.from(txn.prefix('system-metadata', exactKey(kindPrefix(kind))), declarationIn<K>)
}

export function declarationRows(txn: ReadTxn): DeclarationRow[] {
  return Array.from(txn.prefix('system-metadata', exactKey(DECLARATION_PREFIX)), ({ Key, Value }) => ({ Key, Value }))
}

function rowCommand(Datacenter: string, Op: 'upsert' | 'delete', row: DeclarationRow): Command {
  return { type: 'SystemMetadata', body: { Datacenter, Op, Entry: { ...row, CreateIndex: 0, ModifyIndex: 0 } } }
}

export function declareCommand<K extends DeclarationKind>(
  datacenter: string,
  kind: K,
  name: string,
  declaration: StoredDeclarations[K],
): Command {
  return rowCommand(datacenter, 'upsert', { Key: keyOf(kind, name), Value: JSON.stringify(declaration) })
}

export function removeCommand(datacenter: string, kind: DeclarationKind, name: string): Command {
  return rowCommand(datacenter, 'delete', { Key: keyOf(kind, name), Value: '' })
}

/** The commands that make the rows equal to the primary's. Deletions come first, so that no two prefixes overlap. */
export function copyCommands(txn: ReadTxn, datacenter: string, primary: readonly DeclarationRow[]): Command[] {
  const wanted = primary.filter(({ Key }) => Key.startsWith(DECLARATION_PREFIX))
  const keys = new Set(wanted.map(({ Key }) => Key))
  const removed = declarationRows(txn).filter(({ Key }) => !keys.has(Key))
  const changed = wanted.filter(({ Key, Value }) => txn.get('system-metadata', exactKey(Key))?.Value !== Value)
  return [
    ...removed.map(({ Key }) => rowCommand(datacenter, 'delete', { Key, Value: '' })),
    ...changed.map((row) => rowCommand(datacenter, 'upsert', row)),
  ]
}
