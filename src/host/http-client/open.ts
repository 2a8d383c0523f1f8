/**
 * Opens the connection for an HTTP request: directly to the URL's host, or to the proxy selected by the environment.
 * HTTPS requests tunnel through the proxy. Sources: Go's net/http/transport.go (dialConn); RFC 1928, 1929.
 */
import type { Socket } from 'node:net'
import type { Millis } from '../../base/units.ts'
import type { ProbeTls } from '../../model/check-run.ts'
import { dialTcp } from '../net/dial.ts'
import { secured } from '../tls/tls.ts'
import { AnswerReader } from './answer.ts'
import { converse } from './converse.ts'
import { type ChooseProxy, DEFAULT_PORTS, fullAddress, proxyFor } from './proxies.ts'
import { socksConnect } from './socks.ts'
import { authorizationOf, type HttpUrl, hostAndPort } from './url.ts'

export interface OpenOptions {
  tls: ProbeTls
  /** The ALPN protocol. */
  protocol: string
  patience: Millis
  signal: AbortSignal
  choose?: ChooseProxy
}

export interface Opened {
  socket: Socket
  /**
   * Set if the peer is an HTTP proxy, which needs the absolute URL. `authorization` is the Proxy-Authorization value,
   * or "".
   */
  proxy?: { authorization: string }
}

/** The proxy could not be reached; see `cause`. */
export class ProxyFault extends Error {
  override name = 'ProxyError'
}

/** @throws the errors of `openTunnel` and of the TLS handshake */
export async function openFor(url: HttpUrl, options: OpenOptions): Promise<Opened> {
  const { tls, protocol, signal, choose = proxyFor } = options
  if (url.scheme === 'https') {
    const socket = await openTunnel(url, options)
    return { socket: await secured(socket, { host: hostAndPort(url).name, ...tls, protocol }, signal) }
  }
  const proxy = choose(url)
  if (proxy === undefined || proxy.scheme === 'socks5') return { socket: await openTunnel(url, options) }
  return { socket: await dialProxy(proxy, options), proxy: { authorization: authorizationOf(proxy) } }
}

/**
 * Opens a raw byte stream to the URL's host, directly or through a proxy.
 * @throws the errors of `dialTcp`; ProxyError; an error with the proxy's message
 */
export async function openTunnel(url: HttpUrl, options: OpenOptions): Promise<Socket> {
  const { signal, choose = proxyFor } = options
  const proxy = choose(url)
  if (proxy === undefined) return dial(url, options)
  const socket = await dialProxy(proxy, options)
  try {
    if (proxy.scheme === 'socks5') await socksConnect(socket, url, proxy, signal)
    else await tunnel(socket, fullAddress(url), authorizationOf(proxy), signal)
    return socket
  } catch (error) {
    socket.destroy()
    throw error
  }
}

function dial(url: HttpUrl, { patience, signal }: OpenOptions): Promise<Socket> {
  const { name, port } = hostAndPort(url)
  return dialTcp({ host: name, port: port === '' ? DEFAULT_PORTS[url.scheme]! : Number(port) }, patience, signal)
}

async function dialProxy(proxy: HttpUrl, options: OpenOptions): Promise<Socket> {
  try {
    const socket = await dial(proxy, options)
    if (proxy.scheme !== 'https') return socket
    const { name: host } = hostAndPort(proxy)
    return await secured(socket, { host, ...options.tls, protocol: 'http/1.1' }, options.signal)
  } catch (error) {
    options.signal.throwIfAborted()
    throw new ProxyFault('failed to connect to the proxy', { cause: error })
  }
}

async function tunnel(socket: Socket, to: string, authorization: string, signal: AbortSignal): Promise<void> {
  const authHeader = authorization === '' ? '' : `Proxy-Authorization: ${authorization}\r\n`
  const request = Buffer.from(
    `CONNECT ${to} HTTP/1.1\r\nHost: ${to}\r\nUser-Agent: Go-http-client/1.1\r\n${authHeader}\r\n`,
  )
  const reader = new AnswerReader('CONNECT', () => {})
  await converse(socket, request, reader, { signal, enough: () => true })
  if (reader.status !== 200) throw new Error(reader.reason.slice('200 '.length) || 'unknown status code')
}
