/** A copy of the state is indistinguishable from the original, also after both have applied further entries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { randomCommands, type Step } from '../../../../test/interop/log/commands.ts'
import {
  GATEWAYS,
  METHODS,
  NODES,
  PEERS,
  POLICIES,
  QUERIES,
  ROLES,
  RULES,
  SECRETS,
  SERVICES,
} from '../../../../test/interop/log/fixture.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { methods } from '../../../core/methods/index.ts'
import type { Read } from '../../../core/methods/table.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { INDEX_NAMES, TABLE_NAMES } from '../../../core/store/engine/tables.ts'
import { makeStore, type Store } from '../../../core/store/store.ts'
import { sampleEntry } from '../../../core/store/testing/samples.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import { readState } from '../../../wire/archive/snapshot.ts'
import { NEWER, PEERED, sampleRows } from '../../../wire/archive/states.testing.ts'
import { Encoded } from '../../../wire/msgpack/msgpack.ts'
import { ChunkAssembler, splitCommand } from '../../../wire/raft/chunking.ts'
import { encodeCommand } from '../../../wire/raft/command.ts'
import { applyEntry } from '../../raft/apply.ts'
import { exportState, importState, type ReplicatedState } from './state-copy.ts'

const SEEDS = Number(process.env.SEEDS ?? 12)

/** A low limit, so that tree deletes leave ranges that are not reclaimed yet. */
function emptyState(): ReplicatedState {
  return { store: makeStore(memoryRows({ entriesMin: 2, reclaimPerWrite: 1 })), chunks: new ChunkAssembler() }
}

function apply({ store, chunks }: ReplicatedState, steps: readonly Step[]) {
  return steps.map(({ index, command }) =>
    applyEntry(store, chunks, { type: 'command', index, term: 1, data: encodeCommand(command), extensions: null }),
  )
}

/** Every table and secondary index. */
function contents(store: Store) {
  return store.read((txn) => ({
    applied: store.applied,
    tables: TABLE_NAMES.map((name) => [name, [...txn.prefix(name, '')]]),
    indexes: INDEX_NAMES.map((name) => [name, [...txn.by(name, '')]]),
  }))
}

/** Each has the arguments of all read methods at once. */
const ARGUMENTS = [...SERVICES, ...GATEWAYS].map((name, n) => ({
  Datacenter: 'dc1',
  Node: NODES[n % NODES.length],
  ServiceName: name,
  Services: [],
  Name: name,
  Gateway: name,
  Key: ['', 'a', 'a/'][n % 3],
  Prefix: ['', 'a', 'a/'][n % 3],
  State: n % 2 === 0 ? 'any' : 'critical',
  Kind: 'service-intentions',
  ServiceKind: '',
  Connect: n % 4 === 1,
  PeerName: n % 5 === 4 ? PEERS[0] : '',
  TokenID: SECRETS[n % SECRETS.length],
  TokenIDType: 'secret',
  PolicyIDs: POLICIES,
  RoleIDs: ROLES,
  AuthMethodName: METHODS[n % 3],
  BindingRuleID: RULES[n % 3],
  QueryID: QUERIES[n % 3],
  After: '',
  AfterKey: '',
  Separator: '',
  Size: 2,
  At: 10 * n,
  Recurse: n % 2 === 0,
}))

/** The results of all read methods, with their indexes. */
function reads(store: Store): unknown[] {
  return Object.entries(methods).flatMap(([name, method]) =>
    (method.kind === 'read' ? ARGUMENTS : []).map((args) => {
      try {
        return [name, store.read((txn) => (method as Read<Method>).run(txn, args as Args<Method>, allowAll))]
      } catch (error) {
        assert.ok(error instanceof ConsulError, `${name}: ${error}`)
        return [name, error.message]
      }
    }),
  )
}

test('a copy has the same rows, reads and command results as the original', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const steps = randomCommands(seed, 160)
    const original = emptyState()
    apply(original, steps.slice(0, 100))
    const before = { contents: contents(original.store), reads: reads(original.store) }
    const exported = exportState(original)
    const results = apply(original, steps.slice(100))

    const copy = await importState(exported)
    assert.deepEqual({ contents: contents(copy.store), reads: reads(copy.store) }, before, `seed ${seed}`)
    assert.deepEqual(apply(copy, steps.slice(100)), results, `seed ${seed}`)
    assert.deepEqual(contents(copy.store), contents(original.store), `seed ${seed}`)
    assert.deepEqual(reads(copy.store), reads(original.store), `seed ${seed}`)
  }
})

test("copies Consul's snapshots, and values that this version does not interpret", async () => {
  const sample = sampleRows()
  sample.write((txn) => txn.put('unknown-records', { Place: 0, Type: 99, Leads: false, Data: new Encoded([0x80]) }))
  const stores = [makeStore(sample)]
  for (const files of [NEWER, PEERED]) {
    const { store } = emptyState()
    const replacement = store.replace()
    replacement.commit((await readState(ReadableStream.from([files['state.bin']!]), replacement.txn)).lastIndex)
    stores.push(store)
  }
  for (const store of stores) {
    const copy = await importState(exportState({ store, chunks: new ChunkAssembler() }))
    assert.deepEqual(contents(copy.store), contents(store))
  }
})

test('a copy completes a command of which the original had received a part', async () => {
  const DirEnt = sampleEntry('large', { Value: new Uint8Array(600_000).fill(7) })
  const parts = splitCommand(encodeCommand({ type: 'KVS', body: { Op: 'set', DirEnt } }), 5n)
  const [first, second] = parts.map((part, n) => ({ type: 'command' as const, index: n + 1, term: 3, ...part }))
  const original = emptyState()
  applyEntry(original.store, original.chunks, first!)
  const { store, chunks } = await importState(exportState(original))
  applyEntry(store, chunks, second!)
  assert.equal(store.read((txn) => txn.get('kvs', 'large'))?.Value?.length, 600_000)
})

test('a large state is sent in transferable chunks, and a released export replaces nothing', async () => {
  const original = emptyState()
  original.store.restore(7, (txn) => {
    for (let n = 0; n < 20_000; n++) txn.put('kvs', sampleEntry(`key/${n}`, { Value: Uint8Array.of(n) }))
  })
  const sent = Array.from(exportState(original), (chunk) =>
    structuredClone(chunk, { transfer: [chunk.buffer as ArrayBuffer] }),
  )
  assert.ok(sent.length > 1)
  const target = emptyState()
  await importState(sent, target)
  assert.deepEqual([target.store.count('kvs'), target.store.lastRestore], [20_000, { at: 7 }])

  const exported = exportState(original)
  function* releasedEarly() {
    for (const chunk of exported) {
      exported.release()
      yield chunk
    }
  }
  await assert.rejects(importState(releasedEarly(), target), /ended before its last chunk/)
  assert.equal(target.store.count('kvs'), 20_000)
})
