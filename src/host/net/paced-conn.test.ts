import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Conn, ConnHandler } from '../host.ts'
import { Scheduler } from '../scheduler.ts'
import { PacedConn } from './paced-conn.ts'

const KIB = 1024

/** A connection whose owner takes 1 ms for each 16 KiB, on an event loop that `tick` runs. */
function setUp() {
  let now = 0
  const callbacks: (() => void)[] = []
  const scheduler = new Scheduler({ now: () => now, soon: (run) => callbacks.push(run) })
  const socket = { paused: false, handler: undefined as unknown as ConnHandler }
  const inner = {
    open: (handler: ConnHandler) => (socket.handler = handler),
    pause: () => (socket.paused = true),
    resume: () => (socket.paused = false),
    destroy: (error?: Error) => socket.handler.close(error),
  }
  const conn = new PacedConn(inner as unknown as Conn, scheduler, { method: 'test' })
  const chunks: Uint8Array[] = []
  const events: string[] = []
  conn.open({
    data(chunk) {
      chunks.push(chunk)
      now += chunk.length / (16 * KIB)
    },
    end: () => events.push('end'),
    close: () => events.push('close'),
  })
  /** @returns the time that it took */
  const tick = () => {
    const start = now
    for (const run of callbacks.splice(0)) run()
    return now - start
  }
  return { conn, socket, events, tick, received: () => Buffer.concat(chunks), isIdle: () => callbacks.length === 0 }
}

const bytes = (length: number) => Buffer.from(Uint8Array.from({ length }, (_, n) => n % 251))

test('little input is delivered at once', () => {
  const { socket, events, received } = setUp()
  socket.handler.data(bytes(100))
  socket.handler.end()
  assert.deepEqual([received(), events, socket.paused], [bytes(100), ['end'], false])
})

test('much input is delivered in time slices, in order, and before the end', () => {
  const { socket, events, tick, received, isIdle } = setUp()
  const input = bytes(1024 * KIB)
  for (let at = 0; at < input.length; at += 64 * KIB) socket.handler.data(input.subarray(at, at + 64 * KIB))
  socket.handler.end()
  socket.handler.close(undefined)
  assert.deepEqual([received().length, events, socket.paused], [64 * KIB, [], true])
  while (!isIdle()) {
    assert.ok(tick() <= 4)
    assert.ok(events.length === 0 || received().length === input.length)
  }
  assert.deepEqual([received(), events, socket.paused], [input, ['end', 'close'], false])
})

test('the socket is read only while neither the owner nor the backlog holds it back', () => {
  const { conn, socket, tick, isIdle } = setUp()
  socket.handler.data(bytes(512 * KIB))
  conn.resume()
  assert.equal(socket.paused, true)
  conn.pause()
  while (!isIdle()) tick()
  assert.equal(socket.paused, true)
  conn.resume()
  assert.equal(socket.paused, false)
})

test('destroying the connection drops its backlog', () => {
  const { conn, socket, events, tick, received, isIdle } = setUp()
  socket.handler.data(bytes(512 * KIB))
  conn.destroy()
  while (!isIdle()) tick()
  assert.deepEqual([received().length, events], [64 * KIB, ['close']])
})
