/** What stops a release. packages.test.ts builds one. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { MANIFEST, ROOT } from '../../../scripts/package/platforms.ts'
import { checkNotices, smokeTest } from '../../../scripts/release/smoke.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-release-'))
after(() => rmSync(folder, { recursive: true }))
const run = (command: string, args: string[]) => spawnSync(command, args, { cwd: ROOT, encoding: 'utf8' })

test('a wrong tag or selection is refused before anything is built', () => {
  for (const [args, message] of [
    [['--tag=v0.0.1'], /does not match the version/],
    [['darwin_arm64', 'deb'], /cannot build darwin_arm64 deb/],
  ] as const) {
    const { status, stderr } = run(process.execPath, ['scripts/release.ts', `--out=${folder}`, ...args])
    assert.match(stderr, message)
    assert.deepEqual([status, readdirSync(folder)], [1, []])
  }
})

test('a missing notice and an agent that does not start fail the checks', async () => {
  const [notices, program] = [join(folder, 'notices'), join(folder, 'consul')]
  writeFileSync(notices, '====\njose: MIT\n')
  assert.throws(() => checkNotices(notices, ['jose:', 'preact:']), /missing: preact:$/)
  const script = `#!/bin/sh\necho '# Ports'\necho ${MANIFEST.version} is broken\n[ "$1" != agent ]\n`
  writeFileSync(program, script, { mode: 0o755 })
  await assert.rejects(smokeTest(program, folder), /is broken/)
})
