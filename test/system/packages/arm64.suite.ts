/**
 * Runs the arm64 executable under QEMU on another architecture. Needs `qemu-aarch64-static` in PATH, and ARM64_ROOT set
 * to a directory with Debian's arm64 libc6, libstdc++6, libgcc-s1 and libatomic1 unpacked. Only the agent itself is
 * tested, since its child processes cannot run.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { ROOT, runCommand, startAgentProcess } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'

export const whyNoArm64 = () =>
  process.env.PROCONSUL_LONG_TESTS === undefined || process.env.ARM64_ROOT === undefined
    ? 'needs PROCONSUL_LONG_TESTS=1, and the arm64 libraries in ARM64_ROOT'
    : installed('arm64') === undefined && needs('arm64')

export function arm64(): void {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-arm64-'))
  const command = join(folder, 'run')

  before(() => {
    const packages = join(folder, 'packages')
    const env = { ...process.env, npm_config_cache: installed('arm64'), npm_config_offline: 'true' }
    execFileSync('npm', ['run', 'package', '--', `--out=${packages}`, 'linux_arm64', 'zip'], {
      cwd: ROOT,
      env,
      stdio: 'pipe',
    })
    const archive = readdirSync(packages).find((name) => name.endsWith('.zip'))
    execFileSync('python3', ['-m', 'zipfile', '-e', join(packages, archive!), folder])
    // Python's zipfile does not preserve the executable bit.
    execFileSync('chmod', ['755', join(folder, 'consul')])
    const emulated = `exec qemu-aarch64-static -L '${process.env.ARM64_ROOT}' '${folder}/consul' "$@"`
    writeFileSync(command, `#!/bin/sh\n${emulated}\n`, { mode: 0o755 })
  })
  after(() => rmSync(folder, { recursive: true, force: true }))

  test('prints its version and stores a key', async () => {
    assert.match((await runCommand(['version'], { command })).stdout, /^Consul v1\.16\.4\n/)
    const agent = await startAgentProcess(['-dev', '-node=arm'], { command })
    try {
      const at = `-http-addr=127.0.0.1:${agent.ports.http}`
      assert.equal((await runCommand(['kv', 'put', at, 'colour', 'green'], { command })).code, 0)
      assert.equal((await runCommand(['kv', 'get', at, 'colour'], { command })).stdout, 'green\n')
    } finally {
      await agent.kill()
    }
  })
}
