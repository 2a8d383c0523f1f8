/** One request over HTTP/2, for servers that speak nothing older. The connection ends with it. */
import { STATUS_CODES } from 'node:http'
import { connect, type IncomingHttpHeaders } from 'node:http2'
import type { Socket } from 'node:net'
import type { Answer } from './answer.ts'
import type { Conversation } from './converse.ts'
import type { HttpRequest, Written } from './request.ts'
import { requestTarget } from './url.ts'

/** Of a connection, which HTTP/2 has none of. */
const OLDER = /^(?:connection|keep-alive|proxy-connection|upgrade|te|host)$/i

/** As `converse` does. @param take gets the body, with its answer */
export function converseHttp2(
  socket: Socket,
  { method, url }: HttpRequest,
  { host, fields, content }: Written,
  take: (chunk: Uint8Array, answer: Answer) => void,
  { signal, enough }: Conversation,
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const session = connect('https://localhost', { createConnection: () => socket, maxSessionMemory: 1 })
    let answer: Answer | undefined
    const end = (error?: unknown) => {
      signal.removeEventListener('abort', stop)
      session.destroy()
      if (answer === undefined) reject(error ?? new Error('unexpected EOF'))
      else resolve(answer)
    }
    const stop = () => end(signal.reason)
    signal.addEventListener('abort', stop, { once: true })
    session.on('error', end)
    const headers: Record<string, string[]> = {}
    for (const [name, value] of fields) {
      const lower = name.toLowerCase()
      if (!OLDER.test(name)) headers[lower] = [...(headers[lower] ?? []), value]
    }
    const first = { ':method': method, ':path': requestTarget(url), ':scheme': 'https', ':authority': host }
    const stream = session.request({ ...first, ...headers }, { endStream: content.length === 0 })
    stream.on('response', (given) => {
      answer = answerOf(given)
      if (enough(answer)) end()
    })
    stream.on('data', (chunk: Uint8Array) => answer !== undefined && take(chunk, answer))
    stream.on('error', end).on('close', () => end())
    if (content.length > 0) stream.end(content)
  })
}

function answerOf(headers: IncomingHttpHeaders & { ':status'?: number }): Answer {
  const status = headers[':status'] ?? 0
  return { status, reason: `${status} ${STATUS_CODES[status] ?? ''}`, header: (name) => headers[name] }
}
