/** The targets of `check-targets.ts` that write HTTP/2 frame by frame, to show what a check sends, retries and tolerates. */
import { readFileSync } from 'node:fs'
import type { TLSSocket } from 'node:tls'
import { gzipSync } from 'node:zlib'
import {
  block,
  data,
  type Fields,
  frame,
  rstStream,
  settings,
  uint32,
  windowUpdate,
} from '../../../src/wire/http2/client.testing.ts'
import { ERROR } from '../../../src/wire/http2/errors.ts'
import { FrameReader } from '../../../src/wire/http2/frame-reader.ts'
import { FrameWriter } from '../../../src/wire/http2/frame-writer.ts'
import { FLAG, FRAME, SETTING } from '../../../src/wire/http2/frames.ts'
import { HeaderBlocks } from '../../../src/wire/http2/header-blocks.ts'
import type { Case, Definition } from './check-targets.ts'

interface Request {
  id: number
  headers: Record<string, string>
  bodyBytes: number
  /** Counts the connections to this target from 0. */
  connection: number
}

/** Closes the connection after the preceding frames. */
const CLOSE = Buffer.alloc(0)
type Respond = (request: Request) => Buffer[]

/** @param greeting the first frames of each connection */
function server(respond: Respond, greeting = () => [settings()]): Case['serve'] {
  let connections = 0
  return (socket) => {
    const request: Request = { id: 0, headers: {}, bodyBytes: 0, connection: connections++ }
    const [reader, blocks] = [new FrameReader(), new HeaderBlocks(1 << 20)]
    const send = (frames: Buffer[]) => socket[frames.includes(CLOSE) ? 'end' : 'write'](Buffer.concat(frames))
    send(greeting())
    socket.on('data', (chunk: Buffer) => {
      reader.append(chunk)
      while (socket.writable && reader.next()) {
        const { type, streamId: id, length } = reader
        if (type === FRAME.settings && !reader.has(FLAG.ack)) send([frame(type, FLAG.ack, 0)])
        if (type === FRAME.ping && !reader.has(FLAG.ack)) send([frame(type, FLAG.ack, 0, reader.content())])
        if (type === FRAME.headers) {
          const fields = blocks.add(reader)!.map(({ name, value }) => [name, value])
          Object.assign(request, { id, headers: Object.fromEntries(fields), bodyBytes: 0 })
        } else if (type !== FRAME.data) continue
        else if (length > 0) {
          request.bodyBytes += length
          send([windowUpdate(0, length), windowUpdate(id, length)])
        }
        if (reader.has(FLAG.endStream)) send(respond(request))
      }
    })
  }
}

function headers(id: number, fields: Fields, endStream = false): Buffer {
  const writer = new FrameWriter()
  writer.headers(id, block(fields).toString('latin1'), endStream)
  return writer.take()
}

const goaway = (lastId: number, code: number = ERROR.none, debug = '') =>
  frame(FRAME.goaway, 0, 0, Buffer.concat([uint32(lastId), uint32(code), Buffer.from(debug)]))
const message = (bytes: number[] | Buffer, flag = 0) => Buffer.from([flag, ...uint32(bytes.length), ...bytes])
const SERVING = message([8, 1])
const GRPC_OK: Fields = [
  [':status', '200'],
  ['content-type', 'application/grpc'],
]
const STATUS_OK: Fields = [['grpc-status', '0']]

function reply(id: number, { more = [] as Fields, body = [SERVING], trailers = STATUS_OK } = {}): Buffer[] {
  return [headers(id, [...GRPC_OK, ...more]), ...body.map((each) => data(id, each)), headers(id, trailers, true)]
}

const PEM = readFileSync(new URL('../../../src/host/testdata/tls/good.pem', import.meta.url))
const tlsWith = (...protocols: string[]) => ({
  key: PEM,
  cert: PEM,
  ...(protocols.length > 0 && { ALPNProtocols: protocols }),
})

const grpc = (...args: Parameters<typeof server>): Case => ({ check: { GRPC: 'AT' }, serve: server(...args) })
const grpcReply = (parts: Parameters<typeof reply>[1]) => grpc(({ id }) => reply(id, parts))
const grpcTls = (respond: Respond, extra: Definition = {}, tls = tlsWith('h2')): Case => ({
  check: { GRPC: 'AT', GRPCUseTLS: true, TLSSkipVerify: true, ...extra },
  serve: server(respond),
  tls,
})

/** Fails the call with its headers as the message. */
const echoCall: Respond = ({ id, headers: { 'grpc-timeout': timeout, ...rest } }) => {
  const text = [...Object.entries(rest).map((field) => field.join('=')), `timeout=${/^\d{1,8}[mun]$/.test(timeout!)}`]
  return [headers(id, [...GRPC_OK, ['grpc-status', '2'], ['grpc-message', text.sort().join('|')]], true)]
}

const https = (respond: Respond, extra: Definition = {}, greeting?: () => Buffer[]): Case => ({
  check: { HTTP: 'https://AT/', TLSSkipVerify: true, ...extra },
  serve: server(respond, greeting),
  tls: tlsWith('h2'),
})
const page = (id: number, more: Fields = [], body = 'hello') => [
  headers(id, [[':status', '200'], ...more]),
  data(id, body, true),
]
const echoRequest: Respond = ({ id, headers: sent, bodyBytes }) =>
  page(id, [], [...Object.entries(sent).map((field) => field.join('=')), bodyBytes].sort().join('|'))
/** Fails every other connection, so that each run of a check meets the same. */
const everyOther =
  (fail: Respond, serve: Respond): Respond =>
  (request) =>
    (request.connection % 2 === 0 ? fail : serve)(request)

const h2ping = (greeting: Buffer[], extra: Definition = { H2PingUseTLS: false }): Case => ({
  check: { H2PING: 'AT', ...extra },
  serve: server(
    () => [],
    () => greeting,
  ),
})

const SLOPPY: Fields = [
  ['connection', 'keep-alive'],
  ['transfer-encoding', 'chunked'],
  ['server', ' padded '],
]
const MANY: Fields = Array.from({ length: 300 }, (_, n) => [`x-${n}`, 'x'.repeat(300)])
const serves: Respond = ({ id }) => reply(id)
const servesPage: Respond = ({ id }) => page(id)
const onlyHttp2 = server(servesPage)

export const HTTP2_CASES: Record<string, Case> = {
  'grpc: the request': grpc(echoCall),
  'grpc: the request over TLS': grpcTls(echoCall),
  'grpc: the request with a server name': grpcTls(echoCall, { TLSServerName: 'shop.example' }),
  'grpc: a server name without TLS': { ...grpc(echoCall), check: { GRPC: 'AT', TLSServerName: 'shop.example' } },
  'grpc: TLS without ALPN': grpcTls(serves, {}, tlsWith()),
  'grpc: refuses the first stream': grpc(({ id }) => (id === 1 ? [rstStream(id, ERROR.refusedStream)] : reply(id))),
  'grpc: refuses two streams': grpc(({ id }) => (id <= 3 ? [rstStream(id, ERROR.refusedStream)] : reply(id))),
  'grpc: drains one connection': grpc(everyOther(() => [goaway(0)], serves)),
  'grpc: drains every connection': grpc(() => [goaway(0)]),
  'grpc: serves while it drains': grpc(({ id }) => [goaway(2 ** 31 - 1), goaway(id), ...reply(id), CLOSE]),
  'grpc: drains and hangs up': grpc(({ id }) => [goaway(id, ERROR.enhanceYourCalm, 'busy'), CLOSE]),
  'grpc: hangs up in a call': grpc(() => [CLOSE]),
  'grpc: fails the stream': grpc(({ id }) => [rstStream(id, ERROR.internal)]),
  'grpc: cancels the stream': grpc(({ id }) => [headers(id, GRPC_OK), rstStream(id, ERROR.cancel)]),
  'grpc: a reset after the trailers': grpc(({ id }) => [...reply(id), rstStream(id, ERROR.cancel)]),
  'grpc: headers of HTTP/1': grpcReply({ more: SLOPPY }),
  'grpc: a wrong length': grpcReply({ more: [['content-length', '0']] }),
  'grpc: many headers': grpcReply({ more: MANY }),
  'grpc: a status in the trailers': grpcReply({ trailers: [[':status', '200'], ...STATUS_OK] }),
  'grpc: a status with two digits': grpcReply({ trailers: [['grpc-status', '00']] }),
  'grpc: trailers without a status': grpcReply({ more: STATUS_OK, trailers: [['x', 'y']] }),
  'grpc: a message that is badly escaped': grpcReply({
    trailers: [
      ['grpc-status', '14'],
      ['grpc-message', '100% caf%C3%A9'],
    ],
  }),
  'grpc: ends without trailers': grpc(({ id }) => [headers(id, GRPC_OK), data(id, SERVING, true)]),
  'grpc: a message in pieces': grpcReply({ body: [...SERVING].map((byte) => Buffer.of(byte)) }),
  'grpc: an unknown field first': grpcReply({ body: [message([18, 2, 104, 105, 8, 1])] }),
  'grpc: a status that is overwritten': grpcReply({ body: [message([8, 1, 8, 2])] }),
  'grpc: a long encoding of the status': grpcReply({ body: [message([8, 129, 0])] }),
  'grpc: a serving status that nobody knows': grpcReply({ body: [message([8, 200, 1])] }),
  'grpc: two messages': grpcReply({ body: [SERVING, SERVING] }),
  'grpc: a compressed message': grpcReply({
    more: [['grpc-encoding', 'gzip']],
    body: [message(gzipSync(Buffer.of(8, 1)), 1)],
  }),
  'grpc: small limits': grpc(serves, () => [settings([SETTING.initialWindowSize, 2], [SETTING.headerTableSize, 0])]),
  'h2ping: drains': h2ping([settings(), goaway(0)]),
  'h2ping: TLS without ALPN': { ...h2ping([settings()], { TLSSkipVerify: true }), tls: tlsWith() },
  'h2ping: no settings first': h2ping([windowUpdate(0, 1), settings()]),
  'h2: the request': https(echoRequest, {
    HTTP: 'https://AT/a b?c',
    TLSServerName: 'shop.example',
    Header: { 'X-One': ['é'], TE: ['trailers'], 'Keep-Alive': ['1'] },
  }),
  'h2: a host header': https(echoRequest, { Header: { Host: ['a.example'] } }),
  'h2: a body beyond the window': https(echoRequest, { Method: 'POST', Body: 'x'.repeat(100_000) }),
  'h2: HTTP/1.1 only in the handshake': {
    ...https(servesPage),
    tls: tlsWith('h2', 'http/1.1'),
    serve: (socket) =>
      (socket as TLSSocket).alpnProtocol === 'h2' ? onlyHttp2(socket) : socket.resume().end('HTTP/1.1 505 No\r\n\r\n'),
  },
  'h2: refuses one stream': https(everyOther(({ id }) => [rstStream(id, ERROR.refusedStream)], servesPage)),
  'h2: one protocol error': https(everyOther(({ id }) => [rstStream(id, ERROR.protocol)], servesPage)),
  'h2: drains one connection': https(everyOther(() => [goaway(0)], servesPage)),
  'h2: serves while it drains': https(({ id }) => [goaway(id), ...page(id), CLOSE]),
  'h2: drains and hangs up': https(({ id }) => [goaway(id, ERROR.internal, 'bye'), CLOSE]),
  'h2: fails the stream': https(({ id }) => [rstStream(id, ERROR.internal)]),
  'h2: headers of HTTP/1': https(({ id }) => page(id, SLOPPY)),
  'h2: many headers': https(({ id }) => page(id, MANY)),
  'h2: more than promised': https(({ id }) => page(id, [['content-length', '2']])),
  'h2: less than promised': https(({ id }) => page(id, [['content-length', '9']])),
  'h2: a length that is none': https(({ id }) => page(id, [['content-length', 'five']])),
  'h2: an early hint': https(({ id }) => [headers(id, [[':status', '103']]), ...page(id)]),
  'h2: trailers': https(({ id }) => [headers(id, [[':status', '200']]), data(id, 'hi'), headers(id, STATUS_OK, true)]),
  'h2: HEAD': https(({ id }) => page(id, [['content-length', '5']]), { Method: 'HEAD' }),
}
