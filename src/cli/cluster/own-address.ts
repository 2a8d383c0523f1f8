/**
 * Whether an agent can use the addresses that `consul cluster init` or `join` is about to write. The files may be for
 * another machine, or for an address that comes later, so only a container's foreign address is refused.
 */
import { BlockList, isIPv6 } from 'node:net'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import type { Host, NetworkInterface } from '../../host/host.ts'

export const SKIP_CHECK = '-skip-network-check'

/** Multicast and broadcast addresses. Linux lets a program listen on them, but nobody can connect. */
const NOT_UNICAST = /^(22[4-9]\.|23\d\.|255\.255\.255\.255$|ff[\da-f]{2}:)/i

/**
 * @param isContainer whether the agent will run in a container like the one of this command
 * @returns a warning if this machine lacks the bind address
 * @throws Error if the agent cannot work with its addresses
 */
export async function checkOwnAddresses(
  host: Pick<Host, 'listen' | 'interfaces'>,
  { bindAddr, advertiseAddr }: Pick<RuntimeConfig, 'bindAddr' | 'advertiseAddr'>,
  isContainer: boolean,
): Promise<string | undefined> {
  const group = [bindAddr, advertiseAddr].find((address) => NOT_UNICAST.test(address))
  if (group !== undefined)
    throw new Error(`${group} is a multicast or broadcast address, to which no agent can connect: use this machine's`)
  if (await isOwnAddress(host, bindAddr)) return undefined
  const own = host.interfaces().filter(({ internal, address }) => !internal && !address.startsWith('fe80:'))
  const has = own.length === 0 ? '' : ` (it has ${own.map(({ address }) => address).join(', ')})`
  const instead = `use -advertise=${bindAddr} instead of -bind`
  // The agent's container may get another address of the same network, and one without a network only prepares files.
  if (isContainer && own.length > 0 && !own.some((each) => isInNetwork(bindAddr, each))) {
    throw new Error(
      `the agent cannot listen on ${bindAddr}, which is in no network of this container${has}. If it is the host's address, publish the ports and ${instead}. If the agent will run in another network, add ${SKIP_CHECK}`,
    )
  }
  return `this machine does not have the address ${bindAddr}${has}, and the agent cannot start without it. If others reach this machine there through NAT, the address belongs in advertise_addr, not in bind_addr`
}

/** Listening also finds the addresses that no interface lists, such as 127.0.0.2. */
export async function isOwnAddress(host: Pick<Host, 'listen'>, address: string): Promise<boolean> {
  const listener = await host.listen({ host: address, port: 0 }, (conn) => conn.destroy()).catch(() => undefined)
  await listener?.close()
  return listener !== undefined
}

function isInNetwork(address: string, network: NetworkInterface): boolean {
  const list = new BlockList()
  list.addSubnet(network.address, network.prefixLength, `ipv${network.family}`)
  return list.check(address, isIPv6(address) ? 'ipv6' : 'ipv4')
}
