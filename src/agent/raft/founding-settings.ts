/** What a server's configuration and enrollment say about founding a cluster. */
import type { GossipAddress } from '../../core/gossip/nodes.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { distinctAddresses, isOwnAddress, parseJoin } from '../network/gossip/addresses.ts'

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

/** The entries at which a cluster may exist already. A name among them may still turn out to be this server's own. */
export function searchAddresses({ config, enrollment }: FoundingSettings): string[] {
  const { atStart, retry } = config.gossip.lan.join
  const all = new Set([...atStart, ...retry, ...(enrollment?.otherServers() ?? [])])
  return [...all].filter((entry) => !isOwnAddress(config, parseJoin(entry, config.ports.serfLan)))
}

/**
 * How many servers a prepared one must reach, including itself, if no setting gives a number. That is a majority of
 * those that it knows of, since the rest may have been prepared too.
 * @param entries the addresses behind each join address. One that does not resolve counts as one server.
 */
export function seedQuorum({ config, enrollment }: FoundingSettings, entries: readonly GossipAddress[][]): number {
  const addresses = distinctAddresses(entries.flatMap((entry) => inOneFamily(entry, config.advertiseAddr)))
  const resolved = addresses.filter((address) => !isOwnAddress(config, address)).length
  const unresolved = entries.filter((entry) => entry.length === 0).length
  const others = Math.max(resolved + unresolved, enrollment?.otherServers().length ?? 0)
  return Math.floor((others + 1) / 2) + 1
}

/** A name can have an address of each family per server. This server's own family is preferred. */
function inOneFamily(addresses: GossipAddress[], own: string): GossipAddress[] {
  const sameFamily = addresses.filter(({ host }) => host.includes(':') === own.includes(':'))
  return sameFamily.length > 0 ? sameFamily : addresses
}

/** Whether an empty server has nobody to ask, and so need not wait for gossip to start. */
export function foundsAtOnce(settings: FoundingSettings): boolean {
  return settings.config.dev || (expectedServers(settings) === 1 && searchAddresses(settings).length === 0)
}
