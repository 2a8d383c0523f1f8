/** A scripted dialer on Node's HTTP/2 client, for the stream's handling of bad input. */
import { type ClientHttp2Stream, connect, type IncomingHttpHeaders } from 'node:http2'
import type { PeerMessage } from '../../src/model/peering/peer-stream.ts'
import type { PeeringToken } from '../../src/model/peering/peering.ts'
import { frame, GRPC_HEADERS, makeUnframe, textOfHeader } from '../../src/wire/grpc/frames.ts'
import { decodeLeaderHint, decodePeerMessage, encodePeerMessage } from '../../src/wire/grpc/peer-stream.ts'
import { decode, encode } from '../../src/wire/protobuf/protobuf.ts'
import { GRPC_METHODS, STREAM_RESOURCES_PATH } from '../../src/wire/rpc/grpc-methods.ts'

export interface ScriptedStream {
  http2: ClientHttp2Stream
  send(message: PeerMessage): void
  /** Resolves with the first message, received or still to come, that matches. Rejects if the stream ends first. */
  received(matches: (message: PeerMessage) => boolean): Promise<PeerMessage>
  /** The status and its message, and the leader's address if the status names one. */
  ended: Promise<{ status: number; message: string; leader: string }>
}

export interface ScriptedDialer {
  readonly token: PeeringToken
  /** Uses up the token. @returns the stream secret */
  exchange(): Promise<string>
  /** Sends `Open` if a secret is given. */
  stream(secret?: string): ScriptedStream
  close(): void
}

export function scriptedDialer(encodedToken: string, port: number): ScriptedDialer {
  const token: PeeringToken = JSON.parse(Buffer.from(encodedToken, 'base64').toString())
  const session = connect(`https://127.0.0.1:${port}`, { ca: token.CA!, servername: token.ServerName })
  session.on('error', () => {})
  const request = (path: string) =>
    session.request({ ':method': 'POST', ':path': path, ...GRPC_HEADERS }).on('error', () => {})
  return {
    token,
    async exchange() {
      const { path, args, reply } = GRPC_METHODS['Peering.ExchangeSecret']
      const response = Buffer.concat(
        await request(path)
          .end(frame(encode(args, token)))
          .toArray(),
      )
      return decode(reply, makeUnframe(response.length)(response)[0]!).StreamSecret
    },
    stream(StreamSecretID) {
      const http2 = request(STREAM_RESOURCES_PATH)
      const unframe = makeUnframe(16 << 20)
      const messages: PeerMessage[] = []
      const send = (message: PeerMessage) => void http2.write(frame(encodePeerMessage(message)))
      const waiters: (() => void)[] = []
      let isEnded = false
      const wake = () => {
        for (const waiter of waiters.splice(0)) waiter()
      }
      const onEnd = () => {
        isEnded = true
        wake()
      }
      http2.on('end', onEnd).on('close', onEnd)
      http2.on('data', (chunk: Buffer) => {
        messages.push(...unframe(chunk).map(decodePeerMessage))
        wake()
      })
      if (StreamSecretID !== undefined) send({ type: 'open', PeerID: token.PeerID, StreamSecretID, Remote: null })
      return {
        http2,
        send,
        async received(matches) {
          while (!messages.some(matches)) {
            if (isEnded) throw new Error('the stream has ended')
            await new Promise<void>((done) => waiters.push(done))
          }
          return messages.find(matches)!
        },
        ended: new Promise((resolve) => {
          const onHeaders = (headers: IncomingHttpHeaders) => {
            if (headers['grpc-status'] === undefined) return
            resolve({
              status: Number(headers['grpc-status']),
              message: textOfHeader(String(headers['grpc-message'] ?? '')),
              leader: decodeLeaderHint(Buffer.from(String(headers['grpc-status-details-bin'] ?? ''), 'base64')),
            })
          }
          http2.on('response', onHeaders).on('trailers', onHeaders)
          http2.on('close', () => resolve({ status: -1, message: 'closed without a status', leader: '' }))
        }),
      }
    },
    close: () => session.destroy(),
  }
}
