/** Sends one request of a workload with Node's own clients, so that its response can be verified. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import http, { type IncomingMessage } from 'node:http'
import { connect } from 'node:http2'
import https from 'node:https'
import { buffer } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'
import dnsPacket from 'dns-packet'
import type { DnsWorkload, HttpWorkload, Response, Workload } from './workload.ts'

const TIMEOUT_MS = 10_000
/** Like the load generators, the probe does not verify the server's certificate. */
const TLS_OPTIONS = { rejectUnauthorized: false }

/** Throws unless the HTTP status is 200. */
export function probe(workload: Workload): Promise<Response> {
  if (workload.protocol === 'dns') return probeDns(workload)
  return workload.protocol === 'h2' ? probeHttp2(workload) : probeHttp1(workload)
}

export function jsonOf({ headers, bytes }: Response): unknown {
  return JSON.parse(String(headers['content-encoding'] === 'gzip' ? gunzipSync(bytes) : bytes))
}

/** The addresses in the answer section of a DNS response. */
export function addressesOf({ bytes }: Response): string[] {
  return (dnsPacket.decode(bytes).answers ?? []).flatMap((record) => (record.type === 'A' ? [record.data] : []))
}

async function probeHttp1({ origin, method, paths, headers, body }: HttpWorkload): Promise<Response> {
  const options = { ...TLS_OPTIONS, method, headers, agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) }
  const request = (origin.startsWith('https:') ? https : http).request(origin + paths[0], options).end(body)
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  return checked(response.statusCode, response.headers, await buffer(response))
}

async function probeHttp2({ origin, method, paths, headers, body }: HttpWorkload): Promise<Response> {
  const session = connect(origin, TLS_OPTIONS)
  // The stream reports the same error.
  session.on('error', () => {})
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const stream = session.request({ ':method': method, ':path': paths[0], ...headers }, { signal })
    if (body !== undefined) stream.end(body)
    const received: Record<string, unknown> = {}
    for (const event of ['response', 'trailers']) stream.on(event, (fields) => Object.assign(received, fields))
    const bytes = await buffer(stream)
    return checked(received[':status'], received, bytes)
  } finally {
    session.destroy()
  }
}

function checked(status: unknown, fields: object, bytes: Buffer): Response {
  if (status !== 200) throw new Error(`status ${status}: ${bytes}`)
  const headers = Object.entries(fields).filter(([name]) => !name.startsWith(':'))
  return { headers: Object.fromEntries(headers.map(([name, value]) => [name, String(value)])), bytes }
}

async function probeDns({ port, names: [name = ''] }: DnsWorkload): Promise<Response> {
  const socket = createSocket('udp4')
  try {
    const query = dnsPacket.encode({ id: 1, flags: dnsPacket.RECURSION_DESIRED, questions: [{ type: 'A', name }] })
    socket.send(query, port, '127.0.0.1')
    const [bytes] = (await once(socket, 'message', { signal: AbortSignal.timeout(TIMEOUT_MS) })) as [Buffer]
    return { headers: {}, bytes }
  } finally {
    socket.close()
  }
}
