/** The workflows are only linted: no test runs them. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { globSync } from 'node:fs'
import { test } from 'node:test'
import { ROOT } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'

const ACTIONLINT = installed('actionlint', 'bin/actionlint')

test('actionlint accepts the workflows', { skip: ACTIONLINT === undefined && needs('actionlint') }, () => {
  const workflows = globSync('.github/workflows/*.yml', { cwd: ROOT })
  assert.ok(workflows.length > 0)
  const { status, stdout, stderr } = spawnSync(ACTIONLINT!, workflows, { cwd: ROOT, encoding: 'utf8' })
  assert.equal(status, 0, stdout + stderr)
})
