/** Decides where an agent accepts connections while it is still starting (docs/internals/start.md#early-listeners). */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { socketPath } from '../../base/net/host-port.ts'
import type { Address } from '../../host/host.ts'
import { withoutCovered } from '../../host/net/wildcard.ts'

/** Every agent, Consul's too, leaves the first in its data directory. A restored snapshot may leave only the second. */
const STATE_FILES = ['node-id', 'raft']

/**
 * Consul's Go test SDK picks its ports from here up. Scripts take an open port 8500 to mean that DNS and gossip are open
 * too.
 */
const TEST_PORT_MIN = 10_000

/**
 * @returns the addresses of HTTP and HTTPS; none unless the agent has a test's port, and its start has nothing to do but
 * load code
 */
export function earlyAddresses({ addresses, ports, dataDir, enrollment, autoConfig }: RuntimeConfig): Address[] {
  if (ports.http < TEST_PORT_MIN) return []
  const waitsForServers = enrollment !== undefined || autoConfig.client !== undefined
  if (waitsForServers || (dataDir !== '' && STATE_FILES.some((name) => existsSync(join(dataDir, name))))) return []
  // No client can know a port that the system has yet to choose.
  const on = (hosts: readonly string[], port: number) =>
    port <= 0 ? [] : withoutCovered(hosts).map((host) => ({ host, port: socketPath(host) === undefined ? port : 0 }))
  return [...on(addresses.http, ports.http), ...on(addresses.https, ports.https)]
}
