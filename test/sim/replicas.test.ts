/**
 * Random sequences of all commands give the same results and state whether they are applied at once, in slices of any
 * size, after a snapshot and restore at any point, or after an exception at any write has been rolled back.
 * PROCONSUL_REPLICA_SEED and PROCONSUL_REPLICA_SEEDS select other runs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoryRows } from '../../src/core/store/engine/memory.ts'
import { sessionKey, sessionPrefix, TABLES } from '../../src/core/store/engine/tables.ts'
import { makeStore, type Store } from '../../src/core/store/store.ts'
import { KEEP_LISTED_SERVICES } from '../../src/model/cluster/system-metadata.ts'
import type { Command, Result } from '../../src/model/command.ts'
import { completeEntry } from '../../src/model/config-entries/config-entry.ts'
import { CommandGenerator } from '../interop/log/fixture.ts'
import { digestsOf, fromLog, REPLICATED, restore, stateOf, unslicedStore } from './replicas/replica.ts'
import { COMMAND_TYPES, initialCommands, MIXTURES } from './watchers/commands.ts'

const FIRST_SEED = Number(process.env.PROCONSUL_REPLICA_SEED ?? 1)
const SEEDS = Number(process.env.PROCONSUL_REPLICA_SEEDS ?? 96)
const COMMANDS = 80
const COMPARED_EVERY = SEEDS === 1 ? 1 : 5

const BUG = new TypeError('injected bug')
/** The write at which this reaches 0 throws. */
let writesUntilBug = 0
for (const table of Object.values(TABLES) as { key(row: unknown): string }[]) {
  const { key } = table
  table.key = (row) => {
    if (--writesUntilBug === 0) throw BUG
    return key(row)
  }
}

/** Applies the command with a bug and, if that struck, checks the rollback and applies it again. */
function applyAfterBug(store: Store, index: number, command: Command, writes: number, covered: Set<string>): Result {
  const [applied, before] = [store.applied, structuredClone(stateOf(store))]
  writesUntilBug = writes
  try {
    return store.apply(index, fromLog(command)).result
  } catch (error) {
    assert.equal(error, BUG)
  } finally {
    writesUntilBug = 0
  }
  covered.add('rollback')
  assert.deepEqual([store.applied, structuredClone(stateOf(store))], [applied, before])
  return store.apply(index, fromLog(command)).result
}

/** A leader draws a new ID for each session. */
function reusesSessionId(store: Store, { type, body }: Command): boolean {
  if (type !== 'Session' || body.Op !== 'create') return false
  const { ID } = body.Session
  const traces = store.read((txn) => [
    txn.get('sessions', sessionKey(ID)),
    ...txn.by('session-checks-by-session', sessionPrefix(ID)),
  ])
  return traces.some(Boolean)
}

function run(seed: number, covered: Set<string>): void {
  const gen = new CommandGenerator(seed, '1.16.4')
  const slicing = () => ({ unitsAtOnceMax: 1 + gen.int(40), unitsPerSlice: 1 + gen.int(40) })
  const slicedStore = () => makeStore(memoryRows({ entriesMin: 1 + gen.int(4), reclaimPerWrite: 1 }), slicing())
  const [plain, sliced, restored, failing] = [unslicedStore(), slicedStore(), slicedStore(), slicedStore()]
  const initial = initialCommands(gen)
  const restoreChance = gen.one([0.03, 0.3])
  for (gen.index = 2; gen.index < COMMANDS; gen.index++) {
    const { index } = gen
    const made = initial.shift() ?? plain.read((txn) => gen.one(MIXTURES[seed % MIXTURES.length]!)(gen, txn))
    if (reusesSessionId(plain, made)) continue
    const command = { ...made, stamp: { time: 1000 * index, accessor: '' } }
    try {
      const { result } = plain.apply(index, fromLog(command))
      if (result.kind !== 'failed') covered.add(command.type)
      let outcome = sliced.start(index, fromLog(command))
      while (!('result' in outcome)) {
        covered.add('slices')
        // A snapshot between two slices has the state before the command.
        if (gen.chance(restoreChance / 4)) restore(sliced, restored)
        outcome = outcome.next().value ?? outcome
      }
      assert.deepEqual(outcome.result, result)
      if (gen.chance(restoreChance)) restore(restored)
      assert.deepEqual(restored.apply(index, fromLog(command)).result, result)
      if (gen.chance(0.15))
        assert.deepEqual(applyAfterBug(failing, index, command, 1 + gen.int(gen.one([3, 20])), covered), result)
      else failing.apply(index, fromLog(command))
      if ((COMMANDS - 1 - index) % COMPARED_EVERY !== 0) continue
      const expected = stateOf(plain)
      for (const store of [sliced, failing]) assert.deepEqual(stateOf(store), expected)
      assert.deepEqual(stateOf(restored, REPLICATED), stateOf(plain, REPLICATED))
      if (index < COMMANDS - 1) continue
      assert.deepEqual(digestsOf(restored), digestsOf(plain))
      restore(restored, restored, false)
      assert.deepEqual(digestsOf(restored), digestsOf(plain), 'after a snapshot that was taken beside Consul')
    } catch (cause) {
      throw new Error(`seed ${seed}, ${command.type} at index ${index}`, { cause })
    }
  }
}

test('replicas agree however they apply the log', () => {
  const covered = new Set<string>()
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) run(seed, covered)
  if (SEEDS >= 96)
    assert.deepEqual(
      [...COMMAND_TYPES, 'slices', 'rollback'].filter((each) => !covered.has(each)),
      [],
    )
})

test("keeping the settings of listed services changes no virtual IP, and ends in Consul's mappings", () => {
  const marks = new Set<string | undefined>()
  const mappings = (store: Store) => store.read((txn) => [...txn.prefix('gateway-services', '')])
  const settings = (store: Store) => mappings(store).map((row) => ({ ...row, CreateIndex: 0, ModifyIndex: 0 }))
  const Services = ['*', 'web', 'api'].map((Name) => ({ Name, CAFile: Name }))
  const Entry = completeEntry({ Kind: 'terminating-gateway', Name: 'out', Services })
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const gen = new CommandGenerator(seed, '1.16.4')
    const [consul, ours] = [unslicedStore(), unslicedStore()]
    const initial: Command[] = [...initialCommands(gen), { type: 'ConfigEntry', body: { Op: 'upsert', Entry } }]
    const flag = { Key: KEEP_LISTED_SERVICES, Value: 'true', CreateIndex: 0, ModifyIndex: 0 }
    for (gen.index = 2; gen.index < 2 * COMMANDS; gen.index += 2) {
      const command = initial.shift() ?? consul.read((txn) => gen.one(MIXTURES[1]!)(gen, txn))
      for (const store of [consul, ours]) store.apply(gen.index, fromLog(command))
      if (!gen.chance(0.15)) continue
      for (const { inConsul } of mappings(ours)) marks.add(inConsul)
      restore(ours)
      const Op = gen.one(['upsert', 'upsert', 'delete'] as const)
      ours.apply(gen.index + 1, { type: 'SystemMetadata', body: { Op, Entry: flag } })
      const tables = ['services', 'service-virtual-ips', 'free-virtual-ips'] as const
      assert.deepEqual(stateOf(ours, tables), stateOf(consul, tables), `seed ${seed}`)
      if (Op === 'delete') assert.deepEqual(settings(ours), settings(consul), `seed ${seed}`)
    }
  }
  if (SEEDS >= 96) assert.equal(marks.size, 3)
})
