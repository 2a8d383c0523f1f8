/** Properties of the HTTP/2 session under fragmented, mutated and random input (seed: PROCONSUL_FUZZ_SEED). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import {
  block,
  data,
  frame,
  get,
  HELLO,
  ping,
  requestFields,
  rstStream,
  settings,
  windowUpdate,
} from './client.testing.ts'
import { DEFAULT_WINDOW_BYTES, FLAG, FRAME, SETTING } from './frames.ts'
import { OPTIONS, TestSession } from './session.testing.ts'

const RUNS = {
  seed: Number(process.env.PROCONSUL_FUZZ_SEED ?? 1),
  numRuns: Number(process.env.PROCONSUL_FUZZ_COUNT ?? 200),
}

/** The frames of one step of a client. `next` is the ID of the next stream, and `last` that of the latest. */
type Step = (next: number, last: number) => Buffer[]

const request: fc.Arbitrary<Step> = fc
  .tuple(fc.nat(40_000), fc.boolean(), fc.boolean(), fc.option(fc.nat(60)))
  .map(([responseBytes, hasBody, indexed, splitAt]) => (id) => {
    const bytes = block(requestFields('PUT', `/${responseBytes}`), indexed)
    const flags = hasBody ? 0 : FLAG.endStream
    if (splitAt === null) return [frame(FRAME.headers, flags | FLAG.endHeaders, id, bytes)]
    return [
      frame(FRAME.headers, flags, id, bytes.subarray(0, splitAt)),
      frame(FRAME.continuation, FLAG.endHeaders, id, bytes.subarray(splitAt)),
    ]
  })

const otherFrame: fc.Arbitrary<Step> = fc.oneof(
  fc.tuple(fc.uint8Array(), fc.boolean()).map(
    ([bytes, end]): Step =>
      (_, last) => [data(last, bytes, end)],
  ),
  fc.nat(8).map(
    (code): Step =>
      (_, last) => [rstStream(last, code)],
  ),
  fc.nat(70_000).map(
    (bytes): Step =>
      (_, last) => [windowUpdate(bytes % 2 === 0 ? 0 : last, bytes)],
  ),
  fc.tuple(fc.constantFrom(1, 4, 9), fc.nat(70_000)).map(
    (entry): Step =>
      () => [settings(entry)],
  ),
  fc.constant<Step>(() => [ping()]),
)

const randomFrame: fc.Arbitrary<Step> = fc
  .tuple(fc.nat(10), fc.nat(63), fc.nat(2), fc.uint8Array())
  .map(([type, flags, target, payload]) => (next, last) => [frame(type, flags, [0, last, next][target]!, payload)])

function conversation(step: fc.Arbitrary<Step>): fc.Arbitrary<Buffer> {
  return fc.tuple(request, fc.array(step, { maxLength: 30, size: 'max' })).map(([first, steps]) => {
    const frames: Buffer[] = [HELLO]
    let next = 1
    for (const each of [first, ...steps]) {
      const added = each(next, next - 2)
      if (added[0]![3] === FRAME.headers) next += 2
      frames.push(...added)
    }
    return Buffer.concat(frames)
  })
}

const plausible = conversation(fc.oneof(request, otherFrame))
const hostile = fc.oneof(
  conversation(fc.oneof(request, otherFrame, randomFrame)),
  fc.tuple(plausible, fc.nat(), fc.nat(255)).map(([bytes, at, byte]) => {
    const mutated = Buffer.from(bytes)
    mutated[at % mutated.length] = byte
    return mutated
  }),
)

/** Responds to most requests at once, with the number of bytes in their path. */
function serve(chunks: Buffer[]) {
  const peer = new TestSession()
  peer.onRequest = ({ id }, { url }) => {
    const bytes = (Number(url.slice(1)) || 0) & 0xffff
    if (bytes % 4 !== 0) peer.respond(id, Buffer.alloc(bytes))
  }
  for (const chunk of chunks) {
    peer.feed(chunk)
    assert.ok(peer.session.streams.size <= OPTIONS.streamsMax)
  }
  const output = peer.send()
  peer.session.destroy()
  assert.equal(peer.session.queuedDataBytes, 0)
  return { output, events: peer.events }
}

function split(bytes: Buffer, sizes: number[]): Buffer[] {
  const chunks: Buffer[] = []
  for (let at = 0; at < bytes.length; at += chunks.at(-1)!.length) {
    chunks.push(bytes.subarray(at, at + sizes[chunks.length % sizes.length]!))
  }
  return chunks
}

test('any split of the bytes gives the same events and output', async () => {
  const sizes = fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1 })
  const property = fc.property(fc.oneof(plausible, hostile), sizes, (bytes, chunkSizes) => {
    assert.deepEqual(serve(split(bytes, chunkSizes)), serve([bytes]))
  })
  await fc.assert(property, RUNS)
})

test('no input throws, and each request is closed exactly once, by its last event', async () => {
  const property = fc.property(hostile, (bytes) => {
    const events = serve([bytes]).events.map((event) => event.split(' '))
    const byStream = Map.groupBy(
      events.filter(([, id]) => Number(id) > 0),
      ([, id]) => id,
    )
    for (const ofStream of byStream.values()) {
      assert.match(ofStream.map(([kind]) => kind).join(' '), /^request( data)*( end)? (done|abort)$/)
    }
  })
  await fc.assert(property, RUNS)
})

test('responses arrive intact, and within the windows, however the client opens them', async () => {
  const amount = fc.integer({ min: 1, max: 80_000 })
  const step = fc.tuple(fc.constantFrom(0, 1, 3, 5, 'initial' as const), amount, amount)
  const source = Buffer.from(new Uint8Array(81_000).map((_, i) => i % 251))
  const property = fc.property(fc.tuple(amount, amount, amount), fc.array(step), (sizes, steps) => {
    const peer = new TestSession()
    const bodies = new Map(sizes.map((size, i) => [2 * i + 1, source.subarray(i, i + size)]))
    const ids = [...bodies.keys()]
    const windows = new Map([0, ...ids].map((id) => [id, DEFAULT_WINDOW_BYTES]))
    const received = new Map(ids.map((id) => [id, [] as Buffer[]]))
    const grow = (id: number, bytes: number) => windows.set(id, windows.get(id)! + bytes)
    let initial = DEFAULT_WINDOW_BYTES
    peer.feed(HELLO, ...ids.map((id) => get(id)))
    for (const [id, body] of bodies) peer.respond(id, body)

    const finalSteps = [0, ...ids].map((id) => [id, 1 << 20, 1 << 20] as const)
    for (const [target, bytes, outputBytesMax] of [...steps, ...finalSteps]) {
      if (target === 'initial') {
        peer.feed(settings([SETTING.initialWindowSize, bytes]))
        for (const id of ids) grow(id, bytes - initial)
        initial = bytes
      } else {
        peer.feed(windowUpdate(target, bytes))
        grow(target, bytes)
      }
      for (const { type, streamId, payload } of peer.output(outputBytesMax)) {
        if (type !== FRAME.data) continue
        received.get(streamId)!.push(payload)
        for (const id of [0, streamId]) assert.ok(grow(id, -payload.length).get(id)! >= 0, `window of ${id} exceeded`)
      }
    }
    for (const [id, body] of bodies) assert.ok(Buffer.concat(received.get(id)!).equals(body))
    assert.equal(peer.session.streams.size, 0)
  })
  await fc.assert(property, RUNS)
})
