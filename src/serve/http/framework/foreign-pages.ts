/**
 * Refuses the requests that a browser sends for a foreign web page, which would otherwise act with the browser's place
 * in the network and the agent's default token. Each decision rests on a header that a page can neither forge nor
 * remove. docs/reference/security.md#web-pages has the rules and their limits.
 */
import { quoteGo } from '../../../base/go/quote.ts'
import type { HttpRequest } from '../../../host/host.ts'
import { ANONYMOUS_TOKEN_ID, DOWN_ACCESSOR } from '../../../model/acl/acl.ts'
import { HttpError } from './errors.ts'
import type { RpcExchange } from './exchange.ts'
import { requestToken } from './options.ts'
import { hostName, isOwnHost, type OwnHosts } from './own-hosts.ts'

/** The usual `Host` of a client, which needs no further look. */
const USUAL_HOST = /^(?:127\.0\.0\.1|localhost)(?::\d+)?$/
export const LOOPBACK = /^(?:(?:::ffff:)?127\.|::1$)/
/** PowerShell and several libraries also start with `Mozilla/5.0`, but name no engine. */
const BROWSER_ENGINE = /\b(?:AppleWebKit|Gecko|Trident)\//
const PROXY_HEADERS = ['x-forwarded-for', 'x-real-ip', 'forwarded', 'via']
const JSON_TYPE = /^application\/json *(?:;|$)/i
const URL_ORIGIN = /^[^/]*\/\/[^/?#]*/
/** They give nothing to a caller without credentials, and the UI needs them to get a token. */
const LOGIN_PATHS = /^\/v1\/(?:acl\/login|acl\/oidc\/(?:auth-url|callback)|internal\/ui\/oidc-auth-methods)$/
/** Of a header's value in a message. */
const SHOWN_CHARS_MAX = 256

export class ForeignPages {
  readonly #allowsAnyOrigin: boolean
  readonly #allowedOrigins: readonly string[]
  readonly #ownHosts: OwnHosts | undefined

  constructor(responseHeaders: Record<string, string> = {}, ownHosts?: OwnHosts) {
    this.#allowedOrigins = Object.entries(responseHeaders)
      .filter(([name]) => name.toLowerCase() === 'access-control-allow-origin')
      .flatMap(([, value]) => value.toLowerCase().match(/[^\s,]+/g) ?? [])
    this.#allowsAnyOrigin = this.#allowedOrigins.includes('*')
    this.#ownHosts = ownHosts
  }

  /** @returns why the request needs a token of its own; undefined for nearly every request */
  objection({ request, path, context }: RpcExchange): string | undefined {
    const site = request.header('sec-fetch-site')
    const origin = request.header('origin')?.toLowerCase()
    const host = request.header('host') ?? ''
    if (site === undefined && origin === undefined && USUAL_HOST.test(host)) return undefined
    // A page under a rebound name can have the origin `null` too.
    if (origin !== undefined && origin !== 'null' && this.#allowedOrigins.includes(origin)) return undefined
    if (isCrossOrigin(request, site, origin, host) && !isLeftToProxy(request)) {
      const page = origin ?? referrerOrigin(request)
      if (this.#allowsAnyOrigin || this.#allowedOrigins.includes(page)) return undefined
      return `a browser sent this request for a page of another origin${page && ` (${shown(page)})`}. To allow that origin, set Access-Control-Allow-Origin in http_config.response_headers`
    }
    // On other addresses, users reach an agent under names that it cannot know.
    if (!LOOPBACK.test(request.remote.host) || !isBrowser(request, site, origin)) return undefined
    // Under a public name, a browser sends `Sec-Fetch-Site` only over HTTPS, so it has verified a certificate for it.
    const isHttps = site !== undefined && !(origin ?? referrerOrigin(request)).startsWith('http://')
    if (isHttps || site === 'none' || isOwnHost(host, this.#ownHosts)) return undefined
    if (context.acl.enabled && LOGIN_PATHS.test(path)) return undefined
    return `a browser reached this agent on loopback under the name ${shown(hostName(host))}, as a web page does by DNS rebinding. If that name is yours, add it to proconsul.allowed_http_hosts`
  }
}

/** Rejects unless the request carries a token that a foreign page cannot know. */
export async function requireOwnToken(exchange: RpcExchange, objection: string): Promise<void> {
  if (!exchange.context.acl.enabled) throw new HttpError(403, `Request refused: ${objection}`)
  const secret = requestToken(exchange)
  const accessor = secret === '' ? undefined : (await exchange.backend.authorize(secret)).accessor
  // The down policy admits any secret.
  if (accessor && accessor !== ANONYMOUS_TOKEN_ID && accessor !== DOWN_ACCESSOR) return
  throw new HttpError(403, `Permission denied: ${objection}, or send an ACL token`)
}

type Header = string | undefined

function isCrossOrigin(request: HttpRequest, site: Header, origin: Header, host: string): boolean {
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  // Browsers send `Sec-Fetch-Site` only over HTTPS and to loopback names. A proxy may have replaced `Host`, so an origin
  // that differs from it proves nothing if the browser would have asked this agent first.
  return origin !== undefined && !origin.endsWith(`://${host.toLowerCase()}`) && !needsPreflight(request)
}

/**
 * Whether a proxy in front decides on CORS. Without its consent, the browser sends no such write, and shows the page no
 * response. A page cannot add these headers without a preflight.
 */
function isLeftToProxy(request: HttpRequest): boolean {
  // By default nginx adds none of them, but unlike a browser it closes the connection.
  const isProxied =
    PROXY_HEADERS.some((name) => request.header(name) !== undefined) || request.header('connection') === 'close'
  return isProxied && (request.method === 'GET' || needsPreflight(request))
}

/** Whether a browser sends this request to another origin only after a CORS preflight has allowed it. */
function needsPreflight(request: HttpRequest): boolean {
  return (
    request.method === 'PUT' ||
    request.method === 'DELETE' ||
    JSON_TYPE.test(request.header('content-type') ?? '') ||
    request.header('x-requested-with') !== undefined
  )
}

function isBrowser(request: HttpRequest, site: Header, origin: Header): boolean {
  if (site !== undefined || origin !== undefined) return true
  // Node's `fetch`. A browser never sends this header without `Sec-Fetch-Site`.
  if (request.header('sec-fetch-mode') !== undefined) return false
  if (BROWSER_ENGINE.test(request.header('user-agent') ?? '')) return true
  // A page can replace `User-Agent`. It cannot remove `Accept-Language`, or change the encodings to those of Deno.
  const encodings = request.header('accept-encoding') ?? 'identity'
  return request.header('accept-language') !== undefined && /deflate|identity/.test(encodings)
}

function referrerOrigin(request: HttpRequest): string {
  return URL_ORIGIN.exec(request.header('referer') ?? '')?.[0].toLowerCase() ?? ''
}

const shown = (value: string): string => quoteGo(value.slice(0, SHOWN_CHARS_MAX))
