/** The memory that HTTP/1 clients can hold with unfinished requests and unread responses, on fake sockets. */

import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { manualTransfers } from '../../base/limits/transfers.testing.ts'
import type { HttpHandler } from '../host.ts'
import { NODE_LOOP, Scheduler } from '../scheduler.ts'
import { HttpConnection } from './connection.ts'
import type { ListenerState } from './listener-state.ts'

const MB = 1 << 20
const TIMEOUT_SWEEPS = 10
const GET = 'GET / HTTP/1.1\r\nHost: x\r\n\r\n'
const put = (bytes: number) => `PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: ${bytes}\r\n\r\n`

/** A socket whose client reads only when told to. */
class FakeSocket extends Duplex {
  readonly remoteAddress: string
  bytesRead = 0
  received = ''
  reads = true
  #finishWrite: (() => void) | undefined

  constructor(address: string) {
    super()
    this.remoteAddress = address
  }

  get bytesWritten(): number {
    return this.received.length + this.writableLength
  }

  override _read(): void {}

  override _write(chunk: Buffer, _: string, done: () => void): void {
    this.#finishWrite = () => {
      this.#finishWrite = undefined
      this.received += chunk.toString('latin1')
      done()
    }
    if (this.reads) this.#finishWrite()
  }

  async readOnce(): Promise<void> {
    this.#finishWrite?.()
    await tick()
  }

  async send(text: string): Promise<void> {
    this.bytesRead += text.length
    this.push(text)
    await tick()
    await tick()
  }
}

function listen(handle: HttpHandler) {
  const reported: string[] = []
  const reportLimit = ({ name }: { name: string }) => void reported.push(name)
  const { transfers, tick: tickBudgets } = manualTransfers(
    'HTTP',
    { requestBytes: MB, responseBytes: 8 * MB },
    reported,
  )
  const listener: ListenerState = {
    handle,
    reportLimit,
    transfers,
    bodyBytesMax: () => MB,
    connections: new Set(),
    expendable: new Set(),
    headBytesMax: MB,
    contain: (_, error) => assert.ifError(error),
    scheduler: new Scheduler({ ...NODE_LOOP, now: () => 0 }),
    sweeps: 1,
    closing: false,
    refusesKeepAlive: false,
    holdsRequests: false,
  }
  return {
    reported,
    transfers,
    async connect(address: string, text: string, reads = true) {
      const socket = new FakeSocket(address)
      socket.reads = reads
      new HttpConnection(listener, socket as unknown as Socket)
      await socket.send(text)
      return socket
    },
    tickBudgets,
    async sweep() {
      listener.sweeps += 1
      for (const connection of listener.connections) connection.expire(2, TIMEOUT_SWEEPS, TIMEOUT_SWEEPS)
      await tick()
    },
  }
}

for (const [what, text] of [
  ['bodies', put(200_000) + 'x'.repeat(100_000)],
  ['headers', `GET / HTTP/1.1\r\nX: ${'x'.repeat(100_000)}`],
] as const) {
  test(`unfinished ${what} of one client are rejected, and another client's request completes`, async () => {
    const { connect, transfers, reported } = listen(({ body }) => ({
      status: 200,
      headers: [],
      body: `${body.length}`,
    }))
    const honest = await connect('honest', put(200_000) + 'x'.repeat(100_000))
    const greedy: FakeSocket[] = []
    for (let n = 0; n < 30; n++) {
      greedy.push(await connect('greedy', text))
      assert.ok(transfers.requests.bytes <= MB)
    }
    assert.match(greedy.find(({ received }) => received !== '')!.received, /^HTTP\/1.1 429 .*http_request_memory/s)
    await honest.send('x'.repeat(100_000))
    assert.match(honest.received, /^HTTP\/1.1 200 .*200000$/s)
    assert.deepEqual(new Set(reported), new Set(['http_body_memory', 'http_request_memory']))
    for (const socket of greedy) socket.destroy()
    await tick()
    assert.equal(transfers.requests.bytes, 0)
  })
}

test('bodies that do not fit together wait, and all complete', async () => {
  const { connect, transfers } = listen(({ body }) => ({ status: 200, headers: [], body: `${body.length}` }))
  const piece = 'x'.repeat(10_000)
  const sockets: FakeSocket[] = []
  for (let n = 0; n < 20; n++) sockets.push(await connect('a', put(20 * piece.length) + piece))
  for (let n = 1; n < 20; n++) {
    await Promise.all(sockets.map((socket) => socket.send(piece)))
    assert.ok(transfers.requests.bytes <= MB)
  }
  while (sockets.some(({ received }) => received === '')) await tick()
  for (const { received } of sockets) assert.match(received, /^HTTP\/1.1 200 .*200000$/s)
})

test('after a read with many small chunks, the socket is paused until the next event loop tick', async () => {
  const { connect } = listen(({ body }) => ({ status: 200, headers: [], body: `${body.length}` }))
  const socket = await connect('a', 'PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n')
  socket.push('1\r\nx\r\n'.repeat(1000))
  assert.equal(socket.isPaused(), true)
  await socket.send('0\r\n\r\n')
  assert.match(socket.received, /^HTTP\/1.1 200 .*1000$/s)
})

test('the long URLs of blocking queries count too', async () => {
  let running = 0
  const { connect } = listen((request) => {
    running += 1
    request.onAbort(() => running--)
    return new Promise(() => {})
  })
  for (let n = 0; n < 30; n++) await connect('greedy', GET.replace('/', `/${'x'.repeat(100_000)}`))
  assert.ok(running > 5 && running <= 10, `${running} are running`)
})

test('over the budget, unread responses are aborted, while a slow reader gets all of its own', async () => {
  const body = Buffer.alloc(4 * MB, 'x')
  const { connect, tickBudgets, transfers, reported } = listen(() => ({ status: 200, headers: [], body }))
  const slow = await connect('a', GET, false)
  const idle = [await connect('a', GET, false), await connect('a', GET, false), await connect('a', GET, false)]
  while (slow.received.length < body.length) {
    await slow.readOnce()
    tickBudgets(5)
    assert.equal(slow.destroyed, false)
  }
  await tick()
  assert.ok(idle.filter(({ destroyed }) => destroyed).length >= 2)
  assert.ok(transfers.responses.bytes <= 4 * MB)
  assert.deepEqual(new Set(reported), new Set(['http_response_memory']))
})

test('a response times out only without progress, and its source is then closed', async () => {
  let closed = false
  function* source() {
    try {
      for (;;) yield 'x'.repeat(100_000)
    } finally {
      closed = true
    }
  }
  const { connect, sweep, transfers, reported } = listen(() => ({ status: 200, headers: [], body: source() }))
  const socket = await connect('a', GET, false)
  for (let n = 0; n < 3 * TIMEOUT_SWEEPS; n++) {
    await socket.readOnce()
    await sweep()
  }
  assert.deepEqual([socket.destroyed, closed], [false, false])
  for (let n = 0; n < TIMEOUT_SWEEPS + 5; n++) await sweep()
  assert.deepEqual([socket.destroyed, closed, transfers.responses.bytes], [true, true, 0])
  assert.deepEqual([...reported], ['http_response_timeout'])
})
