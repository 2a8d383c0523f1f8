/**
 * Checks an OIDC redirect URI against the method's allowed list. The match is exact, except that the port of a loopback
 * address is ignored, since native clients listen on any free port (RFC 8252 section 7.3).
 */

const LOOPBACK_HOSTS = ['localhost', '127.0.0.1', '[::1]']

export function isAllowedRedirect(uri: string, allowed: readonly string[]): boolean {
  const requested = URL.parse(uri)
  if (requested === null) return false
  if (!LOOPBACK_HOSTS.includes(requested.hostname)) return allowed.includes(uri)
  const expected = withoutPort(requested)
  return allowed.some((each) => {
    const url = URL.parse(each)
    return url !== null && withoutPort(url) === expected
  })
}

function withoutPort(url: URL): string {
  const copy = new URL(url)
  copy.port = ''
  return copy.href
}
