/**
 * Runs the tests of consul-template 0.41.1 that concern Consul, unchanged. Three of its packages start an agent with
 * HashiCorp's test server, and `dependency` also starts Vault and Nomad on their default ports.
 */
import { symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { suite, type TestContext, test } from 'node:test'
import { IS_ROOT, runIsolated } from '../../support/isolated.ts'
import { NO_VAULT, VAULT } from '../../support/vault.ts'
import { NO_NOMAD, NOMAD, OFFLINE_SETTINGS } from '../nomad/agent.ts'
import { assertSuitePasses, type Round, type SuiteResults, suiteFolder } from './outside-suite.ts'

const SUITE = process.env.SUITE_CONSUL_TEMPLATE
const NO_SUITE = !SUITE && "needs consul-template's test suite: set SUITE_CONSUL_TEMPLATE to its folder"
const NO_ROOT = !IS_ROOT && "needs root, since Nomad changes the owner of a task's folders"

/** The numbers count only top-level tests. */
const PACKAGES = [
  { binary: 'dependency/dependency.test', pattern: '^Test(New)?(Catalog|Connect|Health|KV|List)', passedMin: 39 },
  { binary: 'manager/manager.test', pattern: '^Test(Dedup_|Runner_Start$)', passedMin: 5 },
  { binary: 'consul-template.test', pattern: '^TestCLI_Run$', passedMin: 1 },
]

suite("consul-template's test suite", { skip: NO_SUITE || NO_ROOT || NO_VAULT || NO_NOMAD }, () => {
  for (const { binary, pattern, passedMin } of PACKAGES) {
    test(binary, { timeout: 600_000 }, async (t) => {
      // The tests of a package share one agent and its data, so all are repeated.
      const round: Round = () => runPackage(t, resolve(SUITE!, binary), pattern)
      await assertSuitePasses(t, [round, round, round], { passedMin })
    })
  }
})

async function runPackage(t: TestContext, binary: string, pattern: string): Promise<SuiteResults> {
  const { bin, env } = suiteFolder(t)
  symlinkSync(resolve(VAULT!), join(bin, 'vault'))
  const settings = join(bin, 'nomad.hcl')
  writeFileSync(settings, OFFLINE_SETTINGS)
  writeFileSync(join(bin, 'nomad'), `#!/bin/sh\nexec '${resolve(NOMAD!)}' "$@" -config='${settings}'\n`, {
    mode: 0o755,
  })
  // One of Vault's database drivers would otherwise look for a session bus.
  const options = { cwd: dirname(binary), env: { ...env, DBUS_SESSION_BUS_ADDRESS: 'disabled:' }, timeoutMs: 180_000 }
  const { code, stdout, stderr } = await runIsolated([binary, '-test.v', `-test.run=${pattern}`], options)
  // A result can follow a test's own output in the same line. Subtests have a slash, and do not match.
  const named = (result: string) => stdout.match(new RegExp(`(?<=--- ${result}: )\\w+(?= )`, 'g')) ?? []
  const output = stdout.replace(/^(=== | *--- PASS).*\n/gm, '') + stderr
  const failed = new Map(named('FAIL').map((name) => [name, output]))
  const failedOutsideTests = code !== 0 && failed.size === 0
  if (failedOutsideTests) failed.set('TestMain', output)
  return { passed: named('PASS'), skipped: named('SKIP'), failed, unfinished: [] }
}
