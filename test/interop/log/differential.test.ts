/**
 * Commands of the log by chance, applied by our store and by real servers: their snapshots must say the same, and so
 * must what users read of the state. A minute each time, with another seed: PROCONSUL_LOG_SEED repeats one, and
 * PROCONSUL_LOG_SECONDS goes on longer. Without a real Consul, test/e2e/storage/recorded-log.test.ts holds us to what one did.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { missing } from '../../support/secured.ts'
import { applyAll } from './apply.ts'
import { randomCommands, type Step, shifted } from './commands.ts'
import { differences } from './compare.ts'
import type { Level } from './fixture.ts'
import { type Follower, startFollower } from './follower.ts'
import { readAll } from './reads.ts'
import { said, textOf } from './records.ts'
import { shrink } from './shrink.ts'

const SECONDS = Number(process.env.PROCONSUL_LOG_SECONDS ?? 60)
const SEED = Number(process.env.PROCONSUL_LOG_SEED ?? Date.now() % 1e9)
const LENGTH = 60

/** Goes through sequences until the time is up, or one differs: then the shortest that does is told. */
async function hunt(level: Level, share: number, differ: (steps: readonly Step[]) => Promise<string[]>): Promise<void> {
  const end = performance.now() + SECONDS * 1000 * share
  let seed = SEED
  for (; performance.now() < end; seed++) {
    const steps = randomCommands(seed, LENGTH, level)
    if ((await differ(steps)).length === 0) continue
    const shortest = await shrink(steps, async (fewer) => (await differ(fewer)).length > 0)
    const told = shortest.map(({ index, command }) => `${index} ${command.type} ${textOf(said(command.body))}`)
    assert.fail(`seed ${seed}:\n${told.join('\n')}\n\n${(await differ(shortest)).join('\n')}`)
  }
  process.stdout.write(`${seed - SEED} sequences from seed ${SEED} on, as at Consul ${level}\n`)
}

for (const [level, share] of [
  ['1.16.4', 0.5],
  ['1.8.7', 0.2],
] as const) {
  const skip = missing(level)
  suite(`the log of Consul ${level}`, { skip, timeout: SECONDS * 1000 + 300_000 }, () => {
    test('leads to the same state', async () => {
      const follower = await startFollower(level)
      try {
        await hunt(level, share, async (given) => {
          const steps = shifted(given, await follower.reset())
          await follower.apply(steps)
          return differences(applyAll(steps).state, await follower.state(), level)
        })
      } finally {
        await follower.stop()
      }
    })
  })
}

suite('servers that follow one log', { skip: missing('1.16.4'), timeout: SECONDS * 1000 + 300_000 }, () => {
  test('answer alike', async () => {
    const followers: Follower[] = []
    try {
      for (const kind of ['ours', '1.16.4'] as const) followers.push(await startFollower(kind))
      await hunt('1.16.4', 0.3, async (given) => {
        const [base, same] = await Promise.all(followers.map((each) => each.reset()))
        assert.equal(base, same)
        const steps = shifted(given, base!)
        await Promise.all(followers.map((each) => each.apply(steps)))
        await Promise.all(followers.map((each) => each.applied()))
        const [ours, theirs] = await Promise.all(followers.map(({ agent }) => readAll(agent)))
        const isMigrated = steps.some(({ command }) => command.type === 'Intention' && command.body.Op === 'delete-all')
        return [...ours!]
          .filter(([path, answer]) => {
            const told = theirs!.get(path)!
            // Without a name for itself, a cluster has no discovery chains there; ours shows rows of intentions as entries.
            if (told.status === 500 || (!isMigrated && path.includes('intentions'))) return false
            return textOf(answer) !== textOf(told)
          })
          .map(([path, answer]) => `${path}\n  ours:   ${textOf(answer)}\n  theirs: ${textOf(theirs!.get(path))}`)
      })
    } finally {
      await Promise.all(followers.map((each) => each.stop()))
    }
  })
})
