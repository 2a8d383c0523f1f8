/**
 * The API's transport over `node:http`, for the command line: Unix sockets, client certificates, and errors in the words
 * that Go's HTTP client has for them, because scripts look for those.
 */
import type { Agent, ClientRequest, RequestOptions } from 'node:http'
import type { Socket } from 'node:net'
import type { ApiRequest, ApiResponse, Transport } from '../api/client.ts'
import { quoteGo } from '../base/go-flags.ts'
import { joinHostPort } from '../base/host-port.ts'
import { systemWords } from '../base/system-words.ts'
import { alertOf } from '../host/tls/alerts.ts'
import type { TlsOptions } from './https.ts'

export type { TlsOptions }

/** The request got no answer. */
export class TransportError extends Error {
  override name = 'TransportError'
}

export interface TransportOptions {
  socket?: string
  /** Given for https addresses. */
  tls?: TlsOptions
  /** For programs that ask often: connections are used again. What is asked may come twice when the agent ends one just then. */
  keepAlive?: boolean
  /** What names the proxies; the process's own environment when not given. */
  env?: Record<string, string | undefined>
}

export function nodeTransport(options: TransportOptions): Transport {
  return async (first) => {
    let asked = await introduced(first)
    for (let redirects = 0; ; redirects++) {
      const answer = await askOnce(asked, options)
      const next = redirected(asked, answer)
      if (next === undefined) return answer
      asked = next
      if (redirects + 1 === REDIRECTS_MAX) throw failure(asked, `stopped after ${REDIRECTS_MAX} redirects`)
    }
  }
}

/** What stands before the host in `http://name:password@host`. */
const USER = /^(https?:\/\/)[^/?#]*@/

/** Who a URL says is asking is told to the server, unless the request has another. */
async function introduced(asked: ApiRequest): Promise<ApiRequest> {
  if (!USER.test(asked.url)) return asked
  const { authorizationOf, parseUrl } = await import('../host/http-client/url.ts')
  const known = Object.keys(asked.headers).some((name) => name.toLowerCase() === 'authorization')
  const headers = known ? asked.headers : { ...asked.headers, Authorization: authorizationOf(parseUrl(asked.url)) }
  return { ...asked, headers, url: asked.url.replace(USER, '$1') }
}

/** As many as Go's client follows. */
const REDIRECTS_MAX = 10

async function askOnce(asked: ApiRequest, options: TransportOptions): Promise<ApiResponse> {
  const target = takeApart(asked.url)
  try {
    checkPort(target.port)
    const way =
      options.socket === undefined && !isHere(target.host) ? await findWay(asked, target, options.env) : undefined
    const settings: RequestOptions = {
      method: asked.method,
      path: way?.path ?? target.path,
      headers: { 'Accept-Encoding': 'identity', ...way?.headers, ...asked.headers },
      signal: asked.signal,
      ...(options.socket === undefined
        ? { host: target.host, port: target.port === '' ? undefined : Number(target.port) }
        : { socketPath: options.socket, headers: { Host: '127.0.0.1', ...asked.headers } }),
    }
    const sent = asked.url.startsWith('https:')
      ? (await import('./https.ts')).openHttps(settings, options, way?.socket)
      : openPlain(settings, options, way?.socket)
    try {
      return await exchange(sent, asked)
    } catch (error) {
      const wasEnded = sent.reusedSocket && (error as NodeJS.ErrnoException).code === 'ECONNRESET'
      if (wasEnded && !asked.signal?.aborted) return await askOnce(asked, options)
      throw error
    }
  } catch (error) {
    throw failure(asked, goReason(error, target.host, options.socket), error)
  }
}

/** Addresses to which Node's own connections do as well. */
function isHere(host: string): boolean {
  return /^(?:127(?:\.\d+){3}|::1)$/.test(host)
}

/** How long the addresses of a name may take together. */
const DIAL_MS = 30_000

/** To names by every address that they have, and to others by the proxy that the environment names for them. */
async function findWay({ url, signal }: ApiRequest, { host, port }: Target, env = process.env) {
  const gone = signal ?? new AbortController().signal
  if (host === 'localhost') {
    const { dialTcp } = await import('../host/net/dial.ts')
    return {
      socket: await dialTcp({ host, port: Number(port) || (url.startsWith('https:') ? 443 : 80) }, DIAL_MS, gone),
    }
  }
  const { openFor, openTunnel } = await import('../host/http-client/open.ts')
  const { proxiesOf } = await import('../host/http-client/proxies.ts')
  const [scheme = ''] = url.split('://')
  const to = { scheme, host: joinHostPort(host, port).replace(/:$/, ''), path: '', opaque: '' }
  const tls = { skipVerify: false, serverName: '' }
  const options = {
    tls,
    protocol: '',
    patience: DIAL_MS,
    signal: gone,
    choose: proxiesOf(env),
  }
  if (scheme === 'https') return { socket: await openTunnel(to, options) }
  const { socket, proxy } = await openFor(to, options)
  if (proxy === undefined) return { socket }
  const headers = proxy.authorization === '' ? {} : { 'Proxy-Authorization': proxy.authorization }
  return { socket, path: url, headers }
}

function failure({ method, url }: ApiRequest, why: string, cause?: unknown): TransportError {
  return new TransportError(`${method[0]}${method.slice(1).toLowerCase()} ${quoteGo(url)}: ${why}`, { cause })
}

const TO_A_READ = new Set([301, 302, 303])
const AS_IT_WAS = new Set([307, 308])

/**
 * The request that an answer sends its asker to: a server in front of agents may serve them elsewhere, and agents send on
 * who writes a path with two slashes. What was a write becomes a read, as Go's client has it, and so never happens in a
 * place that nobody named. Another host is told no secrets.
 */
function redirected(asked: ApiRequest, { status, header }: ApiResponse): ApiRequest | undefined {
  const location = header('Location')
  if (location === null || location === '') return undefined
  const toARead = TO_A_READ.has(status)
  // Of a body that was streamed nothing is left to send.
  const again = typeof asked.body === 'string' || asked.body instanceof Uint8Array || asked.body === undefined
  if (!toARead && !(AS_IT_WAS.has(status) && again)) return undefined
  const url = elsewhere(asked.url, location)
  const { headers, method, body, ...others } = asked
  const sameHost = takeApart(url).host === takeApart(asked.url).host
  const kept = Object.entries(headers).filter(([name]) => sameHost || !/^(authorization|x-consul-token)$/i.test(name))
  return {
    ...others,
    url,
    method: toARead ? 'GET' : method,
    headers: Object.fromEntries(kept),
    ...(toARead ? {} : { body }),
  }
}

function elsewhere(url: string, location: string): string {
  if (/^https?:\/\//.test(location)) return location.replace(/^(https?:\/\/[^/]*)$/, '$1/')
  const [scheme = ''] = url.split('://')
  if (location.startsWith('//')) return `${scheme}:${location}`
  const path = url.indexOf('/', scheme.length + 3)
  if (location.startsWith('/')) return url.slice(0, path) + location
  const [folder = ''] = url.split('?')
  return folder.slice(0, folder.lastIndexOf('/') + 1) + location
}

/**
 * An `import` of node:http makes all that it exports, `fetch`'s whole machinery among it: 60 ms and 16 MB on Node 26. Taken
 * as a builtin module it costs 5 ms.
 */
function openPlain(settings: RequestOptions, { keepAlive }: TransportOptions, socket?: Socket): ClientRequest {
  const http = process.getBuiltinModule('node:http')
  if (socket !== undefined) return http.request({ ...settings, createConnection: () => socket })
  // One command, one request: most have no use for a connection that is kept.
  if (!keepAlive) return http.request({ ...settings, agent: false })
  plainPool ??= new http.Agent({ keepAlive })
  return http.request({ ...settings, agent: plainPool })
}

/** Its idle connections keep no process alive. */
let plainPool: Agent | undefined

function exchange(sent: ClientRequest, asked: ApiRequest): Promise<ApiResponse> {
  return new Promise((resolve, reject) => {
    sent.on('error', reject)
    sent.on('response', (response) => {
      if (asked.streamed && response.statusCode === 200) {
        const header = (name: string) => {
          const value = response.headers[name.toLowerCase()]
          return value === undefined ? null : String(value)
        }
        resolve({ status: 200, header, body: new Uint8Array(0), chunks: response })
        return
      }
      const chunks: Uint8Array[] = []
      response.on('data', (chunk: Uint8Array) => chunks.push(chunk))
      response.on('error', reject)
      response.on('end', () =>
        resolve({
          status: response.statusCode ?? 0,
          header(name) {
            const value = response.headers[name.toLowerCase()]
            return value === undefined ? null : String(value)
          },
          body: Buffer.concat(chunks),
        }),
      )
    })
    if (asked.body === undefined) sent.end()
    else if (typeof asked.body !== 'string' && !(asked.body instanceof Uint8Array)) {
      sendChunks(sent, asked.body).catch((error: Error) => sent.destroy(error))
    } else {
      const body = typeof asked.body === 'string' ? Buffer.from(asked.body) : asked.body
      sent.setHeader('Content-Length', body.length)
      sent.end(body)
    }
  })
}

async function sendChunks(sent: ClientRequest, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  let goOn = () => {}
  sent.on('drain', () => goOn()).on('close', () => goOn())
  for await (const chunk of chunks) {
    if (sent.destroyed) return
    if (sent.write(chunk)) continue
    await new Promise<void>((done) => {
      goOn = done
    })
  }
  sent.end()
}

interface Target {
  host: string
  port: string
  path: string
}

/** The parts of a URL as they were written: WHATWG's parser would refuse or rewrite what Go takes. */
function takeApart(url: string): Target {
  const rest = url.slice(url.indexOf('://') + 3).replace(/^[^/]*$/, '$&/')
  const slash = rest.indexOf('/')
  const authority = rest.slice(0, slash)
  const [, host = '', port = ''] = /^(\[.*\]|[^:]*)(?::(.*))?$/.exec(authority) ?? [undefined, authority]
  return { host: host.replace(/^\[|\]$/g, ''), port, path: rest.slice(slash) }
}

const PORT_MAX = 65535

function checkPort(port: string): void {
  if (port !== '' && !(/^\d+$/.test(port) && Number(port) <= PORT_MAX)) {
    throw new TransportError(`dial tcp: address ${port}: invalid port`)
  }
}

function goReason(error: unknown, host: string, socket: string | undefined): string {
  if (!(error instanceof Error)) return String(error)
  if (error.name === 'ProxyFault') return `proxyconnect tcp: ${goReason(error.cause, host, socket)}`
  const { code, syscall, address, port } = error as NodeJS.ErrnoException & { address?: string; port?: number }
  if (syscall === 'getaddrinfo') return `dial tcp: lookup ${host}: ${systemWords(error)}`
  if (syscall === 'connect') {
    const peer = socket === undefined ? `tcp ${joinHostPort(String(address), Number(port))}` : `unix ${socket}`
    return `dial ${peer}: connect: ${systemWords(error)}`
  }
  if (code === 'ECONNRESET') return syscall === 'read' ? `read: ${systemWords(error)}` : 'EOF'
  if (error.message.includes('wrong version number')) {
    return 'http: server gave HTTP response to HTTPS client'
  }
  return (alertOf(error) ?? error).message
}
