/** TCP checks of a port that a program forwards. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { probeTcp } from './socket.ts'

async function listen(accept: (socket: Socket) => void) {
  const server = createServer((socket) => accept(socket.on('error', () => {})))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, close: () => void server.close() }
}

async function statusOf(accept: (socket: Socket) => void, forwarded?: string): Promise<string> {
  const { address, close } = await listen(accept)
  const probe = { kind: 'tcp', address, tls: null, timeout: 10_000, ...(forwarded && { forwarded }) } as const
  return (await probeTcp(probe, new AbortController().signal).finally(close)).status
}

const end = (socket: Socket) => void socket.end()

test('it fails if the forwarder closes or resets the connection without data', async () => {
  assert.equal(await statusOf(end, 'true'), 'critical')
  assert.equal(await statusOf((socket) => socket.resetAndDestroy(), 'true'), 'critical')
})

test('it passes if the program greets, or waits for a request', async () => {
  assert.equal(await statusOf((socket) => socket.end('hello'), 'true'), 'passing')
  assert.equal(await statusOf((socket) => socket.resume(), 'true'), 'passing')
})

test('a program that closes at once passes if its port is not forwarded, or its own address accepts', async () => {
  assert.equal(await statusOf(end), 'passing')
  const behind = await listen(end)
  assert.equal(await statusOf(end, behind.address), 'passing')
  const closing = (socket: Socket) => {
    behind.close()
    socket.end()
  }
  assert.equal(await statusOf(closing, behind.address), 'critical')
})
