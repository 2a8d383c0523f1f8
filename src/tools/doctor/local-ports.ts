/** Finds out whether an agent that does not respond could bind its addresses and ports. */
import { createSocket } from 'node:dgram'
import { isIPv6 } from 'node:net'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { codeOf } from '../../base/errno.ts'
import { joinHostPort, socketPath } from '../../base/net/host-port.ts'
import type { Address, Host } from '../../host/host.ts'
import { isWildcard } from '../../host/net/wildcard.ts'
import type { Finding } from './finding.ts'

const CONNECT_MS = 1_000

/** @param isRunning the agent runs, and may hold some of the ports itself */
export async function portObstacles(
  host: Host,
  { ports, addresses, gossip, bindAddr, server }: RuntimeConfig,
  isRunning: boolean,
): Promise<Finding[]> {
  const listeners: [key: string, port: number, hosts: readonly string[], hasUdp?: true][] = [
    ['serf_lan', ports.serfLan, [gossip.lan.bindAddr], true],
    ['serf_wan', server ? ports.serfWan : -1, [gossip.wan.bindAddr], true],
    ['server', server ? ports.server : -1, [bindAddr]],
    ['http', ports.http, addresses.http],
    ['https', ports.https, addresses.https],
    ['dns', ports.dns, addresses.dns, true],
  ]
  const all = listeners.flatMap(([key, port, hosts, hasUdp]) =>
    port <= 0
      ? []
      : hosts
          .filter((each) => socketPath(each) === undefined)
          .map((each) => portObstacle(host, key, { host: each, port }, hasUdp)),
  )
  return (await Promise.all(all)).flat().filter(({ Check }) => !isRunning || Check !== 'port-in-use')
}

async function portObstacle(host: Host, key: string, at: Address, hasUdp = false): Promise<Finding[]> {
  const base = { Severity: 'critical', Manual: 'guides/ports.md#ports-of-an-agent' } as const
  if ((await udpBindError({ ...at, port: 0 })) === 'EADDRNOTAVAIL') {
    const Summary = `The agent cannot start, because this machine does not have the address ${at.host}.`
    const Remedy = "Set bind_addr, client_addr and addresses to this machine's own. For NAT, use advertise_addr."
    return [{ ...base, Check: 'config', Summary, Evidence: [`the port ${key} is to listen there`], Remedy }]
  }
  const conn = await host
    .dial({ ...at, host: isWildcard(at.host) ? '127.0.0.1' : at.host }, CONNECT_MS)
    .catch(() => undefined)
  conn?.destroy()
  const isUdpTaken = conn === undefined && hasUdp && (await udpBindError(at)) === 'EADDRINUSE'
  if (conn === undefined && !isUdpTaken) return []
  return [
    {
      ...base,
      Check: 'port-in-use',
      Summary: `The agent cannot start, because another process has its ${isUdpTaken ? 'UDP' : 'TCP'} port ${at.port}.`,
      Evidence: [`${joinHostPort(at.host, at.port)} (ports.${key}) is in use, and no agent holds the data directory`],
      Remedy: `Find the process with "sudo ss -tulpn", and stop it or change ports.${key}.`,
    },
  ]
}

/** UDP has no connection to try, so this binds the port for a moment. @returns the system's error code, if any */
function udpBindError({ host, port }: Address): Promise<string | undefined> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4')
  return new Promise<string | undefined>((resolve) => {
    socket.once('error', (error) => resolve(codeOf(error)))
    socket.bind(port, host, () => resolve(undefined))
  }).finally(() => socket.close())
}
