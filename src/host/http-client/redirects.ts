/** Builds the request that follows a redirect, as Go's client does (net/http/client.go). Pure. */
import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import { withoutUrlSecrets } from '../../base/text/url-secrets.ts'
import { fullAddress } from './proxies.ts'
import type { HttpRequest } from './request.ts'
import type { ResponseHead } from './response-reader.ts'
import { type HttpUrl, hostAndPort, resolveUrl, serializeUrl } from './url.ts'

const REDIRECTS = new Set([301, 302, 303, 307, 308])
const CREDENTIAL_HEADERS = /^(?:authorization|www-authenticate|cookie2?|proxy-authorization|proxy-authenticate)$/i
const BODY_HEADERS = /^content-(?:encoding|language|location|type)$/i

export interface RedirectPolicy {
  /**
   * For a request with credentials, whose response is trusted: refuses to leave the first request's server, except for
   * an upgrade to HTTPS on the same host.
   */
  sameServer?: boolean
  locationLengthMax?: number
  /** A header, in lower case, that holds a credential like `Authorization` does. */
  credentialHeader?: string
}

/** @returns undefined if the response is not a redirect */
export function locationOf(response: ResponseHead): string | undefined {
  return REDIRECTS.has(response.status) ? response.header('location') || undefined : undefined
}

/**
 * Credentials go only to the first request's host and its subdomains, and never from HTTPS to HTTP.
 * @throws if the location is not a valid URL, or the policy refuses it
 */
export function redirected(
  request: HttpRequest,
  first: HttpUrl,
  status: number,
  location: string,
  { sameServer, locationLengthMax = Number.POSITIVE_INFINITY, credentialHeader }: RedirectPolicy,
): HttpRequest {
  if (location.length > locationLengthMax) throw new Error(`Location header exceeds ${locationLengthMax} characters`)
  const url = resolveLocation(request.url, location)
  if (sameServer && !isSameServer(request.url, url)) {
    throw new Error(`refused a redirect to ${url.scheme}://${url.host}: credentials go only to the configured server`)
  }
  const keepsMethod = status >= 307
  const firstName = hostAndPort(first).name.toLowerCase()
  const name = hostAndPort(url).name.toLowerCase()
  const isDowngrade = request.url.scheme === 'https' && url.scheme === 'http'
  const isTrusted = !isDowngrade && (name === firstName || name.endsWith(`.${firstName}`))
  // A custom Host header is kept only across relative redirects.
  const isRelative = !/^(?:[a-z][a-z\d+.-]*:|\/\/)/i.test(location)
  const forwarded = Object.entries(request.headers).filter(([header]) => {
    const lower = header.toLowerCase()
    if (lower === 'host') return isRelative
    if (CREDENTIAL_HEADERS.test(header) || lower === credentialHeader) return isTrusted
    return keepsMethod || !BODY_HEADERS.test(header)
  })
  const hasReferer = forwarded.some(([header]) => /^referer$/i.test(header))
  const { user: _, ...from } = request.url
  return {
    url,
    method: keepsMethod || request.method === 'HEAD' ? request.method : 'GET',
    headers: {
      ...Object.fromEntries(forwarded),
      ...(hasReferer || isDowngrade ? {} : { Referer: [serializeUrl(from)] }),
    },
    body: keepsMethod ? request.body : '',
  }
}

/** @throws Error with Go's message */
export function resolveLocation(base: HttpUrl, location: string): HttpUrl {
  try {
    return resolveUrl(base, location)
  } catch (error) {
    throw new Error(`failed to parse Location header ${quoteGo(withoutUrlSecrets(location))}: ${messageOf(error)}`, {
      cause: error,
    })
  }
}

function isSameServer(from: HttpUrl, to: HttpUrl): boolean {
  const isUpgrade = from.scheme === 'http' && to.scheme === 'https'
  const serverOf = (url: HttpUrl) => (isUpgrade ? hostAndPort(url).name : `${url.scheme} ${fullAddress(url)}`)
  return serverOf(from).toLowerCase() === serverOf(to).toLowerCase()
}
