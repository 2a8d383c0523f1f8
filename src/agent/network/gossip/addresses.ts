/** Parses and resolves join addresses such as `10.0.0.1`, `[::1]:8301` and `name:8301`. */
import { isIP } from 'node:net'
import { systemErrorMessage } from '../../../base/errno.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import type { GossipAddress, GossipTarget } from '../../../core/gossip/nodes.ts'
import type { Host } from '../../../host/host.ts'
import { redactAddress } from '../../config/input/secrets.ts'

const PORT_MAX = 65_535n

/** Resolves a host name to all of its addresses. */
export async function resolveJoin(
  host: Pick<Host, 'lookup'>,
  text: string,
  defaultPort: number,
): Promise<{ at: GossipTarget[]; problem?: string }> {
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
    return { at: (await host.lookup(name)).map((address) => ({ host: address, port })) }
  } catch (error) {
    return problem(`lookup ${name}: ${systemErrorMessage(error)}`)
  }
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
