/**
 * Selects the proxy for a request as Go's client does, from HTTP_PROXY, HTTPS_PROXY and NO_PROXY (upper or lower case).
 * Requests to localhost are never proxied. Source: golang.org/x/net/http/httpproxy.
 */
import { BlockList, isIP } from 'node:net'
import { lazy } from '../../base/lazy.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { type HttpUrl, hostAndPort, parseUrl } from './url.ts'

export type Environment = Record<string, string | undefined>
/** @returns the proxy's URL, or undefined. @throws if the configured proxy must not be used */
export type ProxySelector = (url: HttpUrl) => HttpUrl | undefined

export const DEFAULT_PORTS: Record<string, number> = { http: 80, https: 443, socks5: 1080 }

let processSelector: ProxySelector | undefined

/** Selects the proxy from this process's environment variables, which are read once. */
export const proxyFor: ProxySelector = (url) => {
  processSelector ??= makeProxySelector(process.env)
  return processSelector(url)
}

export function makeProxySelector(environment: Environment): ProxySelector {
  const get = (name: string) => environment[name] || environment[name.toLowerCase()] || ''
  const proxies: Record<string, HttpUrl | undefined> = {
    http: parseProxy(get('HTTP_PROXY')),
    https: parseProxy(get('HTTPS_PROXY')),
  }
  if (proxies.http === undefined && proxies.https === undefined) return () => undefined
  const bypasses = parseNoProxy(get('NO_PROXY'))
  return (url) => {
    const proxy = proxies[url.scheme]
    if (proxy === undefined) return undefined
    // Under CGI, a client could set HTTP_PROXY through a "Proxy" header (httpoxy).
    if (url.scheme === 'http' && environment.REQUEST_METHOD) {
      throw new Error('refusing to use HTTP_PROXY value in CGI environment; see golang.org/s/cgihttpproxy')
    }
    const { name, port } = hostAndPort(url)
    return isLoopback(name) || bypasses(name.toLowerCase(), Number(port || DEFAULT_PORTS[url.scheme]))
      ? undefined
      : proxy
  }
}

/** An address without a scheme means an HTTP proxy. */
function parseProxy(text: string): HttpUrl | undefined {
  if (text === '') return undefined
  for (const address of [text, `http://${text}`]) {
    try {
      const url = parseUrl(address)
      if (url.scheme in DEFAULT_PORTS) return url
    } catch {
      // An invalid proxy address is ignored silently, as in Go: the request is sent directly.
    }
  }
  return undefined
}

const loopback = lazy(() => {
  const list = new BlockList()
  list.addSubnet('127.0.0.0', 8)
  list.addAddress('::1', 'ipv6')
  return list
})

function isLoopback(name: string): boolean {
  return name === '' || name === 'localhost' || contains(loopback(), name)
}

function contains(list: BlockList, address: string): boolean {
  const family = isIP(address)
  return family !== 0 && list.check(address, family === 4 ? 'ipv4' : 'ipv6')
}

type Matches = (name: string, port: number) => boolean

function parseNoProxy(list: string): Matches {
  const matches: Matches[] = []
  for (const item of list.toLowerCase().split(',')) {
    const text = item.trim()
    if (text === '*') return () => true
    const one = parseNoProxyEntry(text)
    if (one !== undefined) matches.push(one)
  }
  return (name, port) => matches.some((match) => match(name, port))
}

/**
 * Parses one NO_PROXY entry: "10.0.0.0/8", "10.0.0.1:80", "example.com" (includes subdomains) or ".example.com"
 * (subdomains only).
 */
function parseNoProxyEntry(text: string): Matches | undefined {
  const [, network = '', bits = ''] = /^([^/]+)\/(\d{1,3})$/.exec(text) ?? []
  const family = isIP(network)
  if (family !== 0 && Number(bits) <= (family === 4 ? 32 : 128)) {
    const subnet = new BlockList()
    subnet.addSubnet(network, Number(bits), family === 4 ? 'ipv4' : 'ipv6')
    return (name) => contains(subnet, name)
  }
  const [, bracketed, plain, digits] = /^(?:\[(.*)\]|([^:]*))(?::(\d+))?$/.exec(text) ?? []
  const host = bracketed ?? plain ?? text
  if (host === '') return undefined
  const portMatches = (port: number) => digits === undefined || Number(digits) === port
  if (isIP(host) !== 0) {
    const address = new BlockList()
    address.addAddress(host, isIP(host) === 4 ? 'ipv4' : 'ipv6')
    return (name, port) => portMatches(port) && contains(address, name)
  }
  const pattern = host.startsWith('*.') ? host.slice(1) : host
  const domain = pattern.startsWith('.') ? pattern : `.${pattern}`
  return (name, port) => portMatches(port) && (name.endsWith(domain) || (pattern !== domain && name === pattern))
}

/** Returns `host:port`, with the scheme's default port if the URL has none. */
export function fullAddress(url: HttpUrl): string {
  const { name, port } = hostAndPort(url)
  return joinHostPort(name, port || String(DEFAULT_PORTS[url.scheme] ?? ''))
}
