import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Slices } from '../../base/slices.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { storedEntry } from '../../core/store/mesh/config-entry.ts'
import { makeStore } from '../../core/store/store.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import { ChunkAssembler } from '../../wire/raft/chunking.ts'
import { encodeCommand } from '../../wire/raft/command.ts'
import { ApplyError, applyEntry, startEntry } from './apply.ts'

const Paths = Array.from({ length: 20_000 }, (_, n) => ({ Path: `/${n}` }))
const Entry = completeEntry({ Kind: 'service-defaults', Name: 'web', Expose: { Paths } })
const data = encodeCommand({ type: 'ConfigEntry', body: { Op: 'upsert', Entry } })
const entry = { index: 1, term: 1, type: 'command', data, extensions: null } as const

test('a large config entry is decoded in steps', () => {
  const store = makeStore(memoryRows())
  assert.ok([...(startEntry(store, new ChunkAssembler(), entry) as Slices<unknown>)].length >= 10)
  assert.deepEqual(
    store.read((txn) => storedEntry(txn, Entry)),
    { ...Entry, CreateIndex: 1, ModifyIndex: 1 },
  )
})

test('one that is damaged near its end is unreadable, and changes nothing', () => {
  const store = makeStore(memoryRows())
  const damaged = { ...entry, data: Uint8Array.from(data).fill(0xc1, data.length - 100) }
  assert.throws(() => applyEntry(store, new ChunkAssembler(), damaged), ApplyError)
  assert.equal(store.applied, 0)
})
