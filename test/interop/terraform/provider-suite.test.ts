/**
 * Runs the acceptance suite of Terraform's Consul provider 2.23, unchanged. Each of its tests starts dev agents on
 * Consul's default ports, so each runs in its own network namespace, which has only loopback.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { resolve } from 'node:path'
import { suite, test } from 'node:test'
import { runIsolated } from '../../support/isolated.ts'
import { CONSUL } from '../../support/process.ts'

const { TERRAFORM_PROVIDER_TESTS: BINARY, TERRAFORM_PROVIDER_FOLDER: FOLDER } = process.env
const NO_SUITE =
  !(BINARY && FOLDER) &&
  "needs the provider's acceptance suite: set TERRAFORM_PROVIDER_TESTS and TERRAFORM_PROVIDER_FOLDER"

/** Downloads a key from keybase.io. */
const NEVER_RUN = 'TestAccDataACLTokenSecretID_PGP'
const ENV = {
  TF_ACC: '1',
  CONSUL_TEST_BINARY: CONSUL,
  // The suite has Terraform built in. Should it look for a binary, it fails instead of downloading one.
  TF_ACC_TERRAFORM_PATH: '/bin/false',
  CHECKPOINT_DISABLE: '1',
  AWS_EC2_METADATA_DISABLED: 'true',
  // Sends the requests for demo.consul.io to the test's own agent.
  HTTP_PROXY: 'http://127.0.0.1:8500',
  HTTPS_PROXY: 'http://127.0.0.1:8500',
  NO_PROXY: 'localhost',
}
/** Races in the suite itself. A run that fails with one of these is repeated. */
const RACES = [
  // Agents get 4 s to start and to join, which is too little on a busy machine.
  /timeout while waiting for \S+ to start|wait for the two datacenters to get synced/,
  // One step deletes a JWT provider while it updates the intention that uses it. Consul fails in the same way.
  /Step 11 error.*cannot delete jwt provider config entry referenced by an intention/s,
]
const ATTEMPTS = 10

function testNames(): string[] {
  const lines = execFileSync(resolve(BINARY!), ['-test.list=^Test'], { encoding: 'utf8' }).split('\n')
  return lines.filter((name) => name !== '' && name !== NEVER_RUN)
}

async function runTest(name: string): Promise<{ passed: boolean; output: string }> {
  const args = [resolve(BINARY!), '-test.v', '-test.timeout=10m', `-test.run=^${name}$`]
  for (let attempt = 1; ; attempt++) {
    const { code, stdout, stderr } = await runIsolated(args, { cwd: FOLDER!, env: ENV })
    if (attempt === ATTEMPTS || !RACES.some((race) => race.test(stdout)))
      return { passed: code === 0, output: stdout + stderr.replace(/^.*\[DEBUG\].*\n/gm, '') }
  }
}

suite("the acceptance suite of Terraform's provider", { skip: NO_SUITE }, () => {
  for (const name of testNames()) {
    test(name, { timeout: 900_000 }, async (t) => {
      const { passed, output } = await runTest(name)
      assert.ok(passed, output)
      if (output.includes(`--- SKIP: ${name} `)) t.diagnostic('skips itself')
    })
  }
})
