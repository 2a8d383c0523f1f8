/**
 * Opens the connection for an HTTP request: directly to the URL's host, or to the proxy selected by the environment.
 * HTTPS requests tunnel through the proxy. Source: Go's net/http/transport.go (dialConn).
 */
import type { Socket } from 'node:net'
import { systemErrorMessage } from '../../base/errno.ts'
import type { Millis } from '../../base/text/units.ts'
import type { ProbeTls } from '../../model/catalog/check-settings.ts'
import { type DialTarget, dialTcp, dialUnix } from '../net/dial.ts'
import { dialErrorText } from '../probes/errors.ts'
import { upgradeToTls } from '../tls/tls.ts'
import { DEFAULT_PORTS, fullAddress, type ProxySelector, proxyFor } from './proxies.ts'
import { ResponseReader } from './response-reader.ts'
import { roundTrip } from './round-trip.ts'
import { asciiHost, authorizationOf, type HttpUrl, hostAndPort } from './url.ts'

export interface OpenOptions {
  tls: ProbeTls
  /** What to offer in ALPN. */
  protocol: string | readonly string[]
  timeoutMs: Millis
  signal: AbortSignal
  selectProxy?: ProxySelector | undefined
}

export interface Opened {
  socket: Socket
  /**
   * Set if the peer is an HTTP proxy, which needs the absolute URL. `authorization` is the Proxy-Authorization value,
   * or "".
   */
  proxy?: { authorization: string }
}

/** The proxy could not be reached, or has not opened the tunnel; see `cause`. */
export class ProxyError extends Error {
  override name = 'ProxyError'
}

/** @throws the errors of `openTunnel` and of the TLS handshake */
export async function openConnection(url: HttpUrl, options: OpenOptions): Promise<Opened> {
  const { tls, protocol, signal, selectProxy = proxyFor } = options
  if (url.scheme === 'https') {
    const socket = await openTunnel(url, options)
    return { socket: await upgradeToTls(socket, { host: hostAndPort(url).name, ...tls, protocol }, signal) }
  }
  const proxy = selectProxy(url)
  if (proxy === undefined || proxy.scheme === 'socks5') return { socket: await openTunnel(url, options) }
  return { socket: await dialProxy(proxy, options), proxy: { authorization: authorizationOf(proxy) } }
}

/**
 * Opens a raw byte stream to the URL's host, directly or through a proxy.
 * @throws the errors of `dialTcp`; ProxyError
 */
export async function openTunnel(url: HttpUrl, options: OpenOptions): Promise<Socket> {
  const { signal, selectProxy = proxyFor } = options
  const proxy = selectProxy(url)
  if (proxy === undefined) return dial(url, options)
  const socket = await dialProxy(proxy, options)
  try {
    if (proxy.scheme === 'socks5') {
      const { socksConnect } = await import('./socks.ts')
      await socksConnect(socket, dialTargetOf({ ...url, host: asciiHost(url.host) }), proxy, options)
    } else await tunnel(socket, fullAddress(url), authorizationOf(proxy), signal)
    return socket
  } catch (error) {
    socket.destroy()
    signal.throwIfAborted()
    const reason = `${fullAddress(proxy)} did not connect to ${fullAddress(url)}: ${systemErrorMessage(error)}`
    throw new ProxyError(reason, { cause: new Error(reason, { cause: error }) })
  }
}

/** Opens a Unix socket or a named pipe, on which HTTP is spoken without TLS. @throws Error with Go's message */
export async function openUnixSocket(path: string, { signal }: Pick<OpenOptions, 'signal'>): Promise<Opened> {
  try {
    return { socket: await dialUnix(path, signal) }
  } catch (error) {
    signal.throwIfAborted()
    throw new Error(dialErrorText('unix', path, error), { cause: error })
  }
}

function dial(url: HttpUrl, { timeoutMs, signal }: OpenOptions): Promise<Socket> {
  return dialTcp(dialTargetOf(url), timeoutMs, signal)
}

export function dialTargetOf(url: HttpUrl): DialTarget {
  const { name, port } = hostAndPort(url)
  return { host: name, port: port === '' ? DEFAULT_PORTS[url.scheme]! : Number(port) }
}

async function dialProxy(proxy: HttpUrl, options: OpenOptions): Promise<Socket> {
  try {
    const socket = await dial(proxy, options)
    if (proxy.scheme !== 'https') return socket
    const { name: host } = hostAndPort(proxy)
    return await upgradeToTls(socket, { host, ...options.tls, protocol: 'http/1.1' }, options.signal)
  } catch (error) {
    options.signal.throwIfAborted()
    throw new ProxyError('failed to connect to the proxy', { cause: error })
  }
}

async function tunnel(socket: Socket, to: string, authorization: string, signal: AbortSignal): Promise<void> {
  const authHeader = authorization === '' ? '' : `Proxy-Authorization: ${authorization}\r\n`
  const request = Buffer.from(
    `CONNECT ${to} HTTP/1.1\r\nHost: ${to}\r\nUser-Agent: Go-http-client/1.1\r\n${authHeader}\r\n`,
  )
  const reader = new ResponseReader('CONNECT', () => {})
  await roundTrip(socket, request, reader, { signal, skipBody: () => true })
  if (reader.status !== 200) throw new Error(reader.reason)
}
