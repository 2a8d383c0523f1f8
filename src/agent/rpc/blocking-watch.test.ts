/** Which results a blocking query loop adopts, and whom it asks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { ConsulError } from '../../model/errors.ts'
import { watchBlocking } from './blocking-watch.ts'

type Outcome = { Index: number; KnownLeader?: boolean } | Error

/** Gives the outcomes to the successive reads. */
async function follow(consistent: boolean, outcomes: Outcome[]) {
  const reads: string[] = []
  const adopted: number[] = []
  const watch = watchBlocking({
    host: {
      now: () => 0,
      wake(_, run) {
        queueMicrotask(run)
        return () => {}
      },
    },
    consistent,
    read({ RequireConsistent, MinQueryIndex = 0 }) {
      const outcome = outcomes.shift()
      reads.push(`${RequireConsistent ? 'leader' : 'any'} ${MinQueryIndex}`)
      return new Promise<{ Index: number }>((resolve, reject) => {
        if (outcome instanceof Error) reject(outcome)
        else if (outcome !== undefined) resolve(outcome)
      })
    },
    onReply: ({ Index }) => void adopted.push(Index),
    onError() {},
  })
  await settle()
  watch.stop()
  return { reads, adopted }
}

test('an older result is adopted only from the leader, also after an error', async () => {
  const noLeader = new ConsulError('no-leader')
  const outcomes = [{ Index: 9 }, noLeader, { Index: 4 }, noLeader, { Index: 12, KnownLeader: false }, { Index: 5 }]
  assert.deepEqual(await follow(false, outcomes), {
    reads: ['any 0', 'any 9', 'any 0', 'leader 0', 'any 0', 'leader 0', 'any 5'],
    adopted: [9, 5],
  })
})

test('a consistent watch reads again when Consul ends its query with the result from before a restore', async () => {
  assert.deepEqual(await follow(true, [{ Index: 9 }, { Index: 9 }, { Index: 4 }]), {
    reads: ['leader 0', 'leader 9', 'leader 0', 'leader 4'],
    adopted: [9, 9, 4],
  })
})
