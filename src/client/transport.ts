/**
 * The API transport for Node.js, used by the CLI. Supports Unix sockets and client certificates, and uses the error
 * messages of Go's HTTP client because scripts match them. Uploads and reused connections go through `node:http`.
 */
import type { Agent, ClientRequest, RequestOptions } from 'node:http'
import { connect, type Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import type { ApiRequest, ApiResponse, Transport } from '../api/transport/client.ts'
import { systemErrorMessage } from '../base/errno.ts'
import { quoteGo } from '../base/go/flags.ts'
import { joinHostPort } from '../base/net/host-port.ts'
import { makePool, openRequest, readBody, send } from '../host/http-client/node-http.ts'
import { alertOf } from '../host/tls/alerts.ts'
import type { TlsOptions } from './https.ts'
import { sendSingle } from './single-request.ts'

export type { TlsOptions }

/** The request received no response. */
export class TransportError extends Error {
  override name = 'TransportError'
}

export interface TransportOptions {
  socket?: string
  /** Set for https addresses. */
  tls?: TlsOptions
  /** Reuses connections. If the agent closes one during a request, a read is sent again and a write fails. */
  keepAlive?: boolean
  /** Source of the proxy variables; defaults to `process.env`. */
  env?: Record<string, string | undefined>
}

export function nodeTransport(options: TransportOptions): Transport {
  return async (first) => {
    let request = await withUrlCredentials(first)
    for (let redirects = 0; ; redirects++) {
      const response = await sendOnce(request, options)
      const next = redirected(request, response)
      if (next === undefined) return response
      request = next
      if (redirects + 1 === REDIRECTS_MAX) throw failure(request, `stopped after ${REDIRECTS_MAX} redirects`)
    }
  }
}

/** Matches the user info in `http://name:password@host`. */
const USER_INFO = /^(https?:\/\/)[^/?#]*@/

/** Moves credentials from the URL to the Authorization header, unless that is already set. */
async function withUrlCredentials(request: ApiRequest): Promise<ApiRequest> {
  if (!USER_INFO.test(request.url)) return request
  const { authorizationOf, parseUrl } = await import('../host/http-client/url.ts')
  const hasAuthorization = Object.keys(request.headers).some((name) => name.toLowerCase() === 'authorization')
  const headers = hasAuthorization
    ? request.headers
    : { ...request.headers, Authorization: authorizationOf(parseUrl(request.url)) }
  return { ...request, headers, url: request.url.replace(USER_INFO, '$1') }
}

/** The same limit as Go's client. */
const REDIRECTS_MAX = 10
const HTTP_PORT = 80

async function sendOnce(request: ApiRequest, options: TransportOptions): Promise<ApiResponse> {
  const target = splitUrl(request.url)
  try {
    checkPort(target.port)
    const route =
      options.socket === undefined && !isLoopbackIp(target.host)
        ? await dialRoute(request, target, options.env)
        : undefined
    const settings = {
      method: request.method,
      path: route?.path ?? target.path,
      headers: { 'Accept-Encoding': 'identity', ...route?.headers, ...request.headers },
      signal: request.signal,
      ...(options.socket === undefined
        ? { host: target.host, port: target.port === '' ? undefined : Number(target.port) }
        : { socketPath: options.socket, headers: { Host: '127.0.0.1', ...request.headers } }),
    } satisfies RequestOptions
    const isHttps = request.url.startsWith('https:')
    const { body = '', streamed } = request
    if (!options.keepAlive && isWhole(body)) {
      const socket = isHttps
        ? await (await import('./https.ts')).connectTls(settings, options, route?.socket)
        : (route?.socket ?? connectPlain(settings))
      return await sendSingle(socket, { ...settings, authority: target.authority, body, streamed })
    }
    const sent = isHttps
      ? (await import('./https.ts')).openHttps(settings, options, route?.socket)
      : openPlain(settings, options, route?.socket)
    // As in Go's client, a write moves to another connection only while none of it has been sent.
    const isRead = request.method === 'GET'
    if (isRead || !sent.reusedSocket || (await isStillOpen(sent))) {
      try {
        return await exchange(sent, request)
      } catch (error) {
        const wasReset = sent.reusedSocket && (error as NodeJS.ErrnoException).code === 'ECONNRESET'
        if (!isRead || !wasReset) throw error
      }
    }
    sent.destroy()
    request.signal?.throwIfAborted()
  } catch (error) {
    throw failure(request, goReason(error, target.host, options.socket), error)
  }
  return sendOnce(request, options)
}

const isWhole = (body: ApiRequest['body']) => typeof body === 'string' || body instanceof Uint8Array

function connectPlain({ socketPath: path, host, port }: RequestOptions): Socket {
  return path === undefined ? connect({ host: host!, port: Number(port ?? HTTP_PORT) }) : connect({ path })
}

/** Node notices that an idle connection was closed only when it polls for I/O, which it does between two immediates. */
async function isStillOpen(unsent: ClientRequest): Promise<boolean> {
  await setImmediate()
  await setImmediate()
  return !unsent.destroyed && unsent.socket?.readyState === 'open'
}

/** Loopback IP addresses, which need no resolver or proxy, so Node can connect directly. */
function isLoopbackIp(host: string): boolean {
  return /^(?:127(?:\.\d+){3}|::1)$/.test(host)
}

/** Total dial timeout across all addresses of a host name. */
const DIAL_MS = 30_000

/** Opens a connection, trying each address of a host name, or through the proxy that the environment selects. */
async function dialRoute({ url, signal }: ApiRequest, { host, port }: Target, env = process.env) {
  const abortSignal = signal ?? new AbortController().signal
  if (host === 'localhost') {
    const { dialTcp } = await import('../host/net/dial.ts')
    return {
      socket: await dialTcp(
        { host, port: Number(port) || (url.startsWith('https:') ? 443 : HTTP_PORT) },
        DIAL_MS,
        abortSignal,
      ),
    }
  }
  const { openConnection, openTunnel } = await import('../host/http-client/open.ts')
  const { makeProxySelector } = await import('../host/http-client/proxies.ts')
  const [scheme = ''] = url.split('://')
  const to = { scheme, host: joinHostPort(host, port).replace(/:$/, ''), path: '', opaque: '' }
  const tls = { skipVerify: false, serverName: '' }
  const options = {
    tls,
    protocol: '',
    timeoutMs: DIAL_MS,
    signal: abortSignal,
    selectProxy: makeProxySelector(env),
  }
  if (scheme === 'https') return { socket: await openTunnel(to, options) }
  const { socket, proxy } = await openConnection(to, options)
  if (proxy === undefined) return { socket }
  const headers: Record<string, string> =
    proxy.authorization === '' ? {} : { 'Proxy-Authorization': proxy.authorization }
  return { socket, path: url, headers }
}

function failure({ method, url }: ApiRequest, reason: string, cause?: unknown): TransportError {
  return new TransportError(`${method[0]}${method.slice(1).toLowerCase()} ${quoteGo(url)}: ${reason}`, { cause })
}

const REDIRECT_AS_GET = new Set([301, 302, 303])
const REDIRECT_UNCHANGED = new Set([307, 308])

/**
 * Builds the request that follows a redirect, as sent by reverse proxies, or by agents for paths with double slashes.
 * As in Go's client, 301 to 303 turn a write into a GET, so it never reaches an unintended path. Credentials are not
 * sent to another host.
 */
function redirected(request: ApiRequest, { status, header }: ApiResponse): ApiRequest | undefined {
  const location = header('Location')
  if (location === null || location === '') return undefined
  const asGet = REDIRECT_AS_GET.has(status)
  // A streamed body cannot be sent again.
  const canResend = request.body === undefined || isWhole(request.body)
  if (!asGet && !(REDIRECT_UNCHANGED.has(status) && canResend)) return undefined
  const url = resolveLocation(request.url, location)
  const { headers, method, body, ...others } = request
  const sameHost = splitUrl(url).host === splitUrl(request.url).host
  const forwarded = Object.entries(headers).filter(
    ([name]) => sameHost || !/^(authorization|x-consul-token)$/i.test(name),
  )
  return {
    ...others,
    url,
    method: asGet ? 'GET' : method,
    headers: Object.fromEntries(forwarded),
    ...(asGet ? {} : { body }),
  }
}

function resolveLocation(url: string, location: string): string {
  if (/^https?:\/\//.test(location)) return location.replace(/^(https?:\/\/[^/]*)$/, '$1/')
  const [scheme = ''] = url.split('://')
  if (location.startsWith('//')) return `${scheme}:${location}`
  const path = url.indexOf('/', scheme.length + 3)
  if (location.startsWith('/')) return url.slice(0, path) + location
  const [folder = ''] = url.split('?')
  return folder.slice(0, folder.lastIndexOf('/') + 1) + location
}

let plainPool: Agent | undefined

function openPlain(settings: RequestOptions, { keepAlive }: TransportOptions, socket?: Socket): ClientRequest {
  if (keepAlive) plainPool ??= makePool()
  return openRequest({ ...settings, socket, pool: keepAlive ? plainPool : undefined })
}

async function exchange(sent: ClientRequest, request: ApiRequest): Promise<ApiResponse> {
  const response = await send(sent, request.body)
  const status = response.statusCode ?? 0
  const header = (name: string) => response.headers[name.toLowerCase()]?.toString() ?? null
  if (request.streamed && status === 200) return { status, header, body: new Uint8Array(0), chunks: response }
  return { status, header, body: await readBody(response) }
}

interface Target {
  /** The host and port as they were written. */
  authority: string
  host: string
  port: string
  path: string
}

/** Splits a URL without normalizing it: the WHATWG parser rejects or rewrites URLs that Go accepts. */
function splitUrl(url: string): Target {
  const rest = url.slice(url.indexOf('://') + 3).replace(/^[^/]*$/, '$&/')
  const slash = rest.indexOf('/')
  const authority = rest.slice(0, slash)
  const [, host = '', port = ''] = /^(\[[^\]]*\]|[^:]*)(?::(.*))?$/s.exec(authority) ?? [undefined, authority]
  return { authority, host: host.replace(/^\[|\]$/g, ''), port, path: rest.slice(slash) }
}

const PORT_MAX = 65535

function checkPort(port: string): void {
  if (port !== '' && !(/^\d+$/.test(port) && Number(port) <= PORT_MAX)) {
    throw new TransportError(`dial tcp: address ${port}: invalid port`)
  }
}

function goReason(error: unknown, host: string, socket: string | undefined): string {
  if (!(error instanceof Error)) return String(error)
  if (error.name === 'ProxyError') return `proxyconnect tcp: ${goReason(error.cause, host, socket)}`
  const { code, syscall, address, port } = error as NodeJS.ErrnoException & { address?: string; port?: number }
  if (syscall === 'getaddrinfo') return `dial tcp: lookup ${host}: ${systemErrorMessage(error)}`
  if (syscall === 'connect') {
    const peer = socket === undefined ? `tcp ${joinHostPort(String(address), Number(port))}` : `unix ${socket}`
    return `dial ${peer}: connect: ${systemErrorMessage(error)}`
  }
  if (code === 'ECONNRESET') return syscall === 'read' ? `read: ${systemErrorMessage(error)}` : 'EOF'
  if (error.message.includes('wrong version number')) {
    return 'http: server gave HTTP response to HTTPS client'
  }
  return (alertOf(error) ?? error).message
}
