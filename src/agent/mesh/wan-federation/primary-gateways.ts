/**
 * The addresses of `primary_gateways`. Cloud auto-join entries are looked up only when the primary datacenter cannot be
 * reached otherwise, and at most once per `primary_gateways_interval`.
 */
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Millis } from '../../../base/text/units.ts'
import { isDiscovery } from '../../config/blocks/auto-join.ts'
import type { GatewayFederationConfig } from '../../config/blocks/connect.ts'
import { type DiscoverDeps, discover } from '../../network/discover/discover.ts'
import { parseJoin } from '../../network/gossip/addresses.ts'

/** Most providers return no port. This is the conventional one of a mesh gateway. */
const GATEWAY_PORT = 8443
/** How long a dial waits for a lookup. A later result serves the next dial. */
const WAIT_MS: Millis = 5_000

export interface PrimaryGateways {
  addresses(): readonly string[]
  /** Starts a lookup if one is due. @returns whether it has found a new gateway */
  refresh(): Promise<boolean>
  stop(): void
}

export function makePrimaryGateways(
  host: DiscoverDeps['host'],
  { primaryGateways, retryIntervalMs }: GatewayFederationConfig,
): PrimaryGateways {
  const plain = primaryGateways.filter((address) => !isDiscovery(address))
  const sources = primaryGateways.filter(isDiscovery)
  const stopping = new AbortController()
  let discovered = new Set<string>()
  let running: Promise<boolean> | undefined
  let dueAt = Number.NEGATIVE_INFINITY

  async function lookUp(resolve: (hasNew: boolean) => void): Promise<void> {
    const cancel = host.wake(host.now() + WAIT_MS, () => resolve(false))
    const found = new Set<string>()
    for await (const batch of discover(sources, { host, cluster: 'primary', signal: stopping.signal })) {
      for (const address of batch.map(withPort)) {
        found.add(address)
        if (!discovered.has(address)) resolve(true)
        discovered.add(address)
      }
    }
    // After a failed lookup, the previous gateways are still the best guess.
    if (found.size > 0) discovered = found
    dueAt = host.now() + retryIntervalMs
    running = undefined
    cancel()
    resolve(false)
  }

  return {
    addresses: () => [...plain, ...discovered],
    async refresh() {
      if (sources.length === 0 || stopping.signal.aborted || host.now() < dueAt) return false
      running ??= new Promise((resolve) => void lookUp(resolve))
      return running
    },
    stop: () => stopping.abort(),
  }
}

function withPort(address: string): string {
  const { host, port } = parseJoin(address, GATEWAY_PORT)
  return joinHostPort(host, port)
}
