/** Recognizes blocking queries, and makes them return as if their wait time were over. */
import type { HttpHandler, HttpRequest, HttpResponse } from '../host.ts'

const BLOCKING_QUERY = /[?&](?:index|hash)=/

export function isBlockingQuery({ method, url }: Pick<HttpRequest, 'method' | 'url'>): boolean {
  return method === 'GET' && BLOCKING_QUERY.test(url)
}

/** Of a repeated parameter, the first counts. */
function urlWithoutWait(request: HttpRequest): string {
  return isBlockingQuery(request) ? request.url.replace('?', '?wait=1ms&') : request.url
}

/** Handles a blocking query once more, without its wait. The caller sends whichever response comes first. */
export async function repeatWithoutWait(handle: HttpHandler, request: HttpRequest): Promise<HttpResponse> {
  const { method, body, tooLarge, remote } = request
  return handle({
    method,
    url: urlWithoutWait(request),
    body,
    tooLarge,
    remote,
    header: (name) => request.header(name),
    headers: () => request.headers?.() ?? [],
    onAbort: (run) => request.onAbort(run),
  })
}

/** Encodes a read for the next program, without its body and its wait. */
export function encodeRead(request: HttpRequest & { minor: 0 | 1 }): Buffer {
  const headers = request.headers?.() ?? []
  let head = `GET ${urlWithoutWait(request)} HTTP/1.${request.minor}\r\n`
  for (let at = 0; at < headers.length; at += 2) {
    if (!/^(?:content-length|transfer-encoding|expect)$/i.test(headers[at]!))
      head += `${headers[at]}: ${headers[at + 1]}\r\n`
  }
  return Buffer.from(`${head}\r\n`, 'latin1')
}
