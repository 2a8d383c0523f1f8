/**
 * Runs the test suite of py-consul, unchanged. Where it asks Docker for a container of Consul, py_consul_plugin.py
 * starts a dev agent on Consul's default ports.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { type TestContext, test } from 'node:test'
import { runIsolated } from '../../support/isolated.ts'
import { assertSuitePasses, type Pending, type Round, type SuiteResults, suiteFolder } from './outside-suite.ts'

const SUITE = process.env.SUITE_PY_CONSUL
const NO_SUITE = !SUITE && "needs py-consul's test suite: set SUITE_PY_CONSUL to its folder"

/** The suite repeats its tests for three images of Consul, which would all be the same command here. */
const ONE_IMAGE = 'not 1.21.5 and not 1.22.0'

const PENDING: Pending = {
  'while Prometheus metrics are disabled, their status is 415; Consul 1.16.4 passes, with 200 and no body': [
    'tests/api/test_agent.py::TestAgent::test_agent_metrics[1.20.6]',
  ],
}

interface Report {
  passed: string[]
  skipped: string[]
  failed: [name: string, output: string][]
}

test('the test suite of py-consul passes', { skip: NO_SUITE, timeout: 1_500_000 }, async (t) => {
  const round: Round = (only) => runPytest(t, only)
  await assertSuitePasses(t, [round, round], { pending: PENDING, passedMin: 155 })
})

async function runPytest(t: TestContext, only = ['tests']): Promise<SuiteResults> {
  const { folder, env } = suiteFolder(t)
  const reportPath = join(folder, 'report.json')
  const pytest = [
    ...[resolve(SUITE!, '.venv/bin/python'), '-B', '-m', 'pytest', '-p', 'py_consul_plugin', '-p', 'no:cacheprovider'],
    // The suite's `addopts` measure coverage and durations.
    ...['--override-ini=addopts=', '--tb=short', '-k', ONE_IMAGE, ...only],
  ]
  const { code, stdout, stderr } = await runIsolated(pytest, {
    cwd: SUITE!,
    env: { ...env, PYTHONPATH: import.meta.dirname, SUITE_REPORT: reportPath },
    timeoutMs: 720_000,
  })
  const ranAllTests = (code === 0 || code === 1) && existsSync(reportPath)
  assert.ok(ranAllTests, `pytest did not finish:\n${stdout}${stderr}`)
  const { passed, skipped, failed } = JSON.parse(readFileSync(reportPath, 'utf8')) as Report
  return { passed, skipped, failed: new Map(failed), unfinished: [] }
}
