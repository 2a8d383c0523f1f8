import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from '../../model/command.ts'
import { LogRoom } from './log-room.ts'

const entry = (bytes: number) => ({ DirEnt: { Value: new Uint8Array(bytes) } })
const put = (bytes: number) => ({ type: 'KVS', body: entry(bytes) }) as Command
const txn = (...sizes: number[]) => ({ type: 'Txn', body: { Ops: sizes.map((n) => ({ KV: entry(n) })) } }) as Command

test('while the log is overfull, only writes of large values wait, and not forever', async () => {
  const state = { now: 0, isOverfull: true }
  const reported: string[] = []
  const wake = (_: number, run: () => void) => {
    setImmediate(run)
    return () => {}
  }
  const room = new LogRoom({
    host: { now: () => state.now, wake },
    isOverfull: () => state.isOverfull,
    report: ({ name }) => void reported.push(name),
  })
  assert.equal(room.delay(put(1000), undefined), undefined)
  assert.equal(room.delay(txn(1000, 1000), undefined), undefined)
  const delay = room.delay(put(20_000), undefined)
  assert.ok(delay !== undefined)
  assert.equal(room.delay(txn(10_000, 10_000), 0), delay)
  assert.deepEqual(reported, ['raft_log_memory'])
  await delay

  state.now = 30_001
  assert.throws(() => room.delay(put(20_000), 0), { code: 'memory-full' })
  state.isOverfull = false
  assert.equal(room.delay(put(20_000), 0), undefined)
})
