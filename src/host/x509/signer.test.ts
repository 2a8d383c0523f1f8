import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { PROGRAM } from './program.ts'

test('the signing process exits silently when its agent is gone', async () => {
  const script = fileURLToPath(new URL('signer.ts', import.meta.url))
  const child = spawn(process.execPath, [script, PROGRAM], {
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    env: {},
  })
  const stderr = child.stderr!.setEncoding('utf8').toArray()
  child.send({ id: 1, task: 'no such task', wish: {} }, () => child.disconnect())
  assert.deepEqual(await once(child, 'exit'), [0, null])
  assert.equal((await stderr).join(''), '')
})
