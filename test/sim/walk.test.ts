/**
 * No sequence of ordinary operations harms a healthy service, or keeps an agent out of its cluster. A failure prints
 * its plan, which `npm run soak -- walk --logs --plan TEXT` replays.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sized } from '../support/gate.ts'
import { drawPlan } from './walk/draw.ts'
import { formatPlan, type Plan, parsePlan } from './walk/plan.ts'
import { REGRESSIONS } from './walk/regressions.ts'
import { simulate } from './walk/simulated.ts'

async function assertPasses(plan: Plan): Promise<string[]> {
  const lines: string[] = []
  const finding = await simulate(plan, { print: (line) => lines.push(line) })
  assert.equal(finding, undefined, [formatPlan(plan), ...lines, finding?.detail].join('\n'))
  return lines
}

for (const [title, text] of Object.entries(REGRESSIONS))
  test(title, async () => {
    const lines = await assertPasses(parsePlan(text))
    assert.doesNotMatch(lines.join('\n'), /skipped/)
  })

for (let seed = 1; seed <= sized({ full: 30, gate: 10 }); seed++)
  test(`seed ${seed}`, async () => void (await assertPasses(drawPlan(seed))))

test('the text of a plan has all of it', () => {
  for (let seed = 1; seed <= 1000; seed++) assert.deepEqual(parsePlan(formatPlan(drawPlan(seed))), drawPlan(seed))
})
