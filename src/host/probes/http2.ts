/**
 * Services that speak HTTP/2: gRPC's health protocol, one call of `grpc.health.v1.Health/Check`, and the bare ping.
 * Sources: github.com/grpc/grpc/doc/health-checking.md, doc/PROTOCOL-HTTP2.md; Consul's agent/checks/grpc.go, check.go
 * (CheckH2PING).
 */

import { STATUS_CODES } from 'node:http'
import { type ClientHttp2Session, connect } from 'node:http2'
import type { Socket } from 'node:net'
import { quoteGo } from '../../base/go-quote.ts'
import { joinHostPort } from '../../base/host-port.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import type { Probe, ProbeResult, ProbeTls } from '../../model/check-run.ts'
import { openTunnel } from '../http-client/open.ts'
import { closeWithPeer } from '../http2/session.ts'
import { type DialTarget, dialTcp } from '../net/dial.ts'
import { secured } from '../tls/tls.ts'
import { dialFault, dialTarget, fieldsOf, handshakeWords } from './words.ts'

const METHOD = '/grpc.health.v1.Health/Check'
/** A health answer has two bytes; whoever sends much more is something else. */
const REPLY_BYTES_MAX = 64 << 10
const SERVING = 1
/** Nothing follows the headers. */
const END_STREAM = 1
const STATUSES = ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN']
const UNAVAILABLE = 'rpc error: code = Unavailable desc = connection error: desc'

/** https://grpc.github.io/grpc/core/md_doc_statuscodes.html, by their numbers. */
const CODES = [
  ...['OK', 'Canceled', 'Unknown', 'InvalidArgument', 'DeadlineExceeded', 'NotFound', 'AlreadyExists'],
  ...['PermissionDenied', 'ResourceExhausted', 'FailedPrecondition', 'Aborted', 'OutOfRange', 'Unimplemented'],
  ...['Internal', 'Unavailable', 'DataLoss', 'Unauthenticated'],
]

export function tryGrpc({ target, tls, timeout }: Probe & { kind: 'grpc' }, gone: AbortSignal): Promise<ProbeResult> {
  const slash = target.indexOf('/')
  const address = slash < 0 ? target : target.slice(0, slash)
  const service = slash < 0 ? '' : target.slice(slash + 1)
  const words = {
    late: 'rpc error: code = DeadlineExceeded desc = context deadline exceeded',
    broken: 'rpc error: code = Unavailable desc = error reading from server: EOF',
    unspoken: (why: string) => `${UNAVAILABLE} = "error reading server preface: ${why}"`,
    failed: (why: string) => `${UNAVAILABLE} = "transport: Error while dialing: ${why}"`,
    refused: (why: string) => `${UNAVAILABLE} = "transport: authentication handshake failed: ${why}"`,
  }
  return withSession(address, { tls, timeout, gone, words, byProxy: true }, (session, end) => {
    const stream = session.request({
      ':method': 'POST',
      ':scheme': tls === null ? 'http' : 'https',
      ':authority': address,
      ':path': METHOD,
      'content-type': 'application/grpc',
      'user-agent': 'proconsul',
      te: 'trailers',
    })
    const chunks: Buffer[] = []
    let bytes = 0
    let trailers: Record<string, unknown> = {}
    let refusal: string | undefined
    let isOver = false
    stream.on('response', (headers, flags) => {
      isOver = (flags & END_STREAM) !== 0
      refusal = refusalOf(Number(headers[':status']), headers['content-type'])
      // An answer without a body has its trailers here.
      if (headers['grpc-status'] !== undefined) trailers = headers
    })
    stream.on('trailers', (headers) => {
      trailers = headers
    })
    stream.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes <= REPLY_BYTES_MAX) chunks.push(chunk)
    })
    stream.on('error', () => {})
    stream.on('close', () => {
      const code = trailers['grpc-status']
      if (refusal !== undefined) return end(refusal)
      if (code === undefined) {
        const why = 'Internal desc = server closed the stream without sending trailers'
        return end(`rpc error: code = ${isOver ? 'Unknown desc = ' : why}`)
      }
      if (code !== '0') {
        const name = CODES[Number(code)] ?? `Code(${code})`
        return end(`rpc error: code = ${name} desc = ${percentDecoded(String(trailers['grpc-message'] ?? ''))}`)
      }
      const serving = servingStatus(Buffer.concat(chunks))
      const fault = `gRPC ${target} serving status: ${STATUSES[serving] ?? serving}`
      end(serving === SERVING ? undefined : fault, `gRPC check ${target}: success`)
    })
    stream.end(healthRequest(service))
  })
}

/** By HTTP's codes; all others are "Unknown". Source: google.golang.org/grpc/internal/transport/http_util.go. */
const CODES_OF_HTTP: Record<number, string> = {
  ...{ 400: 'Internal', 401: 'Unauthenticated', 403: 'PermissionDenied', 404: 'Unimplemented' },
  ...{ 429: 'Unavailable', 502: 'Unavailable', 503: 'Unavailable', 504: 'Unavailable' },
}

/** @returns undefined for an answer that is gRPC's */
function refusalOf(status: number, type: string | undefined): string | undefined {
  const faults: string[] = []
  if (status !== 200) {
    faults.push(`unexpected HTTP status code received from server: ${status} (${STATUS_CODES[status] ?? ''})`)
  }
  if (type === undefined) faults.push('malformed header: missing HTTP content-type')
  else if (!/^application\/grpc(?:$|[+;])/i.test(type)) {
    faults.push(`transport: received unexpected content-type ${quoteGo(type)}`)
  }
  if (faults.length === 0) return undefined
  return `rpc error: code = ${CODES_OF_HTTP[status] ?? 'Unknown'} desc = ${faults.join('; ')}`
}

export function tryH2Ping({ address, tls, timeout }: Probe & { kind: 'h2ping' }, gone: AbortSignal) {
  const words = {
    late: 'HTTP2 ping failed: context deadline exceeded',
    broken: 'HTTP2 ping failed: unexpected EOF',
    unspoken: () => 'HTTP2 ping failed: unexpected EOF',
    failed: (why: string) => `Failed to dial to ${address}: ${why}`,
    refused: (why: string) => `Failed to dial to ${address}: ${why}`,
  }
  return withSession(address, { tls, timeout, gone, words, byProxy: false }, (session, end) => {
    session.ping((error) => {
      end(error === null ? undefined : `HTTP2 ping failed: ${error.message}`, 'HTTP2 ping was successful')
    })
  })
}

interface Frame {
  tls: ProbeTls | null
  timeout: Millis
  gone: AbortSignal
  words: Words
  /** Whether it goes by the environment's proxy for secret requests, as gRPC's own client does. */
  byProxy: boolean
}

interface Words {
  late: string
  broken: string
  /** It has never come to HTTP/2. */
  unspoken: (why: string) => string
  /** The other side was not reached. */
  failed(why: string): string
  /** It was, and is not to be trusted, or speaks no TLS. */
  refused(why: string): string
}

/** Ends with the session, or with the first thing that goes wrong with it. */
async function withSession(
  address: string,
  { tls, timeout, gone, words, byProxy }: Frame,
  use: (session: ClientHttp2Session, end: (fault: string | undefined, passed?: string) => void) => void,
): Promise<ProbeResult> {
  let target: DialTarget
  try {
    target = await dialTarget('tcp', address)
  } catch (error) {
    return { status: 'critical', output: words.failed(messageOf(error)) }
  }
  return new Promise((resolve) => {
    const over = new AbortController()
    const { signal } = over
    let session: ClientHttp2Session | undefined
    const end = (fault: string | undefined, passed = '') => {
      if (signal.aborted) return
      over.abort()
      clearTimeout(timer)
      gone.removeEventListener('abort', stop)
      session?.destroy()
      resolve(fault === undefined ? { status: 'passing', output: passed } : { status: 'critical', output: fault })
    }
    const stop = () => end('abandoned')
    const timer = setTimeout(() => end(words.late), timeout)
    gone.addEventListener('abort', stop, { once: true })
    const host = joinHostPort(target.host || 'localhost', target.port)

    async function dial(): Promise<Socket> {
      const url = { scheme: 'https', host, path: '', opaque: '' }
      const options = { tls: tls ?? NO_TLS, protocol: 'h2', patience: timeout, signal }
      const socket = await (byProxy ? openTunnel(url, options) : dialTcp(target, timeout, signal))
      return tls === null ? socket : secured(socket, { host: target.host, ...tls, protocol: 'h2' }, signal)
    }

    function open(socket: Socket): void {
      // Connected already: the address is for form's sake, and not each of ours would pass there.
      const opened = connect('http://localhost', { maxSessionMemory: 1, createConnection: () => socket })
      session = opened
      closeWithPeer(socket)
      let connected = false
      // Connected to something is not yet connected to HTTP/2: its settings are what says so.
      opened.on('remoteSettings', () => {
        if (connected) return
        connected = true
        use(opened, end)
      })
      opened.on('error', (error) => {
        if (connected) end(words.broken)
        else if (fieldsOf(error).code?.startsWith('ERR_HTTP2')) end(words.unspoken('http2: frame too large'))
        else end(dialWords(address, words, error))
      })
      opened.on('close', () => end(connected ? words.broken : words.unspoken('EOF')))
    }
    dial()
      .then(open)
      .catch((error: unknown) => end(dialWords(address, words, error)))
  })
}

const NO_TLS: ProbeTls = { skipVerify: false, serverName: '' }

function dialWords(address: string, { failed, refused }: Words, error: unknown): string {
  const isSystems = fieldsOf(error).syscall !== undefined
  return isSystems ? failed(dialFault('tcp', address, error)) : refused(handshakeWords(error))
}

/** A message that is not compressed, with its length in front; field 1 is the name of the service. */
function healthRequest(service: string): Buffer {
  const name = Buffer.from(service)
  const message = name.length === 0 ? name : Buffer.concat([Buffer.from([0x0a, ...varint(name.length)]), name])
  const frame = Buffer.alloc(5)
  frame.writeUInt32BE(message.length, 1)
  return Buffer.concat([frame, message])
}

function varint(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >>> 7)]
}

/** Field 1, a varint. @returns 0, "unknown", for whatever is not there or not understood */
function servingStatus(reply: Buffer): number {
  if (reply.length < 7 || reply[0] !== 0 || reply.readUInt32BE(1) !== reply.length - 5) return 0
  return reply[5] === 0x08 && reply[6]! < 0x80 ? reply[6]! : 0
}

function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
