/**
 * Types and helpers for the request tables in requests/. `{name}` in a URL or body is replaced by the value that an
 * earlier response of the same agent saved under that name, and `{node}` by the agents' node name.
 */
import type { RawRequest } from './raw-http.ts'

export interface Request extends RawRequest {
  /** Saves the `ID` of the response body under this name. */
  saveId?: string
  /** Saves the response's X-Consul-Index under this name. */
  saveIndex?: string
  /** Retries until both agents agree, for the asynchronous effects of a write (anti-entropy). */
  settles?: true
  /** Indexes are not compared. */
  loose?: true
  /**
   * Makes this a blocking query: these requests are sent on another connection while it waits, and the last must wake
   * it.
   */
  wokenBy?: Request[]
}

type Extra = Pick<Request, 'headers' | 'saveId' | 'saveIndex' | 'settles' | 'wokenBy'>

export function ask(method: string, url: string, extra: Extra & { body?: Request['body'] } = {}): Request {
  return { method, url, ...extra }
}

/** One request per URL suffix. */
export function get(prefix: string, suffixes: string[], extra: Extra = {}): Request[] {
  return suffixes.map((suffix) => ({ method: 'GET', url: prefix + suffix, ...extra }))
}

export function del(prefix: string, suffixes: string[]): Request[] {
  return suffixes.map((suffix) => ({ method: 'DELETE', url: prefix + suffix }))
}

/** @param body a string or bytes are sent as they are, anything else as JSON */
export function put(url: string, body: unknown = '', extra: Extra = {}): Request {
  return {
    method: 'PUT',
    url,
    body: typeof body === 'string' || body instanceof Uint8Array ? body : JSON.stringify(body),
    ...extra,
  }
}

export function puts(url: string, bodies: unknown[]): Request[] {
  return bodies.map((body) => put(url, body))
}

/** Describes a request for reports. */
export function titleOf({ method, url, body, headers = {} }: RawRequest): string {
  const text = body === undefined ? '' : ` ${Buffer.from(body).toString('latin1')}`
  const credentials = ['X-Consul-Token', 'Authorization'].flatMap((name) => headers[name] ?? [])
  const by = credentials.length === 0 ? '' : ` by ${credentials.join(' and ')}`
  return `${method} ${url}${text.length > 200 ? `${text.slice(0, 200)}… (${body!.length} bytes)` : text}${by}`
}
