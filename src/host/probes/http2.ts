/**
 * HTTP/2 checks: the gRPC health protocol and H2PING. Sources: Consul's agent/checks/grpc.go, check.go (CheckH2PING);
 * grpc-go's clientconn.go (determineAuthority) and stream.go (shouldRetry).
 */

import type { Duplex } from 'node:stream'
import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import type { Probe, ProbeResult, ProbeTls } from '../../model/catalog/check-settings.ts'
import { parseGrpcTarget } from '../../model/catalog/grpc-target.ts'
import { GRPC, GrpcError } from '../../wire/grpc/frames.ts'
import { ClientSession } from '../../wire/http2/client-session.ts'
import { ConnectionError, ERROR, errorName } from '../../wire/http2/errors.ts'
import { openTunnel, ProxyError } from '../http-client/open.ts'
import type { ProxySelector } from '../http-client/proxies.ts'
import { describeRequestError } from '../http-client/request-error.ts'
import { CutOffError } from '../http-client/response-reader.ts'
import { converse } from '../http2/converse.ts'
import { type DialTarget, dialTcp, dialUnix } from '../net/dial.ts'
import { upgradeToTls } from '../tls/tls.ts'
import { dialErrorText, dialTarget, errorFields, handshakeErrorText } from './errors.ts'
import { drainingError, HealthResponse, requestBody, requestFields, rpcErrorText } from './grpc-call.ts'
import { ProxyNote } from './proxy-note.ts'
import type { Restriction } from './restriction.ts'

/** Connections of one gRPC check to a server that keeps sending GOAWAY. */
const CONNECTIONS_MAX = 4
const NO_TLS: ProbeTls = { skipVerify: false, serverName: '' }
/** Gives the default name for the certificate of a server on a Unix socket. */
const UNIX_PEER: DialTarget = { host: 'localhost', port: 0 }

interface Peer {
  address: string
  /** Dialed instead of the address. */
  socketPath?: string | undefined
  tls: ProbeTls | null
  timeout: Millis
  restriction: Restriction | undefined
  /** Without one, the connection is direct. */
  selectProxy?: ProxySelector
}

/** There is no connection; the message says why. */
class DialError extends Error {}
class HandshakeError extends DialError {}

export function probeGrpc(
  { target, tls, timeout }: Probe & { kind: 'grpc' },
  cancel: AbortSignal,
  restriction?: Restriction,
): Promise<ProbeResult> {
  const { address, socket: socketPath, service } = parseGrpcTarget(target)
  const proxy = new ProxyNote()
  const peer = { address, socketPath, tls, timeout, restriction, selectProxy: proxy.selectProxy }
  return withDeadline(timeout, cancel, async (signal) => {
    try {
      const status = await callHealth(peer, service, signal)
      if (status === 'SERVING') return { status: 'passing', output: `gRPC check ${target}: success` }
      return { status: 'critical', output: `gRPC ${target} serving status: ${status}` }
    } catch (error) {
      return { status: 'critical', output: rpcErrorText(grpcErrorOf(error, signal)) + proxy.text }
    }
  })
}

/** A call that the server has not processed is sent once more: after a GOAWAY, on a new connection. */
async function callHealth(peer: Peer, service: string, signal: AbortSignal): Promise<string> {
  const deadline = performance.now() + peer.timeout
  let calls = 0
  for (let connections = 0; connections < CONNECTIONS_MAX; connections++) {
    const session = new ClientSession()
    const response = new HealthResponse()
    const status = await converse(await connect(peer, signal), session, signal, (event) => {
      const isRefused = event.kind === 'unprocessed' || (event.kind === 'reset' && event.code === ERROR.refusedStream)
      if (event.kind !== 'ready' && (!isRefused || calls > 1 || response.hasHeaders)) return response.add(event)
      if (session.goaway !== undefined) return null
      calls += 1
      const fields = requestFields(peer.tls ? 'https' : 'http', authorityOf(peer), deadline - performance.now())
      return void session.request(fields, requestBody(service))
    }).catch((error: unknown) => {
      throw error instanceof GrpcError || signal.aborted ? error : transportError(session, error)
    })
    if (status !== null) return status
  }
  throw drainingError()
}

/** Proxies route by it, so it is the name that the check gives for TLS. */
function authorityOf({ address, socketPath, tls }: Peer): string {
  if (tls?.serverName) return tls.serverName
  if (socketPath !== undefined) return 'localhost'
  return address.startsWith(':') ? `localhost${address}` : address
}

function transportError({ isReady, goaway }: ClientSession, error: unknown): GrpcError {
  const reason =
    error instanceof CutOffError ? 'EOF' : `${error instanceof ConnectionError ? 'http2: ' : ''}${readErrorText(error)}`
  if (!isReady) return connectionError(`error reading server preface: ${reason}`)
  const reading = `error reading from server: ${reason}`
  if (goaway === undefined) return new GrpcError(GRPC.unavailable, reading)
  const prior = `code: ${errorName(goaway.code)}${goaway.debug && `, debug data: ${quoteGo(goaway.debug)}`}`
  const message = `closing transport due to: ${connectionError(reading).message}, received prior goaway: ${prior}`
  return new GrpcError(GRPC.unavailable, message)
}

function connectionError(reason: string): GrpcError {
  return new GrpcError(GRPC.unavailable, `connection error: desc = ${quoteGo(reason)}`)
}

function grpcErrorOf(error: unknown, signal: AbortSignal): GrpcError {
  if (error instanceof GrpcError) return error
  if (signal.aborted) return new GrpcError(GRPC.deadlineExceeded, messageOf(error))
  const step = error instanceof HandshakeError ? 'authentication handshake failed' : 'Error while dialing'
  return connectionError(`transport: ${step}: ${messageOf(error)}`)
}

export function probeH2Ping(
  { address, tls, timeout }: Probe & { kind: 'h2ping' },
  cancel: AbortSignal,
  restriction?: Restriction,
): Promise<ProbeResult> {
  return withDeadline(timeout, cancel, async (signal) => {
    const session = new ClientSession()
    session.ping()
    try {
      const socket = await connect({ address, tls, timeout, restriction }, signal)
      await converse(socket, session, signal, ({ kind }) => kind === 'pong' || undefined)
      return { status: 'passing', output: 'HTTP2 ping was successful' }
    } catch (error) {
      if (error instanceof DialError)
        return { status: 'critical', output: `Failed to dial to ${address}: ${error.message}` }
      return { status: 'critical', output: `HTTP2 ping failed: ${pingErrorText(error)}` }
    }
  })
}

function pingErrorText(error: unknown): string {
  if (!(error instanceof ConnectionError)) return readErrorText(error)
  // Go takes the response of another protocol for the start of a huge frame.
  return error.code === ERROR.frameSize ? 'unexpected EOF' : `connection error: ${errorName(error.code)}`
}

/** In TLS 1.3, a server's alert about the client's certificate arrives after the handshake. */
const readErrorText = handshakeErrorText

async function withDeadline<T>(timeout: Millis, cancel: AbortSignal, run: (signal: AbortSignal) => Promise<T>) {
  const controller = new AbortController()
  const timer = setTimeout(() => controller.abort(new Error('context deadline exceeded')), timeout)
  const stop = () => controller.abort(new Error('abandoned'))
  cancel.addEventListener('abort', stop, { once: true })
  if (cancel.aborted) stop()
  try {
    return await run(controller.signal)
  } finally {
    clearTimeout(timer)
    cancel.removeEventListener('abort', stop)
  }
}

/** @throws DialError */
async function connect(peer: Peer, signal: AbortSignal): Promise<Duplex> {
  const { address, socketPath, tls, timeout: timeoutMs, restriction, selectProxy } = peer
  const target =
    socketPath === undefined
      ? await dialTarget('tcp', address).catch((error: Error) => Promise.reject(new DialError(error.message)))
      : UNIX_PEER
  const host = target.host || 'localhost'
  const url = { scheme: 'https', host: joinHostPort(host, target.port), path: '', opaque: '' }
  const options = { protocol: 'h2', timeoutMs, signal }

  function dial(): Promise<Duplex> {
    if (socketPath !== undefined) return dialUnix(socketPath, signal)
    if (selectProxy === undefined) return dialTcp(target, timeoutMs, signal)
    return openTunnel(url, { ...options, tls: tls ?? NO_TLS, selectProxy })
  }

  try {
    if (restriction !== undefined) {
      if (socketPath !== undefined) throw restriction.refuseUnixSocket()
      restriction.limitForHttp2()
      return await restriction.connect(target, { ...options, tls })
    }
    const socket = await dial()
    return tls === null ? socket : await upgradeToTls(socket, { host, ...tls, protocol: 'h2' }, signal)
  } catch (error) {
    if (error instanceof ProxyError) throw new DialError(describeRequestError(url, error))
    if (errorFields(error).syscall === undefined) throw new HandshakeError(handshakeErrorText(error))
    throw new DialError(dialErrorText(socketPath === undefined ? 'tcp' : 'unix', socketPath ?? address, error))
  }
}
