/** A client's side of HTTP/2 for tests: builds arbitrary frames, valid or not, and parses the server's. */
import assert from 'node:assert/strict'
import { FLAG, FRAME, FRAME_HEADER_BYTES, PREFACE } from './frames.ts'
import { HpackDecoder } from './hpack-decoder.ts'

export type Fields = readonly (readonly [name: string, value: string])[]

export function frame(type: number, flags: number, streamId: number, payload: Uint8Array | string = ''): Buffer {
  const bytes = typeof payload === 'string' ? Buffer.from(payload, 'latin1') : payload
  const header = Buffer.from([0, 0, 0, type, flags, ...uint32(streamId)])
  header.writeUIntBE(bytes.length, 0, 3)
  return Buffer.concat([header, bytes])
}

export function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(value)
  return bytes
}

export function settings(...entries: [id: number, value: number][]): Buffer {
  return frame(FRAME.settings, 0, 0, Buffer.from(entries.flatMap(([id, value]) => [0, id, ...uint32(value)])))
}

export const HELLO = Buffer.concat([PREFACE, settings()])

/** A header block of literals. @param indexed adds them to the dynamic table */
export function block(fields: Fields, indexed = false): Buffer {
  const literals = fields.map(([name, value]) => (indexed ? '\x40' : '\0') + literal(name) + literal(value))
  return Buffer.from(literals.join(''), 'latin1')
}

function literal(text: string): string {
  if (text.length < 127) return String.fromCharCode(text.length) + text
  const length = [127]
  let rest = text.length - 127
  for (; rest > 127; rest >>= 7) length.push(0x80 | (rest & 127))
  return String.fromCharCode(...length, rest) + text
}

export function requestFields(method = 'GET', path = '/'): Fields {
  return Object.entries({ ':method': method, ':scheme': 'https', ':authority': 'a', ':path': path })
}

export function headers(streamId: number, fields: Fields, endStream: boolean): Buffer {
  return frame(FRAME.headers, FLAG.endHeaders | (endStream ? FLAG.endStream : 0), streamId, block(fields))
}

export const get = (streamId: number, path = '/') => headers(streamId, requestFields('GET', path), true)
export const put = (streamId: number, path = '/', more: Fields = []) =>
  headers(streamId, [...requestFields('PUT', path), ...more], false)
export const data = (streamId: number, payload: Uint8Array | string, endStream = false) =>
  frame(FRAME.data, endStream ? FLAG.endStream : 0, streamId, payload)
export const rstStream = (streamId: number, code: number) => frame(FRAME.rstStream, 0, streamId, uint32(code))
export const windowUpdate = (streamId: number, bytes: number) => frame(FRAME.windowUpdate, 0, streamId, uint32(bytes))
export const ping = () => frame(FRAME.ping, 0, 0, '12345678')

export interface ServerFrame {
  type: number
  flags: number
  streamId: number
  payload: Buffer
  /** Such as `headers 1 :status=200 end`, `data 1 16384`, `rstStream 1 8` or `goaway 3 0`. */
  summary: string
}

/** Parses the output of one connection. */
export class ServerFrames {
  readonly #decoder = new HpackDecoder()
  #fragments: Buffer[] = []

  /** @param output complete frames */
  parse(output: Buffer): ServerFrame[] {
    const frames: ServerFrame[] = []
    for (let at = 0; at < output.length;) {
      const end = at + FRAME_HEADER_BYTES + output.readUIntBE(at, 3)
      assert.ok(end <= output.length, 'truncated frame')
      const payload = Buffer.from(output.subarray(at + FRAME_HEADER_BYTES, end))
      const parsed = { type: output[at + 3]!, flags: output[at + 4]!, streamId: output.readUInt32BE(at + 5), payload }
      frames.push({ ...parsed, summary: `${Object.keys(FRAME)[parsed.type]} ${this.#details(parsed)}`.trim() })
      at = end
    }
    return frames
  }

  #details({ type, flags, streamId, payload }: Omit<ServerFrame, 'summary'>): string {
    const end = flags & FLAG.endStream ? ' end' : ''
    switch (type) {
      case FRAME.data:
        return `${streamId} ${payload.length}${end}`
      case FRAME.headers:
      case FRAME.continuation: {
        this.#fragments.push(payload)
        if (!(flags & FLAG.endHeaders)) return `${streamId}${end}`
        const fields = this.#decoder.decode(Buffer.concat(this.#fragments.splice(0)))
        const shown = fields.filter(({ name }) => name !== 'date').map(({ name, value }) => `${name}=${value}`)
        return `${streamId} ${shown.join(' ')}${end}`
      }
      case FRAME.rstStream:
      case FRAME.windowUpdate:
        return `${streamId} ${payload.readUInt32BE()}`
      case FRAME.goaway:
        return `${payload.readUInt32BE()} ${payload.readUInt32BE(4)}`
      default:
        return flags & FLAG.ack ? 'ack' : ''
    }
  }
}
