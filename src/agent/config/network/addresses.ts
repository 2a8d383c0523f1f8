/**
 * Parses configured addresses: IP addresses, `unix://` sockets and templates (sockaddr.ts). Also detects the address to
 * advertise if none is configured. Sources: agent/config/builder.go (expandAddrs), ipaddr/detect.go.
 */
import { isIP } from 'node:net'
import { quoteGo } from '../../../base/go/flags.ts'
import { socketPath } from '../../../base/net/host-port.ts'
import { expandTemplate, type Interface, isUp, NOT_PUBLIC } from './sockaddr.ts'

export type { Interface } from './sockaddr.ts'

export type ConfigAddress = { kind: 'ip'; ip: string } | { kind: 'unix'; path: string }

/** Parses a setting into addresses. On an error, adds it to `problems` and returns no addresses. */
export interface AddressReader {
  /** Any number of addresses, separated by white space. */
  all(key: string, text: string | undefined): ConfigAddress[]
  /** IP addresses only. */
  ips(key: string, text: string | undefined): string[]
  /** At most one IP address. */
  ip(key: string, text: string | undefined): string | undefined
}

export function makeAddressReader(
  system: { interfaces: readonly Interface[] },
  problems: string[],
  warnings: string[],
): AddressReader {
  const all = (key: string, text: string | undefined): ConfigAddress[] => {
    if (text === undefined || text === '') return []
    const expanded = expandTemplate(text, text.includes('{{') ? system.interfaces : [])
    if ('problem' in expanded) {
      problems.push(`${key}: error parsing ${quoteGo(text)}: ${expanded.problem}`)
      return []
    }
    const found: ConfigAddress[] = []
    for (const word of expanded.text.split(/\s+/).filter((part) => part !== '')) {
      const path = socketPath(word)
      if (path !== undefined) {
        found.push({ kind: 'unix', path })
        continue
      }
      const ip = parseIp(word === '[::]' ? '::' : word)
      if (ip === undefined) {
        problems.push(`${key}: invalid ip address: ${word}`)
        return []
      }
      found.push({ kind: 'ip', ip })
    }
    if (found.length === 0 && expanded.missing !== undefined) {
      // An advertised address has a default, on which a file for several kinds of machines can rely.
      if (key.startsWith('advertise_addr')) warnings.push(`${key} has no effect, because there is ${expanded.missing}`)
      else problems.push(`${key}: error parsing ${quoteGo(text)}: ${expanded.missing}`)
    }
    return found
  }
  const ips = (key: string, text: string | undefined): string[] => {
    const found: string[] = []
    for (const address of all(key, text)) {
      if (address.kind === 'unix') {
        problems.push(`${key} cannot be a unix socket`)
        return []
      }
      found.push(address.ip)
    }
    return found
  }
  const ip = (key: string, text: string | undefined): string | undefined => {
    const found = ips(key, text)
    if (found.length <= 1) return found[0]
    problems.push(`${key}: multiple addresses found: ${found.join(' ')}`)
    return undefined
  }
  return { all, ips, ip }
}

export function isAnyAddress(text: string | undefined): boolean {
  return text === '0.0.0.0' || text === '::' || text === '[::]'
}

/** Private IPv4 addresses of the non-loopback interfaces, or of loopback if there are no others. */
export function privateIpv4(interfaces: readonly Interface[]): string[] {
  const external = interfaces.filter((one) => !one.internal && isUp(one))
  const candidates = external.length > 0 ? external : interfaces
  return usable(candidates.filter((one) => one.family === 4 && NOT_PUBLIC.check(one.address, 'ipv4')))
}

export function publicIpv6(interfaces: readonly Interface[]): string[] {
  return usable(interfaces.filter((one) => one.family === 6 && !NOT_PUBLIC.check(one.address, 'ipv6')))
}

/** The names that Docker, Podman and Nomad give their bridges, which have a carrier only while a container runs. */
const CONTAINER_BRIDGE = /^(docker\d+|docker_gwbridge|br-[\da-f]{12}|(cni-)?podman\d+|nomad)$/

/**
 * A bridge must not make the choice ambiguous, or an agent would fail to restart once a container runs. So such bridges,
 * and after them the interfaces without a carrier, count only if there is no other.
 */
function usable(interfaces: readonly Interface[]): string[] {
  const running = interfaces.filter(({ link }) => link === undefined)
  const preferred = running.filter(({ name }) => !CONTAINER_BRIDGE.test(name))
  const chosen = [preferred, running].find(({ length }) => length > 0) ?? interfaces.filter(isUp)
  return chosen.map(({ address }) => address)
}

/** The canonical text of an IP address (RFC 5952), or undefined. */
export function parseIp(text: string): string | undefined {
  const family = text.includes('%') ? 0 : isIP(text)
  if (family === 0) return undefined
  return family === 4 ? text : new URL(`http://[${text}]`).hostname.slice(1, -1)
}
