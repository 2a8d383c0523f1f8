/**
 * Applies random log commands to Proconsul's store and to Consul servers. Their snapshots and their responses to reads
 * must match. Each run takes a minute, and has a new seed except in the gate. PROCONSUL_LOG_SEED repeats a run and
 * PROCONSUL_LOG_SECONDS extends it. Without Consul, test/e2e/storage/recorded-log.test.ts checks against a recording.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { INTENDED_DIFFERENCES } from '../../../src/model/intended-differences.ts'
import { sized } from '../../support/gate.ts'
import { missing } from '../../support/secured.ts'
import { shrink } from '../../support/shrink.ts'
import { applyAll } from './apply.ts'
import { randomCommands, type Step, shifted } from './commands.ts'
import { differences } from './compare.ts'
import type { Level } from './fixture.ts'
import { type Follower, startFollower } from './follower.ts'
import { readAll } from './reads.ts'
import { textOf, withoutZeroValues } from './records.ts'

const SECONDS = Number(process.env.PROCONSUL_LOG_SECONDS ?? 60)
const SEED = Number(process.env.PROCONSUL_LOG_SEED ?? sized({ full: Date.now() % 1e9, gate: 1 }))
const LENGTH = 60
/** Reads whose index in Consul misses some changes, so that ours may be higher (core/store/read-indexes.ts). */
const MISSED_CHANGES =
  /^\/v1\/((catalog|health)\/(service|connect|ingress)|kv\/a|discovery-chain|internal\/ui\/gateway-services-nodes)\//

/** Tries sequences until the time is up. If one differs, fails with its shortest form that still does. */
async function fuzz(level: Level, share: number, differ: (steps: readonly Step[]) => Promise<string[]>): Promise<void> {
  const end = performance.now() + SECONDS * 1000 * share
  let seed = SEED
  for (; performance.now() < end; seed++) {
    const steps = randomCommands(seed, LENGTH, level)
    if ((await differ(steps)).length === 0) continue
    const shortest = await shrink(steps, async (fewer) => (await differ(fewer)).length > 0)
    const lines = shortest.map(
      ({ index, command }) => `${index} ${command.type} ${textOf(withoutZeroValues(command.body))}`,
    )
    assert.fail(`seed ${seed}:\n${lines.join('\n')}\n\n${(await differ(shortest)).join('\n')}`)
  }
  process.stdout.write(`${seed - SEED} sequences from seed ${SEED} on, as at Consul ${level}\n`)
}

for (const [level, share] of [
  ['1.16.4', 0.5],
  ['1.8.7', 0.2],
] as const) {
  const skip = missing(level)
  suite(`a random log on Consul ${level}`, { skip, timeout: SECONDS * 1000 + 300_000 }, () => {
    test('gives the same state as on Proconsul', async () => {
      const follower = await startFollower(level)
      try {
        await fuzz(level, share, async (given) => {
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

suite('followers with the same log', { skip: missing('1.16.4'), timeout: SECONDS * 1000 + 300_000 }, () => {
  test('respond identically to reads', async () => {
    const followers: Follower[] = []
    try {
      for (const kind of ['ours', '1.16.4'] as const) followers.push(await startFollower(kind))
      await fuzz('1.16.4', 0.3, async (given) => {
        const [base, same] = await Promise.all(followers.map((each) => each.reset()))
        assert.equal(base, same)
        const steps = shifted(given, base!)
        await Promise.all(followers.map((each) => each.apply(steps)))
        await Promise.all(followers.map((each) => each.applied()))
        const [ours, theirs] = await Promise.all(followers.map(({ agent }) => readAll(agent)))
        const isMigrated = steps.some(({ command }) => command.type === 'Intention' && command.body.Op === 'delete-all')
        const hasDestination = theirs!.get('/v1/config/service-defaults')!.body.includes('"Destination"')
        const hasBinding = steps.some(
          ({ command }) => command.type === 'ConfigEntry' && command.body.Entry.Kind === 'bound-api-gateway',
        )
        return [...ours!]
          .filter(([path, response]) => {
            const expected = theirs!.get(path)!
            // Consul cannot compile discovery chains without a cluster ID, and Proconsul shows legacy intentions as
            // entries.
            if (expected.status === 500 || (!isMigrated && path.includes('intentions'))) return false
            if (hasDestination && INTENDED_DIFFERENCES.destinationIntentions.url.test(path)) return false
            if (hasBinding && INTENDED_DIFFERENCES.apiGatewayServices.url.test(path) && expected.body === '[]')
              return false
            const isLater = MISSED_CHANGES.test(path) && Number(response.index) > Number(expected.index)
            return textOf({ ...response, index: isLater ? expected.index : response.index }) !== textOf(expected)
          })
          .map(([path, response]) => `${path}\n  ours:   ${textOf(response)}\n  theirs: ${textOf(theirs!.get(path))}`)
      })
    } finally {
      await Promise.all(followers.map((each) => each.stop()))
    }
  })
})
