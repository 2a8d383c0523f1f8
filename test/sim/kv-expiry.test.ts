/**
 * Expiring keys under elections, restarts, restores and wrong clocks, in virtual time (support/expiry-model.ts).
 * PROCONSUL_EXPIRY_SEEDS=1000 makes a long run.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { expiryClock } from '../../src/core/store/kv/expiry-clock.ts'
import type { KVOp } from '../../src/model/kv/kv.ts'
import { aRegistration, aSession } from '../support/cluster.ts'
import { ExpiryModel, type KeyWrite } from '../support/expiry-model.ts'
import { sized } from '../support/gate.ts'

const SEEDS = Number(process.env.PROCONSUL_EXPIRY_SEEDS ?? sized({ full: 6, gate: 2 }))
const SESSION = '00000000-0000-4000-8000-000000000001'
const OPS: KVOp[] = ['set', 'set', 'set', 'set', 'set', 'cas', 'cas', 'lock', 'unlock', 'delete']
const DAY_MS = 86_400_000

function pick<T>({ random }: ExpiryModel, choices: readonly T[]): T {
  return choices[random.int(choices.length)]!
}

/** Few keys and values, and durations around the time between two writes, so that renewals race with the expiry. */
function randomWrite(model: ExpiryModel): KeyWrite {
  const { random } = model
  const folder = pick(model, ['a/', 'b/'])
  if (random.int(150) === 0) return { op: 'delete-tree', entry: { Key: folder } }
  const op = pick(model, OPS)
  const isSlow = random.int(40) === 0
  const Key = folder + (isSlow ? `slow${random.int(20)}` : random.int(5))
  const ModifyIndex = pick(model, model.servers).store.read((txn) => txn.get('kvs', Key)?.ModifyIndex ?? 0)
  const entry = { Key, ModifyIndex, Session: SESSION, Value: random.int(4) === 0 ? Uint8Array.of(1) : null }
  const expires = op !== 'delete' && random.int(5) > 0
  return { op, entry, expireAfterMs: expires ? pick(model, isSlow ? [5_000, 15_000] : [1, 30, 200, 700]) : undefined }
}

function traffic(model: ExpiryModel): void {
  const { random } = model
  for (let count = random.int(8) - 5; count > 0; count--) {
    model.write(...Array.from({ length: random.int(5) === 0 ? 3 : 1 }, () => randomWrite(model)))
  }
  if (random.int(100) === 0) pick(model, model.servers).skew = (random.float() - 0.5) * 400 * DAY_MS
  if (random.int(200) > 0) return
  const Session = aSession({ ID: SESSION, Node: 'n', Behavior: pick(model, ['release', 'delete'] as const) })
  model.propose({ type: 'Register', body: aRegistration({ Node: 'n' }) })
  for (const Op of ['destroy', 'create'] as const) model.propose({ type: 'Session', body: { Op, Session } })
}

function put(model: ExpiryModel, Key: string, expireAfterMs?: number): void {
  model.write({ op: 'set', entry: { Key }, expireAfterMs })
}

suite('expiring keys in a model of a cluster', () => {
  test('under all faults: none expires early, all expire in the end, and older servers keep the same entries', () => {
    let [expired, conflicts] = [0, 0]
    for (let seed = 1; seed <= SEEDS; seed++) {
      const model = new ExpiryModel(seed)
      let backup = model.save(model.servers[0]!)
      model.run(30_000, () => {
        traffic(model)
        const server = pick(model, model.servers)
        const fault = model.random.int(1_500)
        if (fault < 5 || (model.leader === undefined && fault < 100)) model.elect(server)
        else if (fault < 7) model.depose()
        else if (fault < 9) model.restart(server)
        else if (fault < 13) backup = model.save(server)
        else if (fault < 14) model.restore(backup)
        else if (fault < 20) model.pace = pick(model, [0.02, 0.2, 1])
        else if (fault < 30) model.assertConverged()
      })
      model.elect(model.servers[0]!)
      model.pace = 1
      model.run(28_000)
      model.assertConverged()
      assert.deepEqual(model.expiringKeys(), [], `seed ${seed}`)
      for (const { store, core } of model.servers)
        assert.deepEqual([store.read(expiryClock), core.size()], [undefined, 0])
      expired += model.lateness.length
      conflicts += model.conflicts
    }
    assert.ok(expired > 50 * SEEDS && conflicts > 5 * SEEDS, `${expired} keys expired, with ${conflicts} conflicts`)
  })

  test('under a stable leader, no key is a second late, however the wall clocks jump', () => {
    const model = new ExpiryModel(1)
    model.run(60_000, () => traffic(model))
    assert.ok(model.lateness.length > 100)
    assert.ok(Math.max(...model.lateness) < 300, `${Math.max(...model.lateness)} ms late`)
  })

  test('elections do not start a deadline over', () => {
    const model = new ExpiryModel(1)
    model.pace = 1
    put(model, 'k', 20_000)
    for (let term = 0; term < 90; term++) {
      model.run(250)
      model.elect(model.servers[term % 3]!)
    }
    assert.deepEqual(model.keys(), [])
  })

  test('a single server that restarts every five seconds still expires a key of a minute', () => {
    const model = new ExpiryModel(1, 1)
    const server = model.servers[0]!
    put(model, 'k', 60_000)
    for (let start = 0; start < 17; start++) {
      model.run(5_000)
      if (start % 2 === 0) model.save(server)
      model.elect(model.restart(server))
    }
    assert.deepEqual(model.keys(), [])
  })

  test('a restored key lives for the time that it had left, even in a cluster whose clock is far ahead', () => {
    const source = new ExpiryModel(1, 1)
    put(source, 'k', 30_000)
    source.run(20_000)
    const target = new ExpiryModel(2)
    put(target, 'other', DAY_MS)
    target.run(100_000)
    target.restore(source.save(source.servers[0]!))
    target.run(9_900)
    assert.deepEqual(target.keys(), ['k'])
    target.run(11_000)
    assert.deepEqual(target.keys(), [])
  })

  test('keys that are due together are deleted in small batches, around those that are renewed at the last moment', () => {
    const model = new ExpiryModel(1, 1)
    model.pace = 1
    const keys = Array.from({ length: 3_000 }, (_, at) => `k/${at}`)
    for (const key of keys) put(model, key, 1_000)
    model.run(1_000)
    const renewed = keys.filter((_, at) => at % 100 === 0)
    // Proposed before the deletions, but not yet applied when the leader chooses the keys.
    model.pace = 0
    for (const key of renewed) put(model, key, DAY_MS)
    model.run(30)
    model.pace = 1
    model.run(900)
    assert.deepEqual(model.keys().sort(), renewed.sort())
    assert.ok(model.conflicts > 0)
    assert.equal(model.largestBatch, 256)
  })

  test('a plain put that follows a pending expiring one protects the key', () => {
    const model = new ExpiryModel(1, 1)
    model.pace = 0
    put(model, 'k', 1)
    put(model, 'k')
    model.pace = 1
    model.run(100)
    assert.equal(model.servers[0]!.store.read((txn) => txn.get('kvs', 'k'))?.ModifyIndex, 2)
  })

  test('a tree delete frees the deadlines of its keys', () => {
    const model = new ExpiryModel(1)
    for (let at = 0; at < 10; at++) put(model, `k/${at}`, DAY_MS)
    put(model, 'other', DAY_MS)
    model.write({ op: 'delete-tree', entry: { Key: 'k/' } })
    put(model, 'k/1', DAY_MS)
    model.run(1_000)
    assert.deepEqual(
      model.servers.map(({ core }) => core.size()),
      [2, 2, 2],
    )
  })
})
