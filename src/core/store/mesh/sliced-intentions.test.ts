import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drain } from '../../../base/slices.ts'
import type { Command } from '../../../model/command.ts'
import { type ConfigEntryRequest, completeEntry } from '../../../model/config-entries/config-entry.ts'
import { applyCommand } from '../apply.ts'
import { memoryRows } from '../engine/memory.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { makeStore } from '../store.ts'
import { INTENTIONS_PER_STEP, intentionsTo } from './service-intentions.ts'

const COUNT = 4 * INTENTIONS_PER_STEP

function command(Op: ConfigEntryRequest['Op'], prefix: string, fields: object = {}): Command {
  const Sources = Array.from({ length: COUNT }, (_, n) => ({ Name: `${prefix}${n}`, Action: 'allow' }))
  const Entry = completeEntry({ Kind: 'service-intentions', Name: 'db', Sources, ...fields })
  return { type: 'ConfigEntry', body: { Op, Entry } }
}

const rowsOf = (txn: ReadTxn) => [
  ...(['intentions', 'config-entries', 'index'] as const).map((table) => [...txn.prefix(table, '')]),
  intentionsTo(txn, 'db'),
]

test('many intentions are applied in steps, with the rows of one step, and readers see none of it before the end', () => {
  const [store, plain] = [makeStore(memoryRows()), memoryRows()]
  for (const [n, each] of [command('upsert', 'a'), command('upsert', 'b'), command('delete', '')].entries()) {
    const before = store.read((txn) => intentionsTo(txn, 'db')[0])
    let steps = 0
    for (const _ of store.applyInSlices(n + 1, each)!) {
      steps++
      assert.equal(
        store.read((txn) => intentionsTo(txn, 'db')[0]),
        before,
      )
    }
    assert.ok(steps >= 4)
    plain.write((txn) => applyCommand(txn, n + 1, each))
    assert.deepEqual(store.read(rowsOf), plain.read(rowsOf))
  }
})

test('a large entry that is refused, or whose index is stale, changes nothing', () => {
  const store = makeStore(memoryRows())
  const refused = command('upsert', 'a', { JWT: { Providers: [{ Name: 'missing' }] } })
  const commits = [refused, command('upsert-cas', 'a', { ModifyIndex: 9 })].map((each, n) =>
    drain(store.applyInSlices(n + 1, each)!),
  )
  assert.deepEqual(
    commits.map(({ result, changes }) => [result.kind, changes]),
    [
      ['failed', []],
      ['bool', []],
    ],
  )
})
