/** HTTP/2 connections on a fake socket: write batching, backpressure, timeouts and shutdown. */

import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { suite, type TestContext, test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { TRANSFER_LIMITS } from '../../base/limits/transfer-budget.ts'
import { manualTransfers } from '../../base/limits/transfers.testing.ts'
import {
  data,
  frame,
  get,
  HELLO,
  headers,
  ping,
  put,
  requestFields,
  rstStream,
  ServerFrames,
  settings,
  windowUpdate,
} from '../../wire/http2/client.testing.ts'
import { ERROR } from '../../wire/http2/errors.ts'
import { FRAME, SETTING } from '../../wire/http2/frames.ts'
import type { HttpHandler, HttpRequest, HttpResponse } from '../host.ts'
import { NODE_LOOP, Scheduler } from '../scheduler.ts'
import { Http2Connection } from './http2-connection.ts'
import type { ListenerState } from './listener-state.ts'

const HEADER_SWEEPS = 2
const REQUEST_SWEEPS = 10
const BODY_BYTES_MAX = 4 << 20
const STREAMED = '/streamed'
const FULL = Buffer.alloc(16_384)
const NO_WINDOW = settings([SETTING.initialWindowSize, 0])

const ok = (body?: HttpResponse['body']): HttpResponse => ({ status: 200, headers: [], body })
const never = () => new Promise<HttpResponse>(() => {})
const times = <T>(count: number, make: (i: number) => T) => Array.from({ length: count }, (_, i) => make(i))
const mebibyte = (id: number) => times(64, () => data(id, FULL))

async function connect(t: TestContext, handle: HttpHandler, limits = TRANSFER_LIMITS) {
  const reported: string[] = []
  const { transfers, tick: tickBudgets } = manualTransfers('HTTP', limits, reported)
  const requests: HttpRequest[] = []
  const clock = { now: 0 }
  const listener: ListenerState = {
    handle(request) {
      requests.push(request)
      return handle(request)
    },
    bodyBytesMax: (_, url) => (url === STREAMED ? Number.POSITIVE_INFINITY : BODY_BYTES_MAX),
    connections: new Set(),
    expendable: new Set(),
    transfers,
    headBytesMax: 1000,
    reportLimit: ({ name }) => void reported.push(name),
    contain: (_, error) => assert.ifError(error),
    scheduler: new Scheduler({ ...NODE_LOOP, now: () => clock.now }),
    sweeps: 1,
    closing: false,
    refusesKeepAlive: false,
    holdsRequests: false,
  }
  const parser = new ServerFrames()
  /** The frames of each write. */
  const writes: string[][] = []
  let reading = true
  let finishWrite = () => {}
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _, done) {
      finishWrite = () => {
        writes.push(parser.parse(chunk).map(({ summary }) => summary))
        done()
      }
      if (reading) finishWrite()
    },
  })
  t.after(() => socket.destroy())
  const connection = new Http2Connection(listener, socket as unknown as Socket, () => {})

  /** Returns the writes until the connection is quiet. No timer or I/O is involved, so counting ticks is exact. */
  async function exchange(...frames: Buffer[]): Promise<string[][]> {
    if (frames.length > 0) socket.push(Buffer.concat(frames))
    for (let ticks = 0; ticks < 20 + frames.length / 50; ticks++) await tick()
    return writes.splice(0)
  }
  const send = async (...frames: Buffer[]) => (await exchange(...frames)).flat()
  await send(HELLO)
  return {
    connection,
    listener,
    clock,
    tickBudgets,
    socket,
    reported,
    requests,
    exchange,
    send,
    setReading(value: boolean) {
      reading = value
      if (reading) finishWrite()
    },
    sweep(count: number) {
      for (let i = 0; i < count; i++) {
        listener.sweeps += 1
        connection.expire(HEADER_SWEEPS, REQUEST_SWEEPS, REQUEST_SWEEPS)
      }
      return send()
    },
  }
}

suite('responses', () => {
  test('the responses of one tick share a write', async (t) => {
    const { exchange } = await connect(t, ({ url }) => (url === '/' ? ok('é') : Promise.resolve(ok())))
    assert.deepEqual(await exchange(get(1), get(3, '/later')), [
      ['headers 1 :status=200 content-length=2', 'headers 3 :status=200 content-length=0 end', 'data 1 2 end'],
    ])
  })

  test('headers are lower-cased, and those of HTTP/1.1 are dropped', async (t) => {
    const given = ['Set-Cookie', 'a', 'Connection', 'close', 'Content-Length', '9', 'A B', 'c', 'Set-Cookie', 'b']
    const { send } = await connect(t, () => ({ status: 204, headers: given, body: 'ignored' }))
    assert.deepEqual(await send(get(1)), ['headers 1 :status=204 set-cookie=a set-cookie=b end'])
  })

  test('HEAD gets no body, and stops a streamed one', async (t) => {
    const aborted: string[] = []
    const { send } = await connect(t, (request) => {
      request.onAbort(() => aborted.push(request.url))
      return ok(request.url === '/' ? 'abc' : ['abc'])
    })
    const output = await send(headers(1, requestFields('HEAD'), true), headers(3, requestFields('HEAD', '/b'), true))
    assert.deepEqual(output, ['headers 1 :status=200 content-length=3 end', 'headers 3 :status=200 end'])
    assert.deepEqual(aborted, ['/b'])
  })

  test('a failed handler gives a 500, and a failed body a reset', async (t) => {
    function* failing() {
      yield 'a'
      throw new Error('body')
    }
    const { send } = await connect(t, ({ url }) => {
      if (url === '/throw') throw new Error('handler')
      return url === '/reject' ? Promise.reject(new Error('handler')) : ok(failing())
    })
    assert.deepEqual(await send(get(1, '/throw')), ['headers 1 :status=500 content-length=0 end'])
    assert.deepEqual(await send(get(3, '/reject')), ['headers 3 :status=500 content-length=0 end'])
    assert.deepEqual(await send(get(5)), ['headers 5 :status=200', 'data 5 1', 'rstStream 5 8'])
  })

  test('chunks are pulled as the window opens, until the client cancels', async (t) => {
    let pulled = 0
    let returned = false
    function* endless() {
      try {
        for (; ; pulled++) yield* ['', 'ab']
      } finally {
        returned = true
      }
    }
    const { send, sweep } = await connect(t, () => ok(endless()))
    await send(NO_WINDOW, get(1))
    assert.deepEqual(await sweep(REQUEST_SWEEPS), [])
    assert.deepEqual(await send(windowUpdate(1, 5)), ['data 1 2', 'data 1 2', 'data 1 1'])
    assert.deepEqual([pulled, returned], [2, false])
    await send(rstStream(1, ERROR.cancel))
    assert.deepEqual([pulled, returned], [2, true])
  })

  test('a reset or a disconnect aborts the handler, even if it subscribes afterwards', async (t) => {
    const { send, socket, requests } = await connect(t, never)
    await send(get(1, '/reset'), get(3, '/open'), rstStream(1, ERROR.cancel))
    const aborted: string[] = []
    for (const request of requests) request.onAbort(() => aborted.push(request.url))
    assert.deepEqual(aborted, [], 'the handler first finishes its set-up')
    await send()
    assert.deepEqual(aborted, ['/reset'])
    socket.push(null)
    await send()
    assert.deepEqual(aborted, ['/reset', '/open'])
  })
})

suite('request bodies', () => {
  test('Expect gets a 100 only if the body is within the limit', async (t) => {
    const { send, reported } = await connect(t, ({ tooLarge }) => ({ status: tooLarge ? 413 : 200, headers: [] }))
    const expecting = (bytes: number) => Object.entries({ expect: '100-continue', 'content-length': String(bytes) })
    assert.deepEqual(await send(put(1, '/', expecting(1))), ['headers 1 :status=100'])
    assert.deepEqual(await send(data(1, 'x', true)), ['headers 1 :status=200 content-length=0 end'])
    const rejected = await send(put(3, '/', expecting(BODY_BYTES_MAX + 1)))
    assert.deepEqual(rejected, ['headers 3 :status=413 content-length=0 end', 'ping'])
    assert.deepEqual(reported, ['http_body_size'])
  })

  test('a body gets more than the initial window only when the budget has room for it', async (t) => {
    const { send, reported } = await connect(t, () => ok(), { requestBytes: 4 << 20, responseBytes: 0 })
    const events = async (...frames: Buffer[]) =>
      (await send(...frames)).filter((each) => !/^windowUpdate 0/.test(each))
    const starts = [1, 3, 5].flatMap((id) => [put(id), ...times(3, () => data(id, FULL))])
    assert.deepEqual(await events(...starts), ['windowUpdate 1 1015809', 'windowUpdate 3 1015809'])
    assert.deepEqual(await events(data(3, '', true)), [
      'windowUpdate 5 1032193',
      'headers 3 :status=200 content-length=0 end',
    ])
    assert.deepEqual(reported, ['http_body_memory'])
  })

  test('a streamed body gets a window only as it is read, and does not time out meanwhile', async (t) => {
    const { send, sweep, requests } = await connect(t, never)
    assert.deepEqual(await send(put(1, STREAMED), ...mebibyte(1)), [
      'windowUpdate 1 1015809',
      ...times(2, () => 'windowUpdate 0 524288'),
    ])
    assert.deepEqual(await sweep(2 * REQUEST_SWEEPS), [])
    const body = buffer(requests[0]!.chunks!)
    assert.deepEqual(await send(), ['windowUpdate 1 1015808'])
    await send(...mebibyte(1))
    await send(data(1, 'end', true))
    assert.ok((await body).equals(Buffer.concat([Buffer.alloc(2 << 20), Buffer.from('end')])))
  })

  test('a collected body has a total timeout, and a streamed one an idle timeout', async (t) => {
    const { send, sweep, reported, requests } = await connect(t, never)
    await send(put(1), put(3, STREAMED), get(5))
    assert.deepEqual(await sweep(REQUEST_SWEEPS), [])
    await send(data(1, 'a'), data(3, 'a'))
    assert.deepEqual(await sweep(1), ['rstStream 1 8'])
    assert.deepEqual(await sweep(REQUEST_SWEEPS), ['rstStream 3 8'])
    await assert.rejects(buffer(requests[0]!.chunks!), /closed before the request body was complete/)
    assert.deepEqual(reported, ['http_request_timeout', 'http_request_timeout'])
  })
})

suite('limits', () => {
  test('many requests in one read are spread over ticks', async (t) => {
    const { exchange } = await connect(t, () => ok())
    const writes = await exchange(...times(250, (i) => get(2 * i + 1)))
    assert.deepEqual(
      writes.map(({ length }) => length),
      [100, 100, 50],
    )
  })

  test('fewer slow requests share a tick', async (t) => {
    const { exchange, clock } = await connect(t, () => {
      clock.now += 2
      return ok()
    })
    const writes = await exchange(...times(7, (i) => get(2 * i + 1)))
    assert.deepEqual(
      writes.map(({ length }) => length),
      [2, 2, 2, 1],
    )
  })

  test('a client that does not read is not read from', async (t) => {
    const { send, setReading, requests, socket } = await connect(t, () => ({
      status: 301,
      headers: ['Location', 'x'.repeat(10_000)],
    }))
    setReading(false)
    await send(ping())
    await send(...times(200, (i) => get(2 * i + 1)))
    assert.ok(requests.length < 30 && socket.isPaused(), `${requests.length} requests`)
    setReading(true)
    assert.equal((await send()).length, 201)
    assert.equal(socket.isPaused(), false)
  })

  test('responses that get no window are bounded in size and time', async (t) => {
    const body = Buffer.alloc(32 << 20)
    const { send, sweep, reported } = await connect(t, () => ok(body))
    assert.equal((await send(NO_WINDOW, get(1), get(3), get(5))).at(-1), 'rstStream 5 7')
    await sweep(REQUEST_SWEEPS)
    await send(windowUpdate(3, 1))
    assert.deepEqual(await sweep(2), ['rstStream 1 8'])
    assert.deepEqual(reported, ['http2_max_streams', 'http2_response_timeout'])
    assert.match((await send(get(7))).join(), /^headers 7 :status=200/)
  })

  test('unfinished small bodies share a budget, and the oldest are refused', async (t) => {
    const limits = { requestBytes: 100_000, responseBytes: 100_000 }
    const { send, listener, reported, requests } = await connect(t, () => ok(), limits)
    const frames = await send(...times(10, (i) => [put(2 * i + 1), data(2 * i + 1, FULL)]).flat())
    assert.deepEqual(
      frames.filter((each) => each.startsWith('rst')),
      times(4, (i) => `rstStream ${2 * i + 1} 7`),
    )
    assert.deepEqual(new Set(reported), new Set(['http_request_memory']))
    await send(...times(6, (i) => data(2 * i + 9, '', true)))
    assert.deepEqual([requests.length, listener.transfers.requests.bytes], [6, 0])
  })

  test('over the budget, a connection with unread responses gets no more, and then loses them', async (t) => {
    const limits = { requestBytes: 1 << 20, responseBytes: 4 << 20 }
    const body = Buffer.alloc(3 << 20)
    const { send, tickBudgets, listener, reported } = await connect(t, () => ok(body), limits)
    assert.equal((await send(NO_WINDOW, get(1), get(3), get(5))).at(-1), 'rstStream 5 7')
    tickBudgets(100)
    assert.deepEqual((await send()).slice(0, 2), ['rstStream 1 8', 'rstStream 3 8'])
    assert.deepEqual([reported.at(-1), listener.transfers.responses.bytes], ['http_response_memory', 0])
  })

  test('a streamed response that is not read times out, and its source is closed', async (t) => {
    let closed = false
    function* source() {
      try {
        for (;;) yield 'chunk'
      } finally {
        closed = true
      }
    }
    const { send, sweep } = await connect(t, () => ok(source()))
    await send(NO_WINDOW, get(1))
    assert.deepEqual(await sweep(REQUEST_SWEEPS + 2), ['rstStream 1 8'])
    assert.equal(closed, true)
  })

  test('oversized and unfinished headers are reported', async (t) => {
    const { send, sweep, reported, socket } = await connect(t, never)
    assert.deepEqual(await send(get(1, '/'.repeat(1000))), ['headers 1 :status=431 end'])
    await send(frame(FRAME.headers, 0, 3, '\x82'))
    await sweep(HEADER_SWEEPS)
    assert.equal(socket.destroyed, false)
    await sweep(1)
    assert.equal(socket.destroyed, true)
    assert.deepEqual(reported, ['http_max_header_bytes', 'http_request_timeout'])
  })

  test('a flood is reported, and its connection closed even if the client does not read', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const { send, setReading, reported, socket } = await connect(t, never)
    setReading(false)
    await send(...times(10_001, ping))
    assert.deepEqual(reported, ['http2_frames'])
    t.mock.timers.runAll()
    assert.equal(socket.destroyed, true)
  })
})

suite('shutdown', () => {
  test('without an acknowledgement, the connection closes after a timeout and its last response', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const response = Promise.withResolvers<HttpResponse>()
    const { connection, send, socket } = await connect(t, () => response.promise)
    connection.closeWhenIdle()
    assert.deepEqual(await send(get(1)), ['goaway 2147483647 0', 'ping'])
    t.mock.timers.runAll()
    assert.deepEqual(await send(), ['goaway 1 0'])
    assert.equal(socket.writableEnded, false)
    response.resolve(ok('a'))
    assert.deepEqual(await send(), ['headers 1 :status=200 content-length=1', 'data 1 1 end'])
    assert.equal(socket.writableEnded, true)
    t.mock.timers.runAll()
    assert.equal(socket.destroyed, true)
  })

  test('a response can ask for it', async (t) => {
    const { send } = await connect(t, () => ({ ...ok(), close: true }))
    assert.deepEqual((await send(get(1))).slice(1), ['goaway 2147483647 0', 'ping'])
  })

  test('a closing connection whose client does not read times out', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const { connection, send, setReading, sweep, socket } = await connect(t, never)
    setReading(false)
    connection.closeWhenIdle()
    await send()
    t.mock.timers.runAll()
    await send()
    await sweep(2 * REQUEST_SWEEPS)
    assert.equal(socket.destroyed, true)
  })
})
