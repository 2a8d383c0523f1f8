/** Envoy takes over the command's process, so that no signal can leave it behind. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const PROGRAM = `
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { runEnvoy } from '${import.meta.resolve('./exec.ts')}'

const { closeSync } = fs
fs.closeSync = (fd) => {
  closeSync(fd)
  if (fd === 0) setImmediate(closeSync, fs.openSync('/dev/null'))
}
syncBuiltinESMExports()
await runEnvoy(process.argv[1], [], 'bootstrap', process.env)`

test('Envoy keeps the PID although another file has the descriptor of stdin for a moment', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-exec-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const envoy = join(folder, 'envoy')
  writeFileSync(envoy, '#!/bin/sh\necho $$; cat\n', { mode: 0o755 })
  const { pid, stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', PROGRAM, envoy], {
    encoding: 'utf8',
  })
  assert.equal(stdout, `${pid}\nbootstrap`, stderr)
})
