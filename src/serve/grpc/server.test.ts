/** The gRPC server against raw HTTP/2 frames, in virtual time. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../base/logging/log.ts'
import { NO_METRICS } from '../../base/metrics/metrics.ts'
import { seededRandom } from '../../base/random.ts'
import { TimerQueue } from '../../base/time/timer-queue.ts'
import type { Conn } from '../../host/host.ts'
import { withScheduler } from '../../host/scheduler.ts'
import { ConsulError } from '../../model/errors.ts'
import { MessageReader, frame as prefixed } from '../../wire/grpc/frames.ts'
import * as h2 from '../../wire/http2/client.testing.ts'
import { FLAG, FRAME } from '../../wire/http2/frames.ts'
import { message, text } from '../../wire/protobuf/protobuf.ts'
import type { CallListener, GrpcMethod, ServerCall } from './call.ts'
import { DEFAULT_LIMITS, type GrpcLimits } from './limits.ts'
import { serverStream, unary } from './methods.ts'
import { makeGrpcServer } from './server.ts'

const HEAD = ':status=200 content-type=application/grpc'
const msg = (content: string) => prefixed(Buffer.from(content))

function open(id: number, more: h2.Fields = [], path = '/m'): Buffer {
  return h2.headers(id, [...h2.requestFields('POST', path), ['content-type', 'application/grpc'], ...more], false)
}

/** Serves `/m`, by default with a method that records its events. */
function setup(options: Partial<GrpcMethod> & { limits?: Partial<GrpcLimits>; opening?: Promise<void> } = {}) {
  const timers = new TimerQueue<{ run?: (() => void) | undefined }>()
  let now = 0
  const host = withScheduler({
    now: () => now,
    soon: (run: () => void) => void setImmediate(run),
    metrics: NO_METRICS,
    wake(at: number, run: () => void) {
      const timer: { run?: (() => void) | undefined } = { run }
      timers.add(at, timer)
      return () => {
        timer.run = undefined
      }
    },
  })
  const calls: ServerCall[] = []
  const events: string[] = []
  const logged: unknown[] = []
  const gauges = { calls: 0 }
  const recorder: CallListener = {
    message: (bytes) => void events.push(Buffer.from(bytes).toString()),
    halfClose: () => void events.push('halfClose'),
    drain: () => void events.push('drain'),
    close: () => void events.push('close'),
  }
  const method: GrpcMethod = {
    messageBytesMax: options.messageBytesMax ?? 10_000,
    open(call) {
      calls.push(call)
      return options.open?.(call) ?? options.opening?.then(() => recorder) ?? recorder
    },
  }
  const server = makeGrpcServer({
    host,
    methodAt: (path) => (path === '/m' ? method : undefined),
    limits: { ...DEFAULT_LIMITS, keepalive: { intervalMs: 300_000, timeoutMs: 20_000 }, ...options.limits },
    meters: {
      connection: () => () => {},
      call() {
        gauges.calls += 1
        return () => {
          gauges.calls -= 1
        }
      },
    },
    log: makeLog(
      '',
      ({ message, fields }) => void logged.push(fields.limit ?? message),
      () => 'warn',
    ),
  })

  function connect(hello: Buffer = h2.HELLO, isFromServer = false) {
    const parser = new h2.ServerFrames()
    const frames: h2.ServerFrame[] = []
    /** The streams that have got a window update. */
    const credited: number[] = []
    const state = { closed: false, paused: false, reading: true }
    const close = () => {
      if (!state.closed) queueMicrotask(() => handler.close(undefined))
      state.closed = true
    }
    const conn: Partial<Conn> = {
      remote: { host: '192.0.2.1', port: 1 },
      unsent: 0,
      end: close,
      destroy: close,
      deadline() {},
      pause: () => {
        state.paused = true
      },
      resume: () => {
        state.paused = false
      },
      write(bytes) {
        frames.push(...parser.parse(Buffer.from(bytes)))
        return state.reading
      },
    }
    const handler = server.accept(conn as Conn, isFromServer)
    handler.data(hello)
    /** @returns the server's frames since the last exchange, without settings and window updates */
    async function exchange(...input: Uint8Array[]): Promise<string[]> {
      handler.data(Buffer.concat(input))
      return read()
    }
    async function read(): Promise<string[]> {
      for (let ticks = 0; ticks < 4 || (state.paused && state.reading && !state.closed); ticks++) {
        await new Promise(setImmediate)
      }
      const summaries = frames.splice(0).map(({ summary }) => summary)
      for (const summary of summaries)
        if (/^windowUpdate [^0]/.test(summary)) credited.push(Number(summary.split(' ')[1]))
      return summaries.filter((summary) => !/^(settings|windowUpdate)/.test(summary))
    }
    return { state, handler, exchange, read, close, credited }
  }

  function advance(ms: number): void {
    const until = now + ms
    while ((timers.next() ?? Number.POSITIVE_INFINITY) <= until) {
      now = timers.next()!
      timers.takeDue(now)!.run?.()
    }
    now = until
  }

  return { server, calls, events, logged, gauges, connect, advance }
}

test('a bidirectional call: metadata, split and joined messages, trailers', async () => {
  const { connect, calls, events } = setup()
  const { exchange, read } = connect()
  const bytes = Buffer.concat([msg('one'), msg(''), msg('three')])
  await exchange(open(1, [['x-consul-token', 't']]), h2.data(1, bytes.subarray(0, 3)), h2.data(1, bytes.subarray(3)))
  const call = calls[0]!
  assert.deepEqual([call.token, call.metadata['x-consul-token'], call.remoteAddress], ['t', 't', '192.0.2.1:1'])
  call.send([Buffer.from('a'), Buffer.alloc(3000), Buffer.from('b')], { index: '7' })
  const response = [`headers 1 ${HEAD} index=7`, 'data 1 6', 'data 1 3000', 'data 1 1']
  assert.deepEqual(await exchange(h2.data(1, '', true)), response)
  call.end()
  call.send(Buffer.from('late'))
  assert.deepEqual(await read(), ['headers 1 grpc-status=0 end'])
  assert.deepEqual(events, ['one', '', 'three', 'halfClose', 'close'])
})

test('events wait for a method that opens asynchronously, and a call cancelled meanwhile is closed', async () => {
  const { promise: opening, resolve } = Promise.withResolvers<void>()
  const { connect, events } = setup({ opening })
  const { exchange, read } = connect()
  await exchange(open(1), h2.data(1, msg('a'), true), open(3), h2.data(3, msg('b')), h2.rstStream(3, 8))
  assert.deepEqual(events, [])
  resolve()
  await read()
  assert.deepEqual(events, ['a', 'halfClose', 'close'])
})

test('bad requests end only their call', async () => {
  const { connect, logged, gauges } = setup()
  const { exchange, state } = connect()
  const outcome = async (...input: Buffer[]) => /grpc-status=\d+|:status=4\d\d/.exec((await exchange(...input))[0]!)![0]
  assert.equal(await outcome(open(1, [], '/none')), 'grpc-status=12')
  assert.equal(await outcome(open(3), h2.data(3, Buffer.of(0, 0, 1, 0, 0))), 'grpc-status=8')
  assert.equal(await outcome(open(5), h2.data(5, Buffer.of(1, 0, 0, 0, 0))), 'grpc-status=12')
  assert.equal(await outcome(open(7), h2.data(7, Buffer.of(0, 0, 0, 0, 2, 0), true)), 'grpc-status=13')
  assert.equal(await outcome(open(9, [['grpc-timeout', '1x']])), 'grpc-status=13')
  assert.equal(await outcome(h2.get(11)), ':status=415')
  assert.deepEqual([state.closed, gauges.calls, logged], [false, 0, ['grpc_max_message_bytes']])
})

test('an exception ends the call with its status, and only a bug is logged', async () => {
  const errors = [new ConsulError('permission-denied'), new TypeError('bug')]
  const { connect, logged } = setup({ open: () => Promise.reject(errors.shift()) })
  const statuses = (await connect().exchange(open(1), open(3))).filter((line) => line !== 'ping')
  assert.deepEqual(statuses, [
    `headers 1 ${HEAD} grpc-status=7 grpc-message=Permission denied end`,
    `headers 3 ${HEAD} grpc-status=2 grpc-message=bug end`,
  ])
  assert.deepEqual(logged, ['gRPC method failed'])
})

test('a deadline ends the call', async () => {
  const { connect, advance, events } = setup()
  const { exchange, read } = connect()
  await exchange(open(1, [['grpc-timeout', '2S']]), h2.data(1, msg('a')))
  advance(1_999)
  assert.deepEqual(await read(), [])
  advance(1)
  assert.match((await read())[0]!, /grpc-status=4/)
  assert.deepEqual(events, ['a', 'close'])
})

test('a slow reader causes backpressure; one that stops is reset, and an idle call is not', async () => {
  const { connect, advance, calls, events, logged } = setup()
  const { exchange, read } = connect()
  await exchange(open(1), h2.data(1, msg('a')), open(3), h2.data(3, msg('b')))
  assert.equal(calls[0]!.send(Buffer.alloc(100_000)), false)
  await read()
  for (const bytes of [1, 1, 34_468]) {
    advance(50_000)
    assert.deepEqual(events, ['a', 'b'])
    await exchange(h2.windowUpdate(0, bytes), h2.windowUpdate(1, bytes))
  }
  calls[0]!.send(Buffer.from('unread'))
  advance(65_000)
  assert.deepEqual(await read(), ['rstStream 1 8'])
  assert.deepEqual([events, logged], [['a', 'b', 'drain', 'close'], ['grpc_stall_timeout']])
})

test('a client that floods without reading is no longer read', async () => {
  const { exchange, read, state, handler } = setup().connect()
  state.reading = false
  await read()
  // Each of these calls provokes a status of 2,000 bytes.
  await exchange(...Array.from({ length: 200 }, (_, i) => open(2 * i + 1, [], `/${i}${'x'.repeat(2_000)}`)))
  assert.equal(state.paused, true)
  state.reading = true
  handler.drain!()
  assert.equal((await read()).filter((line) => line.includes('grpc-status=12')).length, 200)
})

test('incomplete requests share a memory budget, and time out', async () => {
  const { connect, advance, events, logged } = setup({
    limits: { transfers: { requestBytes: 40_000, responseBytes: 0 } },
  })
  const [first, second] = [connect(), connect()]
  const partial = (id: number) => [open(id), h2.data(id, msg('x'.repeat(10_000)).subarray(0, 9_000))]
  assert.deepEqual(await first.exchange(...partial(1), open(3)), [])
  assert.match((await second.exchange(...[1, 3, 5, 7].flatMap(partial)))[0]!, /^headers 1 .*grpc-status=8/)
  assert.match((await first.read())[0]!, /grpc-status=8/)
  await second.exchange(open(9), h2.data(9, msg('small')))
  assert.deepEqual(events, ['close', 'close', 'small'])
  advance(65_000)
  assert.equal((await second.read()).filter((line) => line.includes('grpc-status=4')).length, 3)
  assert.deepEqual(logged, ['grpc_request_memory', 'grpc_stall_timeout'])
})

test('a large request waits for its window until a stalled one is ended', async () => {
  const transfers = { requestBytes: 600_000, responseBytes: 0 }
  const { connect, advance, events } = setup({ messageBytesMax: 1 << 20, limits: { transfers } })
  const { exchange, read, credited } = connect()
  const request = msg('x'.repeat(80_000))
  const pieces = (id: number, from: number, to: number) =>
    Array.from({ length: to - from }, (_, i) =>
      h2.data(id, request.subarray((from + i) * 16_384, (from + i + 1) * 16_384)),
    )
  await exchange(...[1, 3, 5].flatMap((id) => [open(id), ...pieces(id, 0, 3)]))
  assert.deepEqual(credited, [1, 3])
  advance(3_100)
  assert.equal((await read()).filter((line) => line.includes('grpc-status=8')).length, 2)
  assert.deepEqual(credited, [1, 3, 5])
  await exchange(...pieces(5, 3, 5))
  assert.equal(events.at(-1)?.length, 80_000)
})

test('over the budget, unread responses are cancelled, except those for another server', async () => {
  const transfers = { requestBytes: 1 << 20, responseBytes: 100_000 }
  const { connect, advance, calls, logged } = setup({ limits: { transfers } })
  const [client, server] = [connect(), connect(h2.HELLO, true)]
  for (const each of [client, server]) await each.exchange(open(1), h2.data(1, msg('a')))
  for (const call of calls) call.send(new Uint8Array(1 << 20))
  for (const each of [client, server]) await each.read()
  advance(3_000)
  assert.deepEqual([await client.read(), await server.read()], [['rstStream 1 8'], []])
  assert.deepEqual(logged, ['grpc_response_memory'])
})

test('streams per connection and the rate of cancellations are limited', async () => {
  const { connect, logged, advance } = setup({ limits: { streamsMax: 2 } })
  assert.deepEqual(await connect().exchange(open(1), open(3), open(5)), ['rstStream 5 7'])
  const { exchange, state } = connect()
  const cancelled = (from: number, count: number) =>
    Array.from({ length: count }, (_, i) => from + 2 * i).flatMap((id) => [open(id), h2.rstStream(id, 8)])
  await exchange(...cancelled(1, 20))
  advance(1_000)
  await exchange(...cancelled(101, 2))
  assert.equal(state.closed, false)
  await exchange(...cancelled(201, 1))
  assert.deepEqual([state.closed, logged], [true, ['grpc_max_streams', 'grpc_frames']])
})

test('a call beyond the limit fails with a status, and the client is not told to wait', async () => {
  const { connect, logged } = setup({ limits: { callsMax: 1, streamsMax: 10 } })
  const frames = await connect().exchange(open(1), open(3))
  assert.match(frames.join(), /^headers 3 /)
  assert.deepEqual(logged, ['grpc_max_streams'])
})

test('the handshake times out; silent connections are pinged and closed; clients may ping while idle', async () => {
  const { connect, advance, logged } = setup({ limits: { keepalive: { intervalMs: 30_000, timeoutMs: 20_000 } } })
  const [mute, dead, alive, pinging] = [connect(h2.HELLO.subarray(0, 9)), connect(), connect(), connect()]
  for (let seconds = 0; seconds < 60; seconds += 5) {
    advance(5_000)
    assert.deepEqual(await pinging.exchange(h2.ping()), ['ping ack'])
    if ((await alive.read()).includes('ping')) await alive.exchange(h2.frame(FRAME.ping, FLAG.ack, 0, Buffer.alloc(8)))
  }
  assert.deepEqual(
    [mute, dead, alive, pinging].map(({ state }) => state.closed),
    [true, true, false, false],
  )
  assert.deepEqual([await dead.read(), logged], [['ping'], ['grpc_handshake_timeout']])
})

test('the connections of a crowd are swept in several tasks', async () => {
  const { connect, advance } = setup({ limits: { handshakeMs: 1_000 } })
  const clients = Array.from({ length: 300 }, () => connect(Buffer.alloc(0)))
  const closed = () => clients.filter(({ state }) => state.closed).length
  advance(1_000)
  assert.equal(closed(), 128)
  while (closed() < clients.length) await new Promise(setImmediate)
})

test('a client that sends a GOAWAY and falls silent is closed', async () => {
  const { connect, advance } = setup()
  const { exchange, read, state } = connect()
  await exchange(h2.frame(FRAME.goaway, 0, 0, Buffer.alloc(8)))
  advance(2_500)
  assert.deepEqual([await read(), state.closed], [['goaway 0 0'], true])
})

test('a stop ends calls with UNAVAILABLE after a GOAWAY, and does not wait for a silent client', async () => {
  const { connect, server, advance, events } = setup()
  const { exchange, read, state } = connect()
  await exchange(open(1))
  const stopped = server.stop()
  assert.match((await read()).join('\n'), /^goaway.*\nping\nheaders 1 .*grpc-status=14/)
  assert.match((await exchange(open(3)))[0]!, /grpc-status=14/)
  advance(500)
  await stopped
  assert.deepEqual([state.closed, events], [true, ['close']])
})

test('a server stream drops repeats, and sends only the latest value after backpressure', async () => {
  const type = message<{ value: string }>({ value: text(1) })
  let publish: (response: { value: string }) => void = () => {}
  const method = serverStream({ request: type, response: type }, async (_request, _call, given) => {
    publish = given
    return () => {}
  })
  const { exchange } = setup({ open: method.open }).connect(Buffer.concat([h2.HELLO, h2.windowUpdate(0, 1 << 20)]))
  await exchange(open(1), h2.data(1, msg(''), true))
  for (const value of ['a', 'a', 'x'.repeat(70_000), 'skipped', 'last']) publish({ value })
  const sizes = (await exchange(h2.windowUpdate(1, 1 << 20))).slice(1).map((line) => Number(line.split(' ')[2]))
  assert.equal(
    sizes.reduce((a, b) => a + b),
    8 + 70_009 + 11,
  )
})

test('a request with too many fields is refused', async () => {
  const type = message<{ value: string }>({ value: text(1) })
  const signature = { request: type, response: type }
  const watch = serverStream(signature, async (_request, call) => {
    call.end()
    return () => {}
  })
  for (const method of [unary(signature, async (request) => request), watch]) {
    const { exchange } = setup({ open: method.open, messageBytesMax: method.messageBytesMax }).connect()
    const send = async (id: number, fields: number) => {
      const bytes = msg('\n\0'.repeat(fields))
      const frames = [h2.data(id, bytes.subarray(0, 10_000), false), h2.data(id, bytes.subarray(10_000), true)]
      return (await exchange(open(id), ...frames)).join('\n')
    }
    assert.match(await send(1, 8192), /grpc-status=0/)
    assert.match(await send(3, 8193), /grpc-status=3 .*too many fields/)
  }
})

test('property: messages survive any chunking', () => {
  const random = seededRandom(1)
  const below = (max: number) => Math.floor(random.float() * max)
  for (let round = 0; round < 200; round++) {
    const sent = Array.from({ length: below(6) }, (_, i) => String(i).repeat(below(2) * below(300)))
    const bytes = Buffer.concat(sent.map(msg))
    const reader = new MessageReader(300)
    const found: string[] = []
    for (let at = 0; at < bytes.length;) {
      const chunk = bytes.subarray(at, at + 1 + below(40))
      found.push(...reader.read(chunk).map(String))
      at += chunk.length
    }
    assert.deepEqual([found, reader.isWithinMessage, reader.heldBytes], [sent, false, 0])
  }
})

test('fuzz: corrupted input raises nothing, and every call is closed exactly once', async () => {
  const random = seededRandom(2)
  const below = (max: number) => Math.floor(random.float() * max)
  const { connect, calls, events, gauges, logged } = setup()
  for (let round = 0; round < 300; round++) {
    const input = Buffer.concat(
      [1, 3].flatMap((id) => [
        open(id, [['grpc-timeout', '1H']]),
        h2.data(id, msg('a')),
        h2.data(id, msg('b'), id === 1),
      ]),
    )
    for (let flips = 1 + below(3); flips > 0; flips--) input[below(input.length)] = below(256)
    const { exchange, close } = connect()
    await exchange(input)
    close()
  }
  await new Promise(setImmediate)
  assert.ok(calls.length > 100)
  assert.deepEqual([events.filter((event) => event === 'close').length, gauges.calls], [calls.length, 0])
  assert.ok(!logged.includes('gRPC method failed'))
})
