/**
 * A minimal streaming subscriber that only counts bytes and acknowledges pings, so that hundreds of them cost far less
 * than the server being measured.
 */
import { connect, type Socket } from 'node:net'
import { SERVICE_HEALTH } from '../src/model/catalog/subscribe.ts'
import { frame } from '../src/wire/grpc/frames.ts'
import { SUBSCRIBE_PATH, subscribeRequest } from '../src/wire/grpc/subscribe.ts'
import { encode } from '../src/wire/protobuf/protobuf.ts'

const PREFACE = Buffer.from('\x08PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1')
const HEAD_BYTES = 9
const [DATA, HEADERS, SETTINGS, PING, WINDOW_UPDATE] = [0, 1, 4, 6, 8]
const [END_STREAM, ACK, END_HEADERS] = [1, 1, 4]
const WINDOW_BYTES = 2 ** 31 - 1
const WINDOW_BYTES_DEFAULT = 65_535
const INITIAL_WINDOW_SIZE = 4

export function http2Frame(type: number, flags: number, stream: number, body: Uint8Array): Buffer {
  const head = Buffer.alloc(HEAD_BYTES)
  head.writeUIntBE(body.length, 0, 3)
  head[3] = type
  head[4] = flags
  head.writeUInt32BE(stream, 5)
  return Buffer.concat([head, body])
}

export function numbers(...values: [bytes: number, value: number][]): Buffer {
  return Buffer.concat(
    values.map(([bytes, value]) => {
      const out = Buffer.alloc(bytes)
      out.writeUIntBE(value, 0, bytes)
      return out
    }),
  )
}

/** Encodes an HPACK literal header field without indexing. */
export function header(name: string, value: string): Buffer {
  return Buffer.from(
    `\0${String.fromCharCode(name.length)}${name}${String.fromCharCode(value.length)}${value}`,
    'latin1',
  )
}

export interface StreamReader {
  /** Bytes of event data received, including gRPC framing. */
  bytes: number
  /** Called whenever event data arrives. */
  onData: (() => void) | undefined
  stop(): void
}

export function readStream(port: number, service: string): StreamReader {
  const socket: Socket = connect({ host: '127.0.0.1', port, noDelay: true })
  const NamedSubject = { Key: service, Namespace: '', Partition: '', PeerName: '' }
  const request = { Topic: SERVICE_HEALTH, Token: '', Index: 0, Datacenter: 'dc1', WildcardSubject: false }
  const headers = {
    ':method': 'POST',
    ':scheme': 'http',
    ':path': SUBSCRIBE_PATH,
    ':authority': 'bench',
    'content-type': 'application/grpc',
    te: 'trailers',
  }
  socket.write(
    Buffer.concat([
      PREFACE,
      http2Frame(SETTINGS, 0, 0, numbers([2, INITIAL_WINDOW_SIZE], [4, WINDOW_BYTES])),
      http2Frame(WINDOW_UPDATE, 0, 0, numbers([4, WINDOW_BYTES - WINDOW_BYTES_DEFAULT])),
      http2Frame(HEADERS, END_HEADERS, 1, Buffer.concat(Object.entries(headers).map(([k, v]) => header(k, v)))),
      http2Frame(
        DATA,
        END_STREAM,
        1,
        frame(encode(subscribeRequest, { ...request, NamedSubject, Key: '', PeerName: '' })),
      ),
    ]),
  )
  const reader: StreamReader = { bytes: 0, onData: undefined, stop: () => void socket.destroy() }
  let rest: Buffer = Buffer.alloc(0)
  socket.on('error', () => {})
  socket.on('data', (chunk: Buffer) => {
    let all: Buffer = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    let dataBytes = 0
    while (all.length >= HEAD_BYTES) {
      const end = HEAD_BYTES + all.readUIntBE(0, 3)
      if (all.length < end) break
      const [type, flags] = [all[3]!, all[4]!]
      if (type === DATA) dataBytes += end - HEAD_BYTES
      else if ((type === PING || type === SETTINGS) && (flags & ACK) === 0) {
        socket.write(http2Frame(type, ACK, 0, type === PING ? all.subarray(HEAD_BYTES, end) : new Uint8Array()))
      }
      all = all.subarray(end)
    }
    rest = all
    reader.bytes += dataBytes
    if (dataBytes > 0) reader.onData?.()
  })
  return reader
}
