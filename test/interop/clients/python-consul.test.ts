/**
 * Runs Debian's unmodified python3-consul against Proconsul and Consul, and compares the results. The scenario is
 * python_consul.py. Patroni and others depend on this package.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { type AgentProcess, runCommand } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'
import { assertSameSteps, makeMasker, type Step, startPair } from './differential.ts'

const SCENARIO = join(import.meta.dirname, 'python_consul.py')
const PYTHON = existsSync('/usr/bin/python3') ? '/usr/bin/python3' : 'python3'
const TIMEOUT_MS = 180_000
/** Close to the scenario's number of steps, to detect an interpreter that exits early. */
const STEPS_MIN = 100

const modules = installed('python-consul', 'usr/lib/python3/dist-packages')
const skip = modules === undefined && needs('python-consul')

async function steps(agent: AgentProcess): Promise<Step[]> {
  const { code, stdout, stderr } = await runCommand(['-W', 'ignore', SCENARIO, String(agent.ports.http)], {
    command: PYTHON,
    env: { PYTHONPATH: modules!, PYTHONDONTWRITEBYTECODE: '1' },
    timeoutMs: TIMEOUT_MS,
  })
  assert.equal(code, 0, `${stdout}\n${stderr}`)
  const mask = makeMasker(agent)
  return stdout
    .trim()
    .split('\n')
    .map((line) => mask(JSON.parse(line)) as Step)
}

test("Debian's python3-consul gets the same results from Proconsul as from Consul", {
  skip,
  timeout: 400_000,
}, async () => {
  const pair = await startPair()
  try {
    const [ours, theirs] = await Promise.all(pair.all().map(steps))
    assert.equal(ours!.length > STEPS_MIN, true, `${ours!.length} steps`)
    assertSameSteps('python3-consul', ours!, theirs)
  } finally {
    await pair.stop()
  }
})
