import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Entry } from '../../core/raft/messages.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import type { Command } from '../../model/command.ts'
import { ChunkAssembler } from '../../wire/raft/chunking.ts'
import { encodeCommand } from '../../wire/raft/command.ts'
import { Applier, type ApplierDeps } from './applier.ts'
import { Waiters } from './waiters.ts'

function setUp(isCaughtUp: boolean) {
  let now = 0
  const ticks: (() => void)[] = []
  const store = makeStore(memoryRows())
  const host = { now: () => now, soon: (run: () => void) => ticks.push(run) }
  const raft = { isCaughtUp: () => isCaughtUp }
  const deps = { host, raft, store, chunks: new ChunkAssembler(), restored: null } as unknown as ApplierDeps
  // Each entry takes 3 ms.
  const applier = new Applier(deps, { send() {} } as never, new Waiters(), { ...host, applied: () => (now += 3) })
  const entries = Array.from({ length: 40 }, (_, n): Entry => {
    const command = { type: 'Register', body: { Node: `n${n}`, Address: '10.0.0.1' } } as Command
    return { type: 'command', index: n + 1, term: 1, data: encodeCommand(command), extensions: null }
  })
  applier.commit(entries)
  return { applier, store, ticks, pass: (ms: number) => (now += ms) }
}

test('the log that a server finds at its start is applied in longer slices', () => {
  assert.equal(setUp(false).store.applied, 17)
})

test('a time slice ends with the entry that exceeds it', () => {
  const { applier, store, ticks, pass } = setUp(true)
  assert.equal(store.applied, 2)
  ticks.shift()!()
  assert.equal(store.applied, 4)
  assert.equal(applier.busyMs(), 12)
  while (ticks.length > 0) ticks.shift()!()
  assert.equal(store.count('nodes'), 40)
  pass(1000)
  assert.equal(applier.busyMs(), 120)
})
