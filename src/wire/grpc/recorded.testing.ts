/** A streaming connection recorded between a Consul 1.16.4 client agent and server. */
import { readFileSync } from 'node:fs'
import { makeUnframe } from './frames.ts'

const TESTDATA = new URL('testdata/', import.meta.url)
const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
const FRAME_HEAD_BYTES = 9
const DATA = 0

/** The raw bytes that one side sent. */
export function recorded(side: 'client' | 'server'): Buffer {
  return readFileSync(new URL(`subscribe.${side}.bin`, TESTDATA))
}

/** The HTTP/2 frames of one side, with their types and end offsets. */
function* frames(side: 'client' | 'server'): Generator<{ type: number; body: Buffer; end: number }> {
  const bytes = recorded(side)
  // The client starts with the protocol byte of the server port.
  let at = side === 'client' ? 1 + PREFACE.length : 0
  while (at < bytes.length) {
    const end = at + FRAME_HEAD_BYTES + bytes.readUIntBE(at, 3)
    yield { type: bytes[at + 3]!, body: bytes.subarray(at + FRAME_HEAD_BYTES, end), end }
    at = end
  }
}

/** The gRPC messages of one side in order of arrival, across all streams. */
export function recordedMessages(side: 'client' | 'server'): Uint8Array[] {
  const unframe = makeUnframe(1 << 20)
  return [...frames(side)].flatMap(({ type, body }) => (type === DATA ? unframe(body) : []))
}

/** The client's bytes up to its first request. The rest depends on the recorded server's responses. */
export function recordedOpening(): Buffer {
  for (const { type, end } of frames('client')) if (type === DATA) return recorded('client').subarray(0, end)
  throw new Error('the recording has no request')
}
