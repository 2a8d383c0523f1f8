/** Helpers for network address strings. */

/** `host:port`, with brackets around an IPv6 address. */
export function joinHostPort(host: string, port: number | string): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

const UNIX = 'unix://'

/** Returns the path of a Unix socket address such as `unix:///run/consul.sock`, or undefined for other addresses. */
export function socketPath(address: string): string | undefined {
  return address.startsWith(UNIX) ? address.slice(UNIX.length) : undefined
}
