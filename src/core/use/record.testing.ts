/** Rows for the tests of the record of use. */
import { drain } from '../../base/slices.ts'
import type { UseRow } from '../../model/cluster/use.ts'
import type { UseRecord } from './record.ts'

export const NOW = Date.UTC(2027, 0, 1)

export function aRow(fields: Partial<UseRow> = {}): UseRow {
  const caller = { accessor: 'a', node: 'node-1', address: '10.0.0.1', via: 'http' } as const
  const times = { firstAt: fields.lastAt ?? NOW, lastAt: NOW, index: 0, found: true, indexAt: 0 }
  return { kind: 'service', name: 'web', id: '', ...caller, ...times, ...fields }
}

export const add = (record: UseRecord, ...Rows: UseRow[]): void => drain(record.merge({ Rows, Notes: [] }, true))

export const addressOf = (n: number): string => `10.${n >> 16}.${(n >> 8) & 255}.${n & 255}`
