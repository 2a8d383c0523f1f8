/** Dialing finds the reachable address of a name, or reports the first address's error. */

import assert from 'node:assert/strict'
import { type AddressInfo, createServer } from 'node:net'
import { after, before, test } from 'node:test'
import { NO_LOOPBACK_RANGE } from '../../../test/support/system-features.ts'
import { dialTcp, resolveHost } from './dial.ts'

const LONG_TIMEOUT_MS = 60_000
const NEVER = new AbortController().signal
const LISTENING = '127.0.0.1'
const UNUSED = '127.0.0.84'
const server = createServer((socket) => socket.on('error', () => {}).resume())
let port = 0
before(async () => {
  await new Promise<void>((done) => server.listen(0, LISTENING, done))
  port = (server.address() as AddressInfo).port
})
after(() => server.close())

async function reached(addresses: string[]): Promise<string | undefined> {
  const socket = await dialTcp({ host: 'a.example', port }, LONG_TIMEOUT_MS, NEVER, async () => addresses)
  const { remoteAddress } = socket
  socket.destroy()
  return remoteAddress
}

test('tries every address of a name, in both families', { skip: NO_LOOPBACK_RANGE }, async () => {
  for (const addresses of [
    [LISTENING],
    [UNUSED, LISTENING],
    ['::1', LISTENING],
    ['::1', UNUSED, LISTENING],
    [UNUSED, '::1', LISTENING],
  ]) {
    assert.equal(await reached(addresses), LISTENING, String(addresses))
  }
})

test('reports the first of several errors', { skip: NO_LOOPBACK_RANGE }, async () => {
  const failed = { syscall: 'connect', address: UNUSED, port, code: 'ECONNREFUSED' }
  await assert.rejects(reached([UNUSED, '127.0.0.85', '::1']), failed)
})

test('rejects with the abort reason', async () => {
  const controller = new AbortController()
  const dialled = dialTcp({ host: 'a.example', port }, LONG_TIMEOUT_MS, controller.signal, async () => {
    controller.abort(new Error('enough'))
    return [LISTENING, '::1']
  })
  await assert.rejects(dialled, { message: 'enough' })
})

test('ambiguous numeric hosts do not resolve', async () => {
  for (const name of ['127.0.022.50', '010.0.0.1', '127.1']) {
    await assert.rejects(resolveHost(name), { code: 'ENOTFOUND', syscall: 'getaddrinfo', hostname: name }, name)
  }
})
