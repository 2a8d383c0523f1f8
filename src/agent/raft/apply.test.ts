import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Entry } from '../../core/raft/messages.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { drain } from '../../core/store/engine/slices.ts'
import { makeStore } from '../../core/store/store.ts'
import { sampleCheck } from '../../core/store/testing/samples.ts'
import type { Command } from '../../model/command.ts'
import { ChunkAssembler } from '../../wire/raft/chunking.ts'
import { encodeCommand } from '../../wire/raft/command.ts'
import { startEntry } from './apply.ts'

function registration(index: number, checks: number): Entry {
  const Checks = Array.from({ length: checks }, (_, n) => sampleCheck('n', `c${n}`))
  const command = { type: 'Register', body: { Node: 'n', Address: '10.0.0.1', Checks } } as unknown as Command
  return { type: 'command', index, term: 1, data: encodeCommand(command), extensions: null }
}

test('a small command is applied at once, and a large one in the tick after its decoding', () => {
  const [store, chunks] = [makeStore(memoryRows()), new ChunkAssembler()]
  startEntry(store, chunks, registration(1, 10))
  assert.equal(store.count('checks'), 10)
  const slices = startEntry(store, chunks, registration(2, 1000))!
  assert.ok(!('kind' in slices))
  assert.equal(slices.next().done, false)
  assert.deepEqual([store.applied, store.count('checks')], [1, 10])
  drain(slices)
  assert.deepEqual([store.applied, store.count('checks')], [2, 1000])
})
