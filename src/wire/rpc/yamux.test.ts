/** Tests a yamux session against another session, against frames recorded from Consul, and against malformed input. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { vectorFile, vectors } from '../testdata/vectors.ts'
import { UNACCEPTED_MAX, WINDOW_BYTES, Yamux, YamuxError, type YamuxEvent } from './yamux.ts'
import { type Flags, type FrameType, FrameWriter } from './yamux-frame.ts'

const client = (now = 0) => new Yamux({ role: 'client', now, streamsMax: 0 })
const server = (streamsMax?: number) => new Yamux({ role: 'server', now: 0, ...(streamsMax && { streamsMax }) })

function drain(side: Yamux): Uint8Array {
  return new Uint8Array(Buffer.concat(side.take()))
}

/** Exchanges bytes until neither side has output. */
function settle(a: Yamux, b: Yamux): { a: YamuxEvent[]; b: YamuxEvent[] } {
  const events: { a: YamuxEvent[]; b: YamuxEvent[] } = { a: [], b: [] }
  for (;;) {
    const toB = drain(a)
    if (toB.length > 0) events.b.push(...b.receive(toB))
    const toA = drain(b)
    if (toA.length > 0) events.a.push(...a.receive(toA))
    if (toA.length === 0 && toB.length === 0) return events
  }
}

function frame(type: FrameType, flags: Flags, stream: number, length: number, payload?: Uint8Array): Uint8Array {
  const out = new FrameWriter()
  out.frame({ type, flags, stream, length })
  return Buffer.concat([...out.take(), ...(payload === undefined ? [] : [payload])])
}

const text = (events: YamuxEvent[]) =>
  Buffer.concat(events.map((event) => (event.kind === 'data' ? event.bytes : new Uint8Array()))).toString()
const size = (events: YamuxEvent[]) =>
  events.reduce((sum, event) => sum + (event.kind === 'data' ? event.bytes.length : 0), 0)
const kinds = (events: YamuxEvent[]) => events.map(({ kind }) => kind)

test('a stream is opened, used in both directions and closed by both sides', () => {
  const a = client()
  const b = server()
  const stream = a.open()!
  assert.equal(stream, 1)
  a.write(stream, Buffer.from('question'))
  const opened = settle(a, b)
  assert.deepEqual(kinds(opened.b), ['opened', 'data'])
  assert.equal(text(opened.b), 'question')
  b.write(stream, Buffer.from('answer'))
  assert.equal(text(settle(a, b).a), 'answer')
  a.end(stream)
  assert.deepEqual(kinds(settle(a, b).b), ['ended'])
  b.end(stream)
  assert.deepEqual(kinds(settle(a, b).a), ['ended'])
  assert.deepEqual([a.streams, b.streams], [0, 0])
})

test('data is limited by the window and resumes on window updates', () => {
  const a = client()
  const b = server()
  const stream = a.open()!
  const sent = Buffer.alloc(WINDOW_BYTES * 3 + 5, 'x')
  a.write(stream, sent)
  a.end(stream)
  let got = 0
  let rounds = 0
  for (; rounds < 20; rounds++) {
    const { b: events } = settle(a, b)
    if (events.length === 0) break
    const arrived = size(events)
    assert.ok(arrived <= WINDOW_BYTES)
    got += arrived
    b.consumed(stream, arrived)
  }
  assert.equal(got, sent.length)
  assert.equal(rounds, 4)
  assert.equal(b.streams, 1, 'our side has not ended yet')
})

test('exceeding the window ends the session', () => {
  const b = server()
  b.receive(frame('window', { syn: true }, 1, 0))
  assert.throws(() => b.receive(frame('data', {}, 1, WINDOW_BYTES + 1)), YamuxError)
  const goAway = drain(b).subarray(-12)
  assert.deepEqual([...goAway], [0, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1])
})

test('a duplicate SYN or FIN ends the session', () => {
  const twice = server()
  twice.receive(frame('window', { syn: true }, 1, 0))
  assert.throws(() => twice.receive(frame('window', { syn: true }, 1, 0)), YamuxError)
  const ended = server()
  ended.receive(frame('window', { syn: true }, 1, 0))
  assert.deepEqual(kinds(ended.receive(frame('window', { fin: true }, 1, 0))), ['ended'])
  assert.throws(() => ended.receive(frame('window', { fin: true }, 1, 0)), YamuxError)
})

test('frames for closed streams are ignored', () => {
  const b = server()
  assert.deepEqual(b.receive(frame('data', {}, 9, 5, Buffer.from('bytes'))), [])
  assert.deepEqual(b.receive(frame('window', { fin: true }, 9, 0)), [])
  assert.deepEqual(b.receive(frame('window', { rst: true }, 9, 0)), [])
  assert.deepEqual(kinds(b.receive(frame('data', { syn: true }, 1, 2, Buffer.from('ok')))), ['opened', 'data'])
  b.reset(1)
  assert.deepEqual(b.receive(frame('data', {}, 1, 2, Buffer.from('no'))), [])
})

test('SYN and FIN may be set on a data frame', () => {
  const b = server()
  const events = b.receive(frame('data', { syn: true, fin: true }, 1, 2, Buffer.from('ok')))
  assert.deepEqual(kinds(events), ['opened', 'data', 'ended'])
})

test('streams beyond the limit are reset', () => {
  const b = server(1)
  const a = client()
  const [first, second] = [a.open()!, a.open()!]
  const { a: received } = settle(a, b)
  assert.deepEqual(received, [{ kind: 'reset', stream: second }])
  a.end(first)
  b.end(first)
  settle(a, b)
  a.open()
  assert.deepEqual(kinds(settle(a, b).b), ['opened'], 'a closed stream frees its slot')
})

test('SYNs beyond the accept backlog are held back', () => {
  const a = client()
  const ids = Array.from({ length: UNACCEPTED_MAX + 2 }, () => a.open()!)
  const last = ids.at(-1)!
  a.write(last, Buffer.from('late'))
  const opening = drain(a)
  assert.equal(opening.length, UNACCEPTED_MAX * 12)
  a.receive(frame('window', { ack: true }, ids[0]!, 0))
  assert.equal(drain(a).length, 12)
  a.reset(ids[1]!)
  const rest = drain(a)
  assert.equal(rest.length, 12 + 12 + 12 + 4, 'a reset, then the last stream with its bytes')
})

test('pings are echoed, and an unanswered ping ends the session', () => {
  const b = server()
  b.receive(frame('ping', { syn: true }, 0, 77))
  assert.deepEqual([...drain(b)], [0, 2, 0, 2, 0, 0, 0, 0, 0, 0, 0, 77])
  const a = client(1000)
  a.tick(2000)
  assert.equal(drain(a).length, 0)
  assert.equal(a.wakeAt(), 31_000)
  a.tick(31_000)
  assert.deepEqual([...drain(a)], [0, 2, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0])
  assert.equal(a.wakeAt(), 41_000)
  a.receive(frame('ping', { ack: true }, 0, 0))
  a.tick(61_000)
  assert.deepEqual([...drain(a)].slice(-1), [1], 'the next value')
  assert.throws(() => a.tick(71_000), YamuxError)
})

test('a server pings only a client that has fallen silent, and a client pings regardless', () => {
  const [a, b] = [client(), server()]
  for (let now = 1000; now <= 91_000; now += 30_000) {
    b.tick(now)
    b.onHeard(now)
  }
  assert.equal(drain(b).length, 0)
  b.tick(b.wakeAt())
  assert.equal(drain(b).length, 12)
  assert.equal(b.wakeAt(), 136_000)
  assert.throws(() => b.tick(136_000), YamuxError)
  a.onHeard(29_000)
  assert.equal(a.wakeAt(), 30_000)
})

test('a busy session collects its output in large buffers, and an idle one keeps only a small one', () => {
  const a = client()
  const id = a.open()!
  const bufferOfWrite = () => {
    a.write(id, new Uint8Array(100))
    return a.take().at(-1)!.buffer.byteLength
  }
  assert.equal(bufferOfWrite(), 256)
  for (let i = 0; i < 100; i++) bufferOfWrite()
  assert.equal(bufferOfWrite(), 16 << 10)
  a.tick(1)
  assert.equal(bufferOfWrite(), 256)
})

test('no streams are opened after GoAway', () => {
  const a = client()
  const b = server()
  const stream = a.open()!
  b.goAway('normal')
  assert.deepEqual(settle(a, b).a.at(0), { kind: 'go-away', code: 'normal' })
  assert.equal(a.open(), undefined)
  a.write(stream, Buffer.from('still'))
  assert.equal(text(settle(a, b).b), 'still')
})

test('decodes both sides of a recorded Consul session', () => {
  const [session] = vectors('yamux').filter(({ name }) => name === 'session')
  const fromClient = vectorFile('yamux', String(session!.client)).subarray(1)
  const fromServer = vectorFile('yamux', String(session!.server))
  const count = (frames: unknown) =>
    (frames as { type: string; length: number }[]).reduce((sum, f) => sum + (f.type === 'data' ? f.length : 0), 0)

  const b = server()
  const received = b.receive(fromClient)
  assert.equal(kinds(received)[0], 'opened')
  assert.equal(size(received), count(session!.clientFrames))

  const a = client()
  a.open()
  drain(a)
  assert.equal(size(a.receive(fromServer)), count(session!.serverFrames))
})

test('any chunking yields the same events', async () => {
  const a = client()
  const streams = [a.open()!, a.open()!]
  for (const stream of streams) a.write(stream, Buffer.alloc(300, stream))
  a.end(streams[0]!)
  const bytes = drain(a)
  const summary = (events: YamuxEvent[]) => {
    const perStream = new Map<number, string>()
    for (const event of events) {
      if (event.kind === 'go-away' || event.kind === 'refused') continue
      const what = event.kind === 'data' ? Buffer.from(event.bytes).toString('hex') : event.kind
      perStream.set(event.stream, (perStream.get(event.stream) ?? '') + what)
    }
    return perStream
  }
  const expected = summary(server().receive(bytes))
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 }), (sizes) => {
      const b = server()
      const events: YamuxEvent[] = []
      for (let at = 0, i = 0; at < bytes.length; i++) {
        const size = sizes[i % sizes.length]!
        events.push(...b.receive(bytes.subarray(at, at + size)))
        at += size
      }
      assert.deepEqual(summary(events), expected)
    }),
    { numRuns: 50 },
  )
})

test('arbitrary frames throw only YamuxError', async () => {
  const frames = fc.array(
    fc.record({
      type: fc.integer({ min: 0, max: 4 }),
      flags: fc.integer({ min: 0, max: 17 }),
      stream: fc.integer({ min: 0, max: 4 }),
      length: fc.oneof(fc.integer({ min: 0, max: 20 }), fc.constant(0xffff_ffff)),
    }),
    { maxLength: 30 },
  )
  await fc.assert(
    fc.property(frames, fc.uint8Array({ maxLength: 60 }), (list, noise) => {
      const b = server(3)
      try {
        for (const { type, flags, stream, length } of list) {
          const bytes = Buffer.alloc(12)
          bytes[1] = type
          bytes[3] = flags
          bytes.writeUInt32BE(stream, 4)
          bytes.writeUInt32BE(length, 8)
          b.receive(bytes)
          b.write(stream, noise)
        }
        b.receive(noise)
        assert.ok(b.streams <= 3)
      } catch (error) {
        assert.ok(error instanceof YamuxError, String(error))
      }
    }),
    { numRuns: 2000 },
  )
})
