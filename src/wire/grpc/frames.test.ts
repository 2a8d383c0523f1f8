/** Tests gRPC message framing. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { frame, GrpcError, makeUnframe, messageHeader } from './frames.ts'

suite('gRPC frames', () => {
  test('are reassembled from single bytes, and split from one chunk', () => {
    const sent = ['', 'a', 'bc'.repeat(200)].map((text) => Buffer.from(text))
    const stream = Buffer.concat(sent.map(frame))
    const unframe = makeUnframe(400)
    const found = [...stream].flatMap((byte) => unframe(Uint8Array.of(byte)))
    assert.deepEqual(found.map(String), sent.map(String))
    assert.deepEqual(makeUnframe(400)(stream).map(String), sent.map(String))
  })

  test('oversized and compressed messages are rejected by their prefix', () => {
    assert.throws(() => makeUnframe(9)(Uint8Array.of(0, 0, 0, 0, 10)), GrpcError)
    assert.throws(() => makeUnframe(9)(Uint8Array.of(1, 0, 0, 0, 1, 0)), GrpcError)
  })

  test('grpc-message is percent-encoded', () => {
    assert.equal(messageHeader('100% "ü"\n'), '100%25 "%C3%BC"%0A')
  })
})
