/**
 * The connection by which an HTTP request goes: to the host of its URL, or to the proxy that the environment names for it,
 * through which one that must be secret has a tunnel. Sources: Go's net/http/transport.go (dialConn); RFC 1928, 1929.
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
  /** As in ALPN. */
  protocol: string
  patience: Millis
  signal: AbortSignal
  choose?: ChooseProxy
}

export interface Opened {
  socket: Socket
  /** The other side is a proxy, which must be told the whole URL, and this of who asks; "" if it does not want to know. */
  proxy?: { authorization: string }
}

/** The proxy could not be reached; `cause` says why. */
export class ProxyFault extends Error {
  override name = 'ProxyFault'
}

/** @throws as `openTunnel` and `secured` do */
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
 * A connection on which the URL's host hears every byte, whatever stands between.
 * @throws as `dialTcp` does; ProxyFault; an error in the proxy's own words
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
    throw new ProxyFault('the proxy cannot be reached', { cause: error })
  }
}

async function tunnel(socket: Socket, to: string, authorization: string, signal: AbortSignal): Promise<void> {
  const who = authorization === '' ? '' : `Proxy-Authorization: ${authorization}\r\n`
  const request = Buffer.from(`CONNECT ${to} HTTP/1.1\r\nHost: ${to}\r\nUser-Agent: Go-http-client/1.1\r\n${who}\r\n`)
  const reader = new AnswerReader('CONNECT', () => {})
  await converse(socket, request, reader, { signal, enough: () => true })
  if (reader.status !== 200) throw new Error(reader.reason.slice('200 '.length) || 'unknown status code')
}
