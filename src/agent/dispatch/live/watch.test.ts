/** Which results a watch adopts, whom it asks, and when. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { POLICIES } from '../../../core/live/policies.ts'
import { ConsulError } from '../../../model/errors.ts'
import { World } from '../../../sim/world.ts'
import { watchQuery } from './watch.ts'

type Outcome = { Index: number; KnownLeader?: boolean } | Error

/** Gives the outcomes to the successive reads. */
async function follow(consistent: boolean, outcomes: Outcome[]) {
  const reads: string[] = []
  const adopted: number[] = []
  const host = {
    now: () => 0,
    wake(_: number, run: () => void) {
      queueMicrotask(run)
      return () => {}
    },
  }
  const watch = watchQuery(host, consistent ? POLICIES.replication : POLICIES.background, {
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

test('each policy backs off as it declares', async () => {
  const expected = {
    alias: [0, 0, 0, 2_000, 4_000, 8_000],
    background: [1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000],
    cacheRefreshed: [100, 100, 100, 1_000, 2_000],
    replication: [1_000, 1_000, 1_000],
  }
  for (const [name, pauses] of Object.entries(expected)) {
    const world = new World()
    const times: number[] = []
    const watch = watchQuery(hostOf(world), POLICIES[name as keyof typeof expected], {
      read() {
        times.push(world.now)
        throw new Error('failed to list', { cause: new ConsulError('no-leader') })
      },
      onReply() {},
    })
    await world.run(600_000, () => times.length > pauses.length)
    watch.stop()
    assert.deepEqual(
      times.slice(1).map((at, i) => at - times[i]!),
      pauses,
      name,
    )
  }
})

test('a reply to a read that was restarted or stopped is ignored', async () => {
  const reads: PromiseWithResolvers<{ Index: number }>[] = []
  const adopted: number[] = []
  const watch = watchQuery(hostOf(new World()), POLICIES.background, {
    read: () => reads[reads.push(Promise.withResolvers()) - 1]!.promise,
    onReply: ({ Index }) => void adopted.push(Index),
  })
  watch.restart()
  reads[0]!.resolve({ Index: 1 })
  reads[1]!.resolve({ Index: 2 })
  await settle()
  watch.stop()
  reads[2]!.resolve({ Index: 3 })
  await settle()
  assert.deepEqual([adopted, reads.length], [[2], 3])
})

function hostOf(world: World) {
  return { now: () => world.now, wake: (at: number, run: () => void) => world.at(at, run) }
}

test('a server that fails only the reads that block is not asked in a busy loop', async () => {
  let reads = 0
  const pauses: number[] = []
  const host = {
    now: () => 0,
    wake(at: number) {
      pauses.push(at)
      return () => {}
    },
  }
  const watch = watchQuery(host, POLICIES.alias, {
    async read({ MinQueryIndex }) {
      if (++reads > 100) watch.stop()
      if (MinQueryIndex) throw new ConsulError('shutting-down')
      return { Index: 7 }
    },
    onReply() {},
  })
  await settle()
  assert.deepEqual({ reads, pauses }, { reads: 8, pauses: [2_000] })
})
