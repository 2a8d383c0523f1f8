/** The ports of concurrent test processes. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { pickPorts } from './ports.ts'

test('a process with the same PID, as in another container, and without a temporary folder picks other ports', async () => {
  const own = await pickPorts(150)
  const script = `Object.defineProperty(process, 'pid', { value: ${process.pid} })
    const { pickPorts } = await import('${import.meta.resolve('./ports.ts')}')
    console.log(JSON.stringify(await pickPorts(150)))`
  const env = { ...process.env, TMPDIR: '/dev/null' }
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { env })
  assert.equal(new Set([...own, ...JSON.parse(stdout)]).size, 300)
})
