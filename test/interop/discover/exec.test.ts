/** `exec=` with real programs: their output, their failures and their limits. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { lookupFixture } from '../../../src/agent/network/discover/lookup.testing.ts'
import { captureOutput } from '../../../src/host/process/capture.ts'

function setUp(t: TestContext) {
  const fixture = lookupFixture(t, { PATH: process.env.PATH! })
  let count = 0
  return {
    ...fixture,
    script: (text: string) => `exec="${fixture.write(`a script ${count++}`, `#!/bin/sh\n${text}`)}"`,
  }
}

test('standard output has the addresses, and no shell reads the arguments', async (t) => {
  const { find, failure, script } = setUp(t)
  const source = script('echo note >/dev/stderr; printf "%s\\r\\n\\t" "$@"')
  assert.deepEqual(await find(`${source} 10.0.0.1 "10.0.0.2:1 ::1" [::2]:2 fe80::1%3 10.0.0.1`), [
    ...['10.0.0.1', '10.0.0.2:1', '::1', '[::2]:2', 'fe80::1%3'],
  ])
  assert.deepEqual(await find('exec=true'), [])
  for (const word of ['10.0.0.2;', 's3same', '10.0.0.1:65536', '10.0.0.1:']) {
    assert.match(await failure(`${source} ::1 ${word}`), /^discover-exec: word 2 of the output is not an IP address/)
  }
})

test('a failure is reported with its cause', async (t) => {
  const { failure, script, home } = setUp(t)
  const failing = script('echo 10.0.0.1; echo "rejected $2" >&2; exit 3')
  assert.match(await failure(`${failing} --token s3same`), /exited with status 3: rejected hidden$/)
  assert.match(await failure('exec=no-such-program'), /cannot run no-such-program: executable file not found/)
  assert.match(await failure(`exec=${home}`), /permission denied/)
  assert.match(await failure('exec=yes 10.0.0.1'), /yes printed more than 65536 bytes/)
})

test('a program is killed at its timeout', async () => {
  const limits = { timeoutMs: 50, outputBytesMax: 1, signal: new AbortController().signal }
  await assert.rejects(captureOutput({ args: ['sleep', '600'], env: process.env, ...limits }), /did not finish within/)
})

test("a stop kills the program's children too", { timeout: 60_000 }, async (t) => {
  const { failure, script, stop } = setUp(t)
  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const failed = failure(script(`"${process.execPath}" -e "net.connect(${port}, '127.0.0.1')" &\nwait`))
  const [socket] = (await once(server, 'connection')) as [Socket]
  stop()
  await new Promise((closed) =>
    socket
      .on('error', () => {})
      .on('close', closed)
      .resume(),
  )
  assert.match(await failed, /aborted/)
})
