/**
 * Replays commands that Consul 1.16.4 applied. Our resulting state must equal its snapshot record for record, and so
 * must our re-encoding of that snapshot. test/interop/log/differential.test.ts does the same with other commands
 * against a live Consul.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { memoryRows } from '../../../src/core/store/engine/memory.ts'
import { makeStore } from '../../../src/core/store/store.ts'
import { encodeState, StateReader } from '../../../src/wire/archive/snapshot.ts'
import { applyBytes } from '../../interop/log/apply.ts'
import { differences } from '../../interop/log/compare.ts'
import { readRecorded } from '../../interop/log/recorded.ts'

suite('a log that Consul 1.16.4 applied', () => {
  for (const [n, { log, state }] of readRecorded().entries()) {
    const theirs = Buffer.from(state, 'base64')

    test(`produces the same state (${n + 1})`, () => {
      const entries = log.map(([index, bytes]) => ({ index, bytes: Buffer.from(bytes, 'base64') }))
      assert.deepEqual(differences(applyBytes(entries).state, theirs), [])
    })

    test(`has a snapshot that round-trips (${n + 1})`, () => {
      const store = makeStore(memoryRows())
      store.restore(1, (txn) => {
        const reader = new StateReader(txn)
        reader.push(theirs)
        reader.finish()
      })
      const again = Buffer.concat([...encodeState(store.snapshot().rows, 1, [], false)])
      assert.deepEqual(differences(again, theirs), [])
    })
  }
})
