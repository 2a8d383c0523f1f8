/**
 * The HTTP/2 session: requests, flow control, shutdown and limits. h2spec covers framing errors in the interop tier.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import {
  block,
  data,
  type Fields,
  frame,
  get,
  HELLO,
  headers,
  ping,
  put,
  requestFields,
  rstStream,
  settings,
  windowUpdate,
} from './client.testing.ts'
import { ERROR } from './errors.ts'
import { CREDIT_MAX } from './flood-guard.ts'
import { FLAG, FRAME, PREFACE, SETTING, STREAM_ID_MAX, WINDOW_BYTES_MAX } from './frames.ts'
import { OK, OPTIONS, TestSession } from './session.testing.ts'

const FULL = Buffer.alloc(16_384)
const times = <T>(count: number, make: (i: number) => T) => Array.from({ length: count }, (_, i) => make(i))

function open(): TestSession {
  const peer = new TestSession()
  assert.deepEqual(peer.send(HELLO), ['settings', 'windowUpdate 0 65537', 'settings ack'])
  return peer
}

suite('requests', () => {
  test('headers: the first value wins, cookies are joined, and paths are ASCII', () => {
    const peer = open()
    const more = ['cookie:a=1', 'x:1', 'cookie:b=2', 'x:2'].map((field) => field.split(':') as [string, string])
    peer.send(headers(1, [...requestFields('FOO', '/\xc3\xa9'), ...more], true))
    const head = peer.heads.get(1)!
    assert.deepEqual([head.method, head.url], ['FOO', '/%C3%A9'])
    assert.deepEqual(['x', 'cookie', 'host', 'y'].map(head.header, head), ['1', 'a=1; b=2', 'a', undefined])
    assert.deepEqual(head.headers(), ['x', '1', 'x', '2', 'cookie', 'a=1; b=2'])
  })

  test('a malformed request fails alone', () => {
    const withField = (...fields: Fields): Fields => [...requestFields(), ...fields]
    const requests: Fields[] = [
      withField(['X', 'a']),
      withField(['', 'a']),
      withField(['x', 'a\r\nb: c']),
      withField(['transfer-encoding', 'chunked']),
      withField(['te', 'gzip']),
      withField(['content-length', '1']),
      withField(['content-length', '-0']),
      withField(['content-length', '1'], ['content-length', '0']),
      withField([':path', '/']),
      withField([':status', '200']),
      [['x', 'a'], ...requestFields()],
      requestFields().slice(1),
      requestFields('GET', 'a'),
      requestFields('GET', '*'),
      requestFields('G T'),
      requestFields('CONNECT'),
    ]
    for (const fields of requests) {
      const peer = open()
      assert.deepEqual(peer.send(headers(1, fields, true), get(3)), ['rstStream 1 1'], JSON.stringify(fields))
      assert.deepEqual(peer.events, ['request 3 GET /'])
    }
  })

  test('a body that differs from its content-length never ends', () => {
    for (const body of ['ab', 'abcd']) {
      const peer = open()
      assert.deepEqual(peer.send(put(1, '/', [['content-length', '3']]), data(1, body, true)), ['rstStream 1 1'])
      assert.ok(!peer.events.includes('end 1') && peer.events.includes('abort 1'))
    }
  })

  test('a stream is bidirectional, with trailers both ways', () => {
    const peer = open()
    peer.send(put(1), frame(FRAME.data, FLAG.padded, 1, '\x02abc\0\0'))
    const stream = peer.streams.get(1)!
    peer.session.sendHeaders(stream, OK, false)
    peer.session.write(stream, Buffer.from('one'))
    assert.deepEqual(peer.send(), ['headers 1 :status=200', 'data 1 3'])
    peer.send(data(1, 'd'), headers(1, [['x', 'y']], true))
    peer.session.write(stream, Buffer.from('last'))
    peer.session.end(stream, ['grpc-status', '0'])
    assert.deepEqual(peer.send(), ['data 1 4', 'headers 1 grpc-status=0 end'])
    assert.deepEqual(peer.events, ['request 1 PUT /', 'data 1 3', 'drain 1', 'data 1 1', 'end 1', 'done 1'])
  })

  /** Responds before the request has ended. @returns the acknowledgement of the ping that follows */
  function respondEarly(peer: TestSession): Buffer {
    peer.send(put(1))
    peer.respond(1, Buffer.from('no'))
    const output = peer.output()
    assert.deepEqual(
      output.map(({ summary }) => summary),
      ['headers 1 :status=200', 'data 1 2 end', 'ping'],
    )
    return frame(FRAME.ping, FLAG.ack, 0, output[2]!.payload)
  }

  test('a request is reset only once the client has its early response, and frames in flight are ignored', () => {
    const peer = open()
    const ack = respondEarly(peer)
    assert.deepEqual(peer.send(data(1, FULL), ack, ack), ['rstStream 1 0'])
    const late = [...times(3, () => data(1, FULL)), headers(1, [['x', 'y']], true)]
    assert.deepEqual(peer.send(...late), ['windowUpdate 0 65536'])
  })

  test('a request that the client closes after an early response is not reset', () => {
    for (const last of [data(1, 'x', true), headers(1, [], true), rstStream(1, ERROR.cancel)]) {
      const peer = open()
      assert.deepEqual(peer.send(last, respondEarly(peer)), [])
    }
  })

  test('large response headers continue in further frames', () => {
    const peer = open()
    peer.send(get(1))
    const location = 'x'.repeat(40_000)
    peer.session.sendHeaders(peer.streams.get(1)!, ['location', location], true)
    assert.deepEqual(peer.send(), ['headers 1 end', 'continuation 1', `continuation 1 location=${location}`])
  })
})

suite('flow control', () => {
  test('streams take turns until the window of the connection is used up', () => {
    const peer = open()
    peer.send(get(1), get(3), get(5))
    for (const [id, bytes] of [
      [1, 40_000],
      [3, 40_000],
      [5, 10],
    ] as const)
      peer.respond(id, Buffer.alloc(bytes))
    assert.deepEqual(peer.send().slice(3), [
      'data 1 16384',
      'data 3 16384',
      'data 5 10 end',
      'data 1 16384',
      'data 3 16373',
    ])
    assert.equal(peer.session.hasOutput, false)
    assert.deepEqual(peer.send(windowUpdate(0, 100_000)), ['data 1 7232 end', 'data 3 7243 end'])
    assert.equal(peer.session.queuedDataBytes, 0)
  })

  test('a stream without a window does not hold up others, and a reset frees its data', () => {
    const peer = open()
    peer.send(settings([SETTING.initialWindowSize, 0]), get(1), get(3), windowUpdate(3, 5))
    for (const id of [1, 3]) peer.respond(id, Buffer.alloc(5))
    assert.deepEqual(peer.send().slice(2), ['data 3 5 end'])
    assert.deepEqual(peer.send(settings([SETTING.initialWindowSize, 2])), ['settings ack', 'data 1 2'])
    assert.deepEqual(peer.send(settings([SETTING.initialWindowSize, 0]), windowUpdate(1, 3)), [
      'settings ack',
      'data 1 1',
    ])
    peer.send(rstStream(1, ERROR.cancel))
    assert.equal(peer.session.queuedDataBytes, 0)
  })

  test('a paused stream gets no window, and is reset if the client ignores that', () => {
    const peer = open()
    peer.onRequest = (stream) => peer.session.setPaused(stream, true)
    const window = (id: number) => [put(id), ...times(OPTIONS.windowBytes / FULL.length, () => data(id, FULL))]
    assert.deepEqual(
      peer.send(...window(1), ...window(3)),
      times(4, () => 'windowUpdate 0 65536'),
    )
    peer.session.setPaused(peer.streams.get(1)!, false)
    assert.deepEqual(peer.send(data(1, 'x'), data(3, 'x')), ['windowUpdate 1 131072', 'rstStream 3 3'])
  })

  test('a setting that overflows the window of a stream ends the connection', () => {
    const peer = open()
    const output = peer.send(get(1), windowUpdate(1, 1), settings([SETTING.initialWindowSize, WINDOW_BYTES_MAX]))
    assert.deepEqual(output, ['goaway 1 3'])
  })
})

suite('shutdown', () => {
  test('requests that were sent before the client saw the GOAWAY are served', () => {
    const peer = open()
    peer.session.shutdown()
    const [goaway, shutdownPing] = peer.output()
    assert.equal(goaway?.summary, `goaway ${STREAM_ID_MAX} 0`)
    assert.equal(peer.session.finished, false)
    const ack = frame(FRAME.ping, FLAG.ack, 0, shutdownPing!.payload)
    assert.deepEqual(peer.send(get(1), ack, put(3), data(3, 'x')), ['goaway 1 0', 'rstStream 3 7'])
    assert.equal(peer.session.finished, false)
    peer.respond(1, Buffer.from('ok'))
    assert.deepEqual(peer.send(), ['headers 1 :status=200', 'data 1 2 end'])
    assert.equal(peer.session.finished, true)
  })

  test('a connection error aborts all streams, and later input is ignored', () => {
    const peer = open()
    assert.deepEqual(peer.send(get(1), data(0, 'x'), ping(), get(3)), ['goaway 1 1'])
    assert.deepEqual(peer.events.slice(1), ['abort 1', 'error: invalid stream ID for the frame type'])
    assert.equal(peer.session.finished, true)
  })

  test('the connection must start with the preface and SETTINGS', () => {
    for (const start of [Buffer.from('GET'), Buffer.concat([PREFACE, ping()])]) {
      assert.equal(new TestSession().send(start).at(-1), 'goaway 0 1')
    }
  })
})

suite('limits', () => {
  const CALM = new RegExp(`^goaway \\d+ ${ERROR.enhanceYourCalm}$`)

  test('streams beyond the limit are refused until one closes', () => {
    const peer = open()
    assert.deepEqual(peer.send(...times(5, (i) => get(2 * i + 1))), ['rstStream 9 7'])
    assert.deepEqual(peer.send(rstStream(1, ERROR.cancel), get(11)), [])
  })

  test('headers that expand beyond the limit get a 431, and the table stays in sync', () => {
    const peer = open()
    const flags = FLAG.endHeaders | FLAG.endStream
    const large = Buffer.concat([
      block(requestFields()),
      block([['x', 'y'.repeat(4000)]], true),
      Buffer.alloc(9000, 0xbe),
    ])
    assert.deepEqual(peer.send(frame(FRAME.headers, flags, 1, large)), ['headers 1 :status=431 end'])
    peer.send(frame(FRAME.headers, flags, 3, Buffer.concat([block(requestFields()), Buffer.of(0xbe)])))
    assert.deepEqual(peer.events, ['headers too large', 'request 3 GET /'])
    assert.equal(peer.heads.get(3)?.header('x')?.length, 4000)
  })

  test('a header block without an end closes the connection, even if its frames are empty', () => {
    for (const [count, payload] of [
      [100, ''],
      [6, FULL],
    ] as const) {
      const fragments = times(count, () => frame(FRAME.continuation, 0, 1, payload))
      assert.match(
        open()
          .send(frame(FRAME.headers, 0, 1, 'x'), ...fragments)
          .join(),
        CALM,
      )
    }
  })

  const FLOODS: Record<string, Buffer> = {
    PING: ping(),
    SETTINGS: settings(),
    PRIORITY: frame(FRAME.priority, 0, 99, '\0\0\0\0\0'),
    WINDOW_UPDATE: windowUpdate(0, 1),
    'empty DATA': data(1, ''),
    unknown: frame(0x42, 0, 0),
  }
  for (const [name, flood] of Object.entries(FLOODS)) {
    test(`a flood of ${name} frames closes the connection`, () => {
      const peer = open()
      peer.feed(put(1), Buffer.alloc(flood.length * (CREDIT_MAX + 1), flood))
      assert.equal(peer.events.at(-1), 'error: too many frames that serve no request')
    })
  }

  test('a SETTINGS frame with many entries closes the connection', () => {
    const entries = times(33, (i): [number, number] => [SETTING.initialWindowSize, i])
    assert.match(
      open()
        .send(settings(...entries))
        .join(),
      CALM,
    )
  })

  test('provoking resets closes the connection', () => {
    const peer = open()
    const output = peer.send(...times(1000, (i) => [get(2 * i + 1), windowUpdate(2 * i + 1, 0)]).flat())
    assert.match(output.at(-1)!, CALM)
  })

  test('a client may cancel any number of requests, and keep pinging an idle connection', () => {
    const peer = open()
    for (let id = 1; id < 1.2 * CREDIT_MAX; id += 2) peer.feed(get(id), rstStream(id, ERROR.cancel), ping())
    for (let period = 0; period < 2; period++) {
      peer.session.refillAllowance()
      peer.feed(Buffer.alloc(ping().length * CREDIT_MAX, ping()))
    }
    assert.equal(peer.session.finished, false)
  })
})
