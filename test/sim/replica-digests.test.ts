/** The digests by which servers are compared: equal for equal states, also if Consul wrote one, and otherwise not. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TABLES } from '../../src/core/store/engine/tables.ts'
import type { Store } from '../../src/core/store/store.ts'
import { StateReader } from '../../src/wire/archive/snapshot.ts'
import { decodeCommand } from '../../src/wire/raft/command.ts'
import { readRecorded } from '../interop/log/recorded.ts'
import { digestsOf, unslicedStore } from './replicas/replica.ts'

function loaded(state: string): Store {
  const store = unslicedStore()
  store.restore(1, (txn) => {
    const reader = new StateReader(txn)
    reader.push(Buffer.from(state, 'base64'))
    reader.finish()
  })
  return store
}

const differing = (a: Store, b: Store) => {
  const [one, other] = [digestsOf(a), digestsOf(b)]
  return Object.keys(one).filter((table) => one[table] !== other[table])
}

test("a server that installed Consul's snapshot has the digests of one that applied the log", () => {
  for (const [number, { log, state }] of readRecorded().entries()) {
    const replayed = unslicedStore()
    for (const [index, bytes] of log) {
      const command = decodeCommand(Buffer.from(bytes, 'base64'))
      assert.ok(command.type !== 'Opaque')
      replayed.apply(index, command)
    }
    // Unlike a leader, the recordings reuse the IDs of sessions, which revives the links that were left behind.
    const tables = differing(replayed, loaded(state)).filter((table) => table !== 'session-checks')
    assert.deepEqual(tables, [], `recording ${number}`)
  }
})

test('a missing row or a changed index changes the digest of its table', () => {
  const seen = new Set<string>()
  for (const { state } of readRecorded()) {
    const whole = loaded(state)
    for (const table of ['kvs', 'nodes', 'services', 'checks', 'sessions', 'acl-tokens', 'config-entries'] as const) {
      const [row] = whole.read((txn) => [...txn.prefix(table, '')])
      if (row === undefined || seen.has(table)) continue
      seen.add(table)
      const changed = 'Service' in row ? { Service: { ...row.Service, ModifyIndex: 1e9 } } : { ModifyIndex: 1e9 }
      for (const isMissing of [true, false]) {
        const damaged = unslicedStore()
        damaged.restore(1, (txn) => {
          new StateReader(txn).push(Buffer.from(state, 'base64'))
          if (isMissing) txn.delete(table, (TABLES[table].key as (row: object) => string)(row))
          else txn.put(table, { ...row, ...changed } as typeof row)
        })
        assert.ok(differing(whole, damaged).includes(table), table)
      }
    }
  }
  assert.equal(seen.size, 7)
})
