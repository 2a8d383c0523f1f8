/** What a server's configuration and enrollment say about founding a cluster. */
import { joinHostPort } from '../../base/net/host-port.ts'
import type { GossipAddress } from '../../core/gossip/nodes.ts'
import type { RuntimeConfig } from '../config/runtime.ts'

export interface FoundingEnrollment {
  /** This is the first start after `consul cluster init`. */
  readonly hasPermit: boolean
  /** Never rejects. */
  spendPermit(): Promise<void>
  /** Whether it neither knows nor expects another server. */
  isOnlyServer(): boolean
  /** Their gossip addresses as last seen. */
  otherServers(): string[]
}

export interface FoundingSettings {
  config: RuntimeConfig
  enrollment?: FoundingEnrollment | undefined
}

/** The number of servers with which this one may found a cluster, including itself; 0 if it may only join one. */
export function expectedServers({ config, enrollment }: FoundingSettings): number {
  return config.bootstrap || enrollment?.hasPermit ? 1 : config.bootstrapExpect
}

/** The addresses at which a cluster may exist already. */
export function searchAddresses({ config, enrollment }: FoundingSettings): string[] {
  const { advertiseAddr, ports, gossip } = config
  const own = [advertiseAddr, joinHostPort(advertiseAddr, ports.serfLan)]
  const all = new Set([...gossip.lan.join.atStart, ...gossip.lan.join.retry, ...(enrollment?.otherServers() ?? [])])
  return [...all].filter((address) => !own.includes(address))
}

/**
 * How many servers a prepared one must reach, including itself. If no setting gives a number, that is a majority of those
 * that it knows of, since the rest may have been prepared too.
 * @param resolved the addresses behind the join addresses, once they have been looked up
 */
export function seedQuorum(settings: FoundingSettings, resolved: readonly GossipAddress[] = []): number {
  if (expectedServers(settings) > 0) return 1
  // The lists may spell one address differently.
  const { config, enrollment } = settings
  const listed = Math.max(searchAddresses({ config }).length, enrollment?.otherServers().length ?? 0)
  const others = Math.max(listed, countOtherServers(config, resolved))
  return Math.floor((others + 1) / 2) + 1
}

/** Only this server's address family counts, since a name can have an address of each family per server. */
function countOtherServers({ advertiseAddr, ports }: RuntimeConfig, addresses: readonly GossipAddress[]): number {
  const sameFamily = addresses.filter(({ host }) => host.includes(':') === advertiseAddr.includes(':'))
  const others = new Set(sameFamily.map(({ host, port }) => joinHostPort(host, port)))
  others.delete(joinHostPort(advertiseAddr, ports.serfLan))
  return others.size
}

/** Whether an empty server has nobody to ask, and so need not wait for gossip to start. */
export function foundsAtOnce(settings: FoundingSettings): boolean {
  return settings.config.dev || (expectedServers(settings) === 1 && searchAddresses(settings).length === 0)
}
