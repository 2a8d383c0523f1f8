/** A request to a server that an operator has named, and its whole answer: keys, tokens, what a cluster says of an account. */
import { quoteGo } from '../../base/go-quote.ts'
import type { Errand, ErrandAnswer } from '../host.ts'
import { AnswerReader, EXPOSED_HEADERS } from './answer.ts'
import { converse } from './converse.ts'
import { faultOf } from './fault.ts'
import { openFor } from './open.ts'
import { headersFault, requestBytes, writeFields } from './request.ts'
import { type HttpUrl, parseUrl, resolveUrl, urlText } from './url.ts'

/** Sets of keys have some kilobytes; whoever answers with more is none of whom we ask. */
const BODY_BYTES_MAX = 4 << 20
const REDIRECTS_MAX = 10
const REDIRECTS = new Set([301, 302, 303, 307, 308])
const LATE = 'context deadline exceeded (Client.Timeout exceeded while awaiting headers)'

/** @throws Error in Go's words, with the URL but for its password */
export async function runErrand(errand: Errand): Promise<ErrandAnswer> {
  const late = new AbortController()
  const timer = setTimeout(() => late.abort(new Error(LATE)), errand.timeoutMs)
  const verb = errand.method[0] + errand.method.slice(1).toLowerCase()
  let url = parseUrl(errand.url)
  try {
    for (let count = 1; ; count++) {
      const answer = await once(errand, url, late.signal)
      const location = REDIRECTS.has(answer.status) ? answer.headers?.location : undefined
      // What is sent goes to no one else.
      if (location === undefined || errand.method !== 'GET' || errand.manualRedirect) return answer
      if (count >= REDIRECTS_MAX) throw new Error(`stopped after ${REDIRECTS_MAX} redirects`)
      url = resolveUrl(url, location)
    }
  } catch (error) {
    throw new Error(`${verb} ${quoteGo(urlText(url))}: ${faultOf(url, error)}`, { cause: error })
  } finally {
    clearTimeout(timer)
  }
}

async function once(
  { method, headers, body, timeoutMs, ...wish }: Errand,
  url: HttpUrl,
  signal: AbortSignal,
): Promise<ErrandAnswer> {
  if (url.scheme !== 'http' && url.scheme !== 'https') {
    throw new Error(`unsupported protocol scheme ${quoteGo(url.scheme)}`)
  }
  if (url.host === '') throw new Error('http: no Host in request URL')
  const request = {
    ...{ method, url, body },
    headers: Object.fromEntries(
      Object.entries({ 'Accept-Encoding': 'identity', ...headers }).map(([name, value]) => [name, [value]]),
    ),
  }
  const fault = headersFault(request.headers)
  if (fault !== undefined) throw new Error(fault)
  const { skipVerify = false, serverName = '', ca, papers } = wish
  const tls = { skipVerify, serverName, ca, papers }
  const { proxyUrl } = wish
  const { socket, proxy } = await openFor(url, {
    ...{ tls, patience: timeoutMs, signal, protocol: 'http/1.1' },
    ...(proxyUrl && { choose: () => parseUrl(proxyUrl) }),
  })
  try {
    const chunks: Uint8Array[] = []
    let size = 0
    const reader = new AnswerReader(method, (chunk) => {
      size += chunk.length
      if (size <= BODY_BYTES_MAX) chunks.push(Uint8Array.from(chunk))
    })
    await converse(socket, requestBytes(request, writeFields(request), proxy), reader, { signal, enough: () => false })
    signal.throwIfAborted()
    if (size > BODY_BYTES_MAX) throw new Error(`the answer has more than ${BODY_BYTES_MAX} bytes`)
    const { status, reason } = reader
    const contentType = reader.header('content-type') ?? ''
    const exposed = Object.fromEntries(EXPOSED_HEADERS.map((name) => [name, reader.header(name)]))
    return { status, reason, contentType, headers: exposed, body: Buffer.concat(chunks) }
  } finally {
    socket.destroy()
  }
}
