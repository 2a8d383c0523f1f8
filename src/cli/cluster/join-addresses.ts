/** What `consul cluster join` writes into `retry_join`. It prefers the names that it was given, which outlast addresses. */
import { isIP } from 'node:net'
import { parseJoin, type ResolverHost, resolveJoin } from '../../agent/network/gossip/addresses.ts'
import { joinHostPort, splitHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import type { ServerAddresses } from '../../model/cluster/enrollment.ts'
import { RPC_PORT } from './contact.ts'

const LOOKUP_MS: Millis = 5_000
const HOST_NAME = /^[\w.-]+$/
const LOOPBACK = /^(127\.|::1$)/

/**
 * @param given the arguments of the command
 * @param servers those of one pool
 * @param isTheirDatacenter whether the arguments have led to the datacenter of these servers. If so, a name is also
 *   kept if it leads to none of them now, like that of a load balancer or of a server that is still to come
 * @returns gossip addresses: the names, and the addresses of the servers that no name leads to
 */
export async function joinAddresses(
  host: ResolverHost,
  given: readonly string[],
  servers: readonly ServerAddresses[],
  isTheirDatacenter: boolean,
): Promise<string[]> {
  const named = new Set<ServerAddresses>()
  const entries = given.map(async (text) => {
    const { host: name } = parseJoin(text, RPC_PORT)
    if (isIP(name) !== 0 || !HOST_NAME.test(name)) return []
    const { at } = await resolveJoin(host, text, RPC_PORT, LOOKUP_MS)
    const found = servers.filter(({ RPC }) => at.some((each) => joinHostPort(each.host, each.port) === RPC))
    for (const server of found) named.add(server)
    const isTunnel = at.some((each) => LOOPBACK.test(each.host))
    const likely = found.length === 0 && isTheirDatacenter && !isTunnel ? servers.slice(0, 1) : found
    return likely.map(({ Gossip }) => joinHostPort(name, splitHostPort(Gossip).port))
  })
  const names = (await Promise.all(entries)).flat()
  return [...new Set([...names, ...servers.filter((each) => !named.has(each)).map(({ Gossip }) => Gossip)])]
}
