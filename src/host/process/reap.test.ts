import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { reapOrphans } from './reap.ts'

suite('orphaned zombies', () => {
  test('are reaped in the second scan, so Node’s own children never are', async () => {
    const scans = [
      [7, 8],
      [8, 9],
      [9, 7],
    ]
    const reaped: number[] = []
    await new Promise<void>((done) => {
      reapOrphans({
        ended: async () => new Map(scans.shift()!.map((pid) => [String(pid), pid])),
        reap: (pid) => reaped.push(pid),
        after: (_, run) => (scans.length === 0 ? done() : run()),
      })
    })
    assert.deepEqual(reaped, [8, 9])
  })
})
