/** The client's flow control and its bounds. test/interop/agent/http2-targets.ts compares the rest with Go's clients. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { data, frame, ping, ServerFrames, settings, windowUpdate } from './client.testing.ts'
import { ClientSession } from './client-session.ts'
import { FRAME, SETTING } from './frames.ts'

function started(body = new Uint8Array()) {
  const session = new ClientSession()
  session.take()
  session.receive(settings())
  session.take()
  session.request([':method', 'POST'], body)
  const frames = new ServerFrames()
  /** @returns what the client sends after these frames */
  const after = (...input: Buffer[]) => {
    session.receive(Buffer.concat(input))
    return frames.parse(Buffer.from(session.take())).map(({ summary }) => summary)
  }
  return { session, after }
}

test('a body stays within both windows, also after the server has shrunk one', () => {
  const { after } = started(new Uint8Array(65_545))
  assert.deepEqual(after().slice(1), ['data 1 16384', 'data 1 16384', 'data 1 16384', 'data 1 16383'])
  assert.deepEqual(after(windowUpdate(0, 4)), [])
  assert.deepEqual(after(settings([SETTING.initialWindowSize, 65_530]), windowUpdate(1, 8)), [
    'settings ack',
    'data 1 3',
  ])
  assert.deepEqual(after(windowUpdate(1, 100)), ['data 1 1'])
  assert.deepEqual(after(windowUpdate(0, 100)), ['data 1 6 end'])
})

test('a long response gets new windows', () => {
  const { after } = started()
  after()
  const half = Array<Buffer>(128).fill(data(1, new Uint8Array(16_384)))
  assert.deepEqual(after(...half), ['windowUpdate 0 2097152', 'windowUpdate 1 2097152'])
})

test('a server cannot cause unbounded output', () => {
  const { session } = started()
  assert.equal(session.receive(Buffer.concat(Array(20_000).fill(ping()))).at(-1)?.kind, 'failed')
  assert.ok(session.take().length < 200_000)
})

test('no frames cause an exception', async () => {
  const frames = fc
    .tuple(fc.nat(FRAME.continuation + 1), fc.nat(0x2f), fc.nat(3), fc.uint8Array({ maxLength: 12 }))
    .map((parts) => frame(...parts))
  await fc.assert(
    fc.property(fc.array(frames, { maxLength: 4 }), (input) => {
      const { session } = started(new Uint8Array(9))
      assert.ok(session.receive(Buffer.concat(input)).length <= input.length)
      session.take()
    }),
    { numRuns: 2_000, seed: Number(process.env.FUZZ_SEED ?? 1) },
  )
})
