/**
 * One call of `grpc.health.v1.Health/Check`: its request, and the verdict on the response. It sends and tolerates what
 * grpc-go 1.56 does, and fails with its messages. Sources: github.com/grpc/grpc/doc/health-checking.md and
 * doc/PROTOCOL-HTTP2.md; grpc-go's internal/transport/http2_client.go.
 */
import { STATUS_CODES } from 'node:http'
import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { frame, GRPC, GrpcError, MessageReader, textOfHeader } from '../../wire/grpc/frames.ts'
import type { ClientEvent } from '../../wire/http2/client-session.ts'
import { errorName } from '../../wire/http2/errors.ts'
import * as protobuf from '../../wire/protobuf/protobuf.ts'

/** Maximum size of a response. A usual one has two bytes. */
const REPLY_BYTES_MAX = 64 << 10
/** `grpc-timeout` has at most eight digits. */
const TIMEOUT_MS_MAX = 99_999_999
const REQUEST = protobuf.message<{ service: string }>({ service: protobuf.text(1) })
const RESPONSE = protobuf.message<{ status: number }>({ status: protobuf.int(1) })
const STATUSES = ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN']

/** gRPC status names by code: https://grpc.github.io/grpc/core/md_doc_statuscodes.html */
const CODES = [
  ...['OK', 'Canceled', 'Unknown', 'InvalidArgument', 'DeadlineExceeded', 'NotFound', 'AlreadyExists'],
  ...['PermissionDenied', 'ResourceExhausted', 'FailedPrecondition', 'Aborted', 'OutOfRange', 'Unimplemented'],
  ...['Internal', 'Unavailable', 'DataLoss', 'Unauthenticated'],
]

const CODES_BY_HTTP_STATUS: Record<number, number> = {
  400: GRPC.internal,
  401: GRPC.unauthenticated,
  403: GRPC.permissionDenied,
  404: GRPC.unimplemented,
  429: GRPC.unavailable,
  502: GRPC.unavailable,
  503: GRPC.unavailable,
  504: GRPC.unavailable,
}

const CODES_BY_RESET: Record<string, number> = {
  FLOW_CONTROL_ERROR: GRPC.resourceExhausted,
  REFUSED_STREAM: GRPC.unavailable,
  CANCEL: GRPC.cancelled,
  ENHANCE_YOUR_CALM: GRPC.resourceExhausted,
  INADEQUATE_SECURITY: GRPC.permissionDenied,
}

export function rpcErrorText({ status, message }: GrpcError): string {
  return `rpc error: code = ${CODES[status] ?? `Code(${status})`} desc = ${message}`
}

export function requestFields(scheme: string, authority: string, timeoutMs: Millis): string[] {
  return Object.entries({
    ':method': 'POST',
    ':scheme': scheme,
    ':path': '/grpc.health.v1.Health/Check',
    ':authority': authority,
    'content-type': 'application/grpc',
    // Consul's, by which servers and proxies recognize its checks.
    'user-agent': 'grpc-go/1.56.3',
    te: 'trailers',
    'grpc-timeout': `${Math.min(Math.max(1, Math.ceil(timeoutMs)), TIMEOUT_MS_MAX)}m`,
  }).flat()
}

export function requestBody(service: string): Uint8Array {
  return frame(protobuf.encode(REQUEST, { service }))
}

export class HealthResponse {
  hasHeaders = false
  readonly #reader = new MessageReader(REPLY_BYTES_MAX)
  #message: Uint8Array | undefined
  #encoding = ''

  /**
   * @returns the serving status, such as `SERVING`, once the response is complete
   * @throws GrpcError
   */
  add(event: ClientEvent): string | undefined {
    if (event.kind === 'headers') return this.#onHeaders(event)
    if (event.kind === 'data') this.#onData(event)
    if (event.kind === 'unprocessed') throw drainingError()
    if (event.kind !== 'reset') return undefined
    const name = errorName(event.code)
    const status = CODES_BY_RESET[name] ?? GRPC.internal
    throw new GrpcError(status, `stream terminated by RST_STREAM with error code: ${name}`)
  }

  #onHeaders({ header, endStream }: ClientEvent & { kind: 'headers' }): string | undefined {
    if (!this.hasHeaders) checkHeaders(Number(header(':status')), header('content-type'))
    else if (!endStream) throw new GrpcError(GRPC.internal, 'a HEADERS frame cannot appear in the middle of a stream')
    if (!this.hasHeaders) this.#encoding = header('grpc-encoding') ?? ''
    this.hasHeaders = true
    if (!endStream) return undefined
    const code = header('grpc-status')?.trim() ?? `${GRPC.unknown}`
    if (!/^\+?\d+$/.test(code)) throw new GrpcError(GRPC.internal, `transport: malformed grpc-status: ${quoteGo(code)}`)
    if (Number(code) !== GRPC.ok) throw new GrpcError(Number(code), textOfHeader(header('grpc-message') ?? ''))
    if (this.#reader.isWithinMessage) throw new GrpcError(GRPC.internal, 'unexpected EOF')
    if (this.#message === undefined) throw new GrpcError(GRPC.internal, 'the response has no message')
    try {
      const { status } = protobuf.decode(RESPONSE, this.#message)
      return STATUSES[status] ?? `${status}`
    } catch (error) {
      throw new GrpcError(GRPC.internal, `grpc: failed to unmarshal the received message: ${messageOf(error)}`)
    }
  }

  #onData({ chunk, endStream }: ClientEvent & { kind: 'data' }): void {
    if (!this.hasHeaders) throw new GrpcError(GRPC.internal, 'received DATA before a HEADERS frame')
    // The request offers no compression.
    if (!this.#reader.isWithinMessage && chunk[0] === 1) {
      const missing = `grpc: Decompressor is not installed for grpc-encoding ${quoteGo(this.#encoding)}`
      throw new GrpcError(GRPC.unimplemented, missing)
    }
    for (const message of this.#reader.read(chunk)) {
      if (this.#message !== undefined) {
        throw new GrpcError(GRPC.unknown, 'grpc: client streaming protocol violation: get <nil>, want <EOF>')
      }
      this.#message = message
    }
    if (endStream) throw new GrpcError(GRPC.internal, 'server closed the stream without sending trailers')
  }
}

export function drainingError(): GrpcError {
  return new GrpcError(GRPC.unavailable, 'the connection is draining')
}

/** @throws GrpcError unless the status and content type are those of a gRPC response */
function checkHeaders(status: number, type: string | undefined): void {
  const problems: string[] = []
  if (status !== 200) {
    problems.push(`unexpected HTTP status code received from server: ${status} (${STATUS_CODES[status] ?? ''})`)
  }
  if (type === undefined) problems.push('malformed header: missing HTTP content-type')
  else if (!/^application\/grpc(?:$|[+;])/i.test(type)) {
    problems.push(`transport: received unexpected content-type ${quoteGo(type)}`)
  }
  if (problems.length > 0) throw new GrpcError(CODES_BY_HTTP_STATUS[status] ?? GRPC.unknown, problems.join('; '))
}
