/** A server on loopback that misbehaves as each case tells it to, over HTTP/1 with and without TLS, and over HTTP/2. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createSecureServer, type ServerHttp2Stream } from 'node:http2'
import { createServer as createHttps } from 'node:https'
import type { AddressInfo, Server, Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { selfSigned } from '../../support/certificates.ts'

/** Origins: `other` is the plain server under another host name. */
export type Origins = Record<'http' | 'https' | 'h2' | 'other', string>

export interface Case {
  /** By default `http`. */
  origin?: keyof Origins
  method?: string
  /** Appended to the case's own path. */
  suffix?: string
  userinfo?: string
  headers?: Record<string, string[]>
  body?: string
  /** The bytes of each response, in turn; the last one repeats. `{http}` and the like stand for the case's URLs. */
  responses?: string[]
  /** What follows the bytes; by default the server closes the connection. */
  ending?: 'reset' | 'stall'
  /** Responds over HTTP/2 instead. */
  stream?(stream: ServerHttp2Stream, cutConnection: () => void): void
  /** Why Proconsul's outcome differs from Go's, and what it is. */
  differs?: { because: string; outcome: Partial<Outcome> }
}

export interface Outcome {
  status?: number
  body?: string
  error?: string
  /** What the server received. */
  requests: string[]
}

/** Each client has its own name, and its own way to close a connection. */
const IGNORED_HEADERS = new Set(['connection', ':scheme', ':method', ':path'])
const DEFAULT_AGENT = /^(?:Go-http-client\/\d\.\d|Proconsul)$/

export async function startServer(cases: Record<string, Case>) {
  const all = Object.values(cases)
  const received = all.map((): string[] => [])
  const hooks = { onRequest: () => {} }
  const sockets = new Map<number | undefined, Socket>()

  function record(method: string, target: string, raw: string[], body: string): number {
    const index = Number(/^\/(\d+)/.exec(target)![1])
    const lines = raw.flatMap((name, i) => {
      if (i % 2 === 1 || IGNORED_HEADERS.has(name.toLowerCase())) return []
      return [`${name.toLowerCase()}: ${raw[i + 1]!.replace(DEFAULT_AGENT, '(default)')}`]
    })
    const head = Buffer.from([`${method} ${target}`, ...lines.sort()].join(' | '), 'latin1').toString()
    received[index]!.push(body === '' ? head : `${head} | ${body}`)
    return index
  }

  const credentials = await selfSigned({ ips: ['127.0.0.1'] })
  const servers = { http: createServer(), https: createHttps(credentials), h2: createSecureServer(credentials) }
  for (const server of [servers.http, servers.https]) {
    server.on('request', async (request) => {
      const index = record(request.method!, request.url!, request.rawHeaders, await text(request))
      const { responses = [], ending } = all[index]!
      const response = responses[received[index]!.length - 1] ?? responses.at(-1) ?? ''
      const bytes = response.replace(/\{(https?|other)\}/g, (_, name: keyof Origins) => `${origins[name]}/${index}`)
      const { socket } = request
      socket.write(bytes, 'latin1', () => {
        if (ending === 'reset') sockets.get(socket.remotePort)!.resetAndDestroy()
        else if (ending === undefined) socket.end()
        hooks.onRequest()
      })
    })
  }
  servers.h2.on('stream', (stream: ServerHttp2Stream, headers, _flags, raw: string[]) => {
    let body = ''
    const socket = sockets.get(stream.session!.socket.remotePort)!
    stream.on('error', () => {})
    stream.on('data', (chunk) => (body += chunk))
    stream.on('end', () => {
      const index = record(headers[':method']!, headers[':path']!, raw, body)
      all[index]!.stream!(stream, () => socket.destroy())
    })
  })

  async function listen(server: Server): Promise<number> {
    server.on('connection', (socket: Socket) => sockets.set(socket.remotePort, socket))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return (server.address() as AddressInfo).port
  }
  const ports = { http: await listen(servers.http), https: await listen(servers.https), h2: await listen(servers.h2) }
  const origins: Origins = {
    http: `http://127.0.0.1:${ports.http}`,
    https: `https://127.0.0.1:${ports.https}`,
    h2: `https://127.0.0.1:${ports.h2}`,
    other: `http://localhost:${ports.http}`,
  }

  return {
    hooks,
    requestOf(each: Case) {
      const { origin = 'http', method = 'GET', suffix = '', userinfo = '', headers = {}, body = '' } = each
      return {
        method,
        url: `${origins[origin].replace('//', `//${userinfo}`)}/${all.indexOf(each)}${suffix}`,
        headers,
        body,
      }
    },
    /** Adds the requests, and removes what differs between runs. Go reports a failed read without the request. */
    outcomeOf(each: Case, result: Omit<Outcome, 'requests'>): Outcome {
      const index = all.indexOf(each)
      const stable = (line: string) =>
        line.replace(/(127\.0\.0\.1|localhost):\d+/g, '$1').replace(new RegExp(`(?<=[ "1t])/${index}\\b`, 'g'), '/case')
      const error = result.error?.replace(/^\w+ "[^"]*": /, '')
      return { ...result, ...(error !== undefined && { error: stable(error) }), requests: received[index]!.map(stable) }
    },
    close() {
      for (const socket of sockets.values()) socket.destroy()
      for (const server of Object.values(servers)) server.close()
    },
  }
}
