/**
 * HTTP/1 connections on a fake socket. A size-limited body has a total timeout, a streamed body only an idle timeout.
 */

import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { suite, test } from 'node:test'
import { manualTransfers } from '../../base/limits/transfers.testing.ts'
import type { HttpHandler } from '../host.ts'
import { NODE_LOOP, Scheduler } from '../scheduler.ts'
import { HttpConnection } from './connection.ts'
import type { ListenerState } from './listener-state.ts'

const TIMEOUT_SWEEPS = 10

/** A connection with a fake socket and manually triggered timeout sweeps. */
function connection(bytesMax: number, handle: HttpHandler, now = () => 0) {
  const listener: ListenerState = {
    handle,
    bodyBytesMax: () => bytesMax,
    connections: new Set(),
    expendable: new Set(),
    transfers: manualTransfers('HTTP').transfers,
    headBytesMax: 1000,
    reportLimit() {},
    contain: (_, error) => assert.ifError(error),
    scheduler: new Scheduler({ ...NODE_LOOP, now }),
    sweeps: 1,
    closing: false,
    refusesKeepAlive: false,
    holdsRequests: false,
  }
  let written = ''
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _, done) {
      written += String(chunk)
      done()
    },
  })
  const tick = () => new Promise<void>((done) => setImmediate(done))
  const conn = new HttpConnection(listener, socket as unknown as Socket)
  return {
    socket: Object.assign(socket, { remoteAddress: '127.0.0.1' }),
    written: () => written,
    async send(text: string) {
      socket.push(text)
      // One tick delivers the data, and the next serves it.
      await tick()
      await tick()
    },
    async sweep() {
      listener.sweeps += 1
      conn.expire(2, TIMEOUT_SWEEPS, TIMEOUT_SWEEPS)
      await tick()
    },
  }
}

const HEAD = 'PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 50\r\n\r\n'

suite('request timeouts', () => {
  test('a streamed body does not time out while it makes progress', async () => {
    const client = connection(Number.POSITIVE_INFINITY, async ({ chunks }) => {
      let bytes = 0
      for await (const chunk of chunks!) bytes += chunk.length
      return { status: 200, headers: [], body: `${bytes}` }
    })
    await client.send(HEAD)
    for (let i = 0; i < 50; i++) {
      await client.sweep()
      await client.send('x')
    }
    assert.match(client.written(), /^HTTP\/1\.1 200 .*\r\n\r\n50$/s)
  })

  test('a streamed body times out when it stalls', async () => {
    const client = connection(Number.POSITIVE_INFINITY, async ({ chunks }) => {
      for await (const _ of chunks!) {
      }
      return { status: 200, headers: [] }
    })
    await client.send(`${HEAD}x`)
    for (let i = 0; i <= TIMEOUT_SWEEPS + 1; i++) await client.sweep()
    await client.send('y'.repeat(49))
    assert.equal(client.written(), '')
  })

  test('a buffered body must arrive completely within the timeout', async () => {
    const client = connection(1000, () => ({ status: 200, headers: [] }))
    await client.send(HEAD)
    for (let i = 0; i <= TIMEOUT_SWEEPS + 1; i++) {
      await client.sweep()
      await client.send('x')
    }
    assert.match(client.written(), /^HTTP\/1\.1 408 /)
  })
})

test('a complete write is handled although its connection is reset before its turn', async () => {
  const bodies: string[] = []
  const { socket, send } = connection(1000, ({ body }) => {
    bodies.push(String(body))
    return { status: 200, headers: [] }
  })
  socket.once('data', () => socket.destroy().emit('close', true))
  await send(HEAD + 'x'.repeat(50))
  assert.deepEqual(bodies, ['x'.repeat(50)])
})

test('slow pipelined requests yield to the event loop after a few', async () => {
  let now = 0
  const beforeNextTick = Promise.withResolvers<number>()
  const handle = () => {
    if (now === 0) setImmediate(() => beforeNextTick.resolve(now / 2))
    now += 2
    return { status: 200, headers: [] }
  }
  await connection(0, handle, () => now).send('GET / HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(20))
  assert.equal(await beforeNextTick.promise, 4)
})
