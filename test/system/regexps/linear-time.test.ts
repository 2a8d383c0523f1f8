/**
 * Every regular expression of the product matches in linear time. recheck proves this with an automaton. For
 * lookarounds, backreferences and large patterns it searches for a slow input instead, with a fixed seed and counting
 * steps, so the result does not depend on the machine. Users' patterns are another matter: see
 * src/base/regexp/regexp.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { check, type Parameters } from 'recheck'
import { type FoundRegexp, findRegexps, literalsIn } from './find-regexps.ts'

// By default it prefers Java, whose start and warm-up cost more than the check.
const HAS_NATIVE = process.arch === 'x64' || process.platform === 'darwin'
process.env.RECHECK_BACKEND = HAS_NATIVE ? 'native' : 'pure'

const DETERMINISTIC: Parameters = {
  randomSeed: 1,
  timeout: null,
  seedingTimeout: null,
  incubationTimeout: null,
  attackTimeout: null,
  // Skips the confirmation with Node.js, which measures time.
  recallTimeout: -1,
  // A quadratic pattern takes over 100 million steps on such a text.
  maxAttackStringSize: 30_000,
  attackLimit: 20_000_000,
}

async function problemsOf(found: readonly FoundRegexp[]): Promise<string[]> {
  const problems: string[] = []
  for (const [text, same] of Map.groupBy(found, ({ source, flags }) => `/${source}/${flags}`)) {
    const result = await check(same[0]!.source, same[0]!.flags, DETERMINISTIC)
    if (result.status === 'safe') continue
    const reason =
      result.status === 'unknown'
        ? `cannot be checked: ${JSON.stringify(result.error)}`
        : `takes ${result.complexity.summary} time on ${result.attack.pattern}`
    problems.push(`${same.map(({ where }) => where).join(', ')}: ${text} ${reason}`)
  }
  return problems
}

test('the check finds quadratic patterns, also with lookarounds', async () => {
  const source = String.raw`const half: number = 4 / 2 / 1
    export const all = [/^a+$/, /0+$/, /^(?=.*:)[\d:]+(?:\d+\.\d)?$/i]`
  const problems = await problemsOf(literalsIn('sample.ts', source))
  assert.deepEqual(
    problems.map((problem) => problem.split(' takes ')[0]),
    ['sample.ts:2: /0+$/', String.raw`sample.ts:2: /^(?=.*:)[\d:]+(?:\d+\.\d)?$/i`],
  )
})

test('all regular expressions in src match in linear time', async () => {
  const found = await findRegexps()
  assert.ok(
    found.some(({ where }) => where === 'src/core/mesh/ids.ts'),
    'finds those that are built',
  )
  assert.deepEqual(
    await problemsOf(found),
    [],
    'src/base/text/trim.ts and src/base/text/pem.ts replace the usual suspects',
  )
})
