/** Tells the values of `Host` that a web page's owner cannot point at loopback, as in DNS rebinding, from the others. */
import { parseIpv4 } from '../../../base/net/ip.ts'

export interface OwnHosts {
  /** In lower case. One that starts with a dot matches every name below it. */
  names: readonly string[]
  /** Whether this machine has this name. It is asked last, since it may read a file. */
  isMachineName?(name: string): boolean
}

/** Domains that are reserved for private use, so that nobody can register a name in them. */
const PRIVATE_DOMAINS = ['.localhost', '.local', '.localdomain', '.internal', '.home.arpa', '.lan', '.home', '.corp']

/** Any port is accepted: it differs behind an SSH tunnel or a port mapping. */
export function isOwnHost(host: string, own?: OwnHosts): boolean {
  if (host.startsWith('[')) return true
  const name = hostName(host)
  // A name without a dot, such as `localhost` or that of an nginx upstream, is not in the public DNS.
  if (!name.includes('.') || parseIpv4(name) >= 0) return true
  const matches = (each: string) => (each.startsWith('.') ? name.endsWith(each) : name === each)
  return (
    PRIVATE_DOMAINS.some(matches) || (own !== undefined && (own.names.some(matches) || !!own.isMachineName?.(name)))
  )
}

/** In lower case, without a port or a final dot. */
export function hostName(host: string): string {
  const name = host.split(':', 1)[0]!.toLowerCase()
  return name.endsWith('.') ? name.slice(0, -1) : name
}
