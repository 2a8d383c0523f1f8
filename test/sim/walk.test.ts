/**
 * No sequence of ordinary operations harms a healthy service, or keeps an agent out of its cluster. A failure prints
 * its plan, which `npm run soak -- walk --logs --plan TEXT` replays.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sized } from '../support/gate.ts'
import { assertPasses } from './walk/assert-passes.ts'
import { drawPlan } from './walk/draw.ts'
import { formatPlan, parsePlan } from './walk/plan.ts'

for (let seed = 1; seed <= sized({ full: 30, gate: 6 }); seed++)
  test(`seed ${seed}`, async () => void (await assertPasses(drawPlan(seed))))

test('the text of a plan has all of it', () => {
  for (let seed = 1; seed <= 1000; seed++) assert.deepEqual(parsePlan(formatPlan(drawPlan(seed))), drawPlan(seed))
})
