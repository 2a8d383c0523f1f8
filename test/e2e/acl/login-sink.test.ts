import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { CONSUL } from '../../support/process.ts'

const skip = spawnSync('prlimit', ['--version']).status !== 0 && 'prlimit is not installed'

test('consul login fails, and leaves no sink file, when only part of the token can be written', { skip }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-login-'))
  const token = { AccessorID: 'a', SecretID: '5f3b6c1e-0a55-4c3c-9d3e-7c1f0e2b4a68' }
  const server = createServer((_, response) => response.end(JSON.stringify(token))).listen(0, '127.0.0.1')
  t.after(() => {
    server.close()
    rmSync(folder, { recursive: true })
  })
  await once(server, 'listening')
  writeFileSync(join(folder, 'bearer'), 'jwt')
  const login = promisify(execFile)('prlimit', [
    ...['--fsize=10', CONSUL, 'login', '-method=m'],
    `-http-addr=127.0.0.1:${(server.address() as AddressInfo).port}`,
    `-bearer-token-file=${join(folder, 'bearer')}`,
    `-token-sink-file=${join(folder, 'sink')}`,
  ])
  await assert.rejects(login, { code: 1, stderr: /Error writing token to file sink/ })
  assert.deepEqual(readdirSync(folder), ['bearer'])
})
