/** The short plans of the walk over operations (walk.test.ts), none of whose steps may be skipped. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertPasses } from './walk/assert-passes.ts'
import { parsePlan } from './walk/plan.ts'
import { REGRESSIONS } from './walk/regressions.ts'

for (const [title, text] of Object.entries(REGRESSIONS))
  test(title, async () => {
    const lines = await assertPasses(parsePlan(text))
    assert.doesNotMatch(lines.join('\n'), /skipped/)
  })
