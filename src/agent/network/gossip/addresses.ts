/** Parses and resolves join addresses such as `10.0.0.1`, `[::1]:8301` and `name:8301`. */
import { isIP, SocketAddress } from 'node:net'
import { systemErrorMessage } from '../../../base/errno.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { GossipAddress, GossipTarget } from '../../../core/gossip/nodes.ts'
import type { Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { redactAddress } from '../../config/input/secrets.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'

const PORT_MAX = 65_535n

/** Leaves the system resolver time to fall back to its third name server. */
const LOOKUP_MS: Millis = 20_000

export type ResolverHost = Pick<Host, 'lookup' | 'now' | 'wake'>

export interface Resolved {
  at: GossipTarget[]
  /** Why there is no address. */
  problem?: string
}

/** Resolves a host name to all of its addresses. Never rejects. */
export async function resolveJoin(
  host: ResolverHost,
  text: string,
  defaultPort: number,
  timeoutMs = LOOKUP_MS,
): Promise<Resolved> {
  const problem = (reason: string) => ({
    at: [],
    problem: `Failed to resolve ${redactAddress(text)}: ${redactAddress(reason)}`,
  })
  const { host: name, port } = parseJoin(text, defaultPort)
  const invalidPort = portError(text)
  if (invalidPort !== undefined) return problem(invalidPort)
  if (isIP(name) !== 0 || host.lookup === undefined) return { at: [{ host: name, port }] }
  if (name === '') return problem('lookup : no such host')
  try {
    const lookup = host.lookup(name)
    if (!(await settledWithin(host, timeoutMs, lookup))) return problem(`lookup ${name}: i/o timeout`)
    const at = (await lookup).map((address) => ({ host: address, port }))
    return at.length > 0 ? { at } : problem(`lookup ${name}: no such host`)
  } catch (error) {
    return problem(`lookup ${name}: ${systemErrorMessage(error)}`)
  }
}

/** Leaves out repetitions, however they are spelled. */
export function distinctAddresses<T extends GossipAddress>(addresses: readonly T[]): T[] {
  const byKey = new Map(addresses.map((each) => [joinHostPort(canonical(each.host), each.port), each]))
  return [...byKey.values()]
}

/** Whether a resolved address leads to this agent's own LAN gossip port. */
export function isOwnAddress(
  { advertiseAddr, gossip, ports }: Pick<RuntimeConfig, 'advertiseAddr' | 'gossip' | 'ports'>,
  { host, port }: GossipAddress,
): boolean {
  if (port !== ports.serfLan) return false
  const { bindAddr } = gossip.lan
  const address = canonical(host)
  // Many systems resolve their own host name to a loopback address.
  const isLoopback = address === '::1' || (isIP(address) === 4 && address.startsWith('127.'))
  const listensEverywhere = ['0.0.0.0', '::'].includes(bindAddr)
  return [advertiseAddr, bindAddr].map(canonical).includes(address) || (isLoopback && listensEverywhere)
}

/** An IPv6 address has many spellings. One with a zone is left as it is. */
function canonical(host: string): string {
  const isPlainIpv6 = isIP(host) === 6 && !host.includes('%')
  return isPlainIpv6 ? new SocketAddress({ address: host, family: 'ipv6' }).address : host
}

/**
 * Parses `10.0.0.1`, `10.0.0.1:8301`, `[::1]:8301`, `::1` or `name:8301`, each with an optional `node/` prefix.
 * @param defaultPort the pool's own port, used if none is given
 */
export function parseJoin(text: string, defaultPort: number): GossipAddress {
  const address = text.slice(text.indexOf('/') + 1)
  const bracketed = /^\[(.*)\](?::(\d+))?$/.exec(address)
  if (bracketed !== null) return { host: bracketed[1]!, port: Number(bracketed[2] ?? defaultPort) }
  const parts = address.split(':')
  if (parts.length !== 2) return { host: address, port: defaultPort }
  return { host: parts[0]!, port: Number(parts[1]) || defaultPort }
}

/** @returns the error of Go's strconv if the port is invalid */
function portError(text: string): string | undefined {
  const [, port] = /^(?:[^/]*\/)?(?:\[[^\]]*\]|[^:[\]]*):([^:]*)$/.exec(text) ?? []
  if (port === undefined) return undefined
  const reason = /^\d+$/.test(port) ? (BigInt(port) > PORT_MAX ? 'value out of range' : '') : 'invalid syntax'
  return reason === '' ? undefined : `strconv.ParseUint: parsing ${quoteGo(port)}: ${reason}`
}
