/** Under systemd's MemoryDenyWriteExecute, the launcher and the unit name the setting. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { CONSUL, ROOT } from '../../support/launch.ts'

const DEBIAN = join(ROOT, 'scripts/package/debian')
const work = mkdtempSync(join(tmpdir(), 'proconsul-mdwe-'))
after(() => rmSync(work, { recursive: true }))
writeFileSync(join(work, 'systemctl'), '#!/bin/sh\necho MemoryDenyWriteExecute=$SETTING\n', { mode: 0o755 })

function run([command, ...args]: string[], SETTING = 'yes') {
  const env = { ...process.env, PATH: `${work}:${process.env.PATH}`, INVOCATION_ID: '1', SETTING }
  return spawnSync(command!, args, { cwd: work, env, encoding: 'utf8', timeout: 60_000 })
}

function assertRefused(command: string[]): void {
  const { status, stderr } = run(command)
  assert.match(stderr, /^[^\n]*MemoryDenyWriteExecute[^\n]*\n$/)
  assert.equal(status, 1)
}

/** prctl(PR_SET_MDWE), as systemd calls it. */
const DENYING = [
  'perl',
  '-e',
  `syscall(${process.arch === 'arm64' ? 167 : 157}, 65, 1, 0, 0, 0) == 0 or exit 9; exec @ARGV`,
]

test('the launcher', { skip: run([...DENYING, 'true']).status !== 0 && 'needs Perl and Linux 6.3' }, () => {
  for (const command of ['agent', 'validate']) assertRefused([...DENYING, CONSUL, command, '-help'])
  assert.equal(run([CONSUL, 'lock', '-help']).status, 0)
})

test('the unit', () => {
  const check = /^ExecStartPre=(.*)/m.exec(readFileSync(join(DEBIAN, 'consul.service'), 'utf8'))?.[1] ?? ''
  assertRefused(['sh', '-c', check])
  assert.equal(run(['sh', '-c', check], 'no').status, 0)
})
