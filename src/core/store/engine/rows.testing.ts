/** Helpers for the storage engine's tests. */
import { test } from 'node:test'
import type { DirEntry } from '../../../model/kv/kv.ts'
import { sampleEntry } from '../testing/samples.ts'
import { memoryRows } from './memory.ts'
import type { Rows } from './rows.ts'

export const SESSION = '11111111-2222-3333-4444-555555555555'

/** Declares a test that gets its own empty engine. */
export function withRows(title: string, run: (rows: Rows) => void | Promise<void>): void {
  test(title, () => run(memoryRows()))
}

export const keysOf = (rows: Iterable<DirEntry>) => [...rows].map((row) => row.Key)

export function putEntries(rows: Rows, ...keys: string[]): void {
  rows.write((txn) => {
    for (const key of keys) txn.put('kvs', sampleEntry(key))
  })
}
