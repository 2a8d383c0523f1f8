/** Resolves configured lists, in which an entry is an address, a host name or a cloud auto-join. */
import { pushAll } from '../../../base/data/lists.ts'
import type { GossipAddress } from '../../../core/gossip/nodes.ts'
import { type DiscoverDeps, discover } from '../discover/discover.ts'
import { type ResolverHost, resolveJoin } from './addresses.ts'

export interface ResolverDeps extends DiscoverDeps {
  host: DiscoverDeps['host'] & ResolverHost
}

/** @returns the addresses behind each entry, in the order of the list; none for an entry that does not resolve */
export function resolveEntries(
  entries: readonly string[],
  defaultPort: number,
  deps: ResolverDeps,
): Promise<GossipAddress[][]> {
  return Promise.all(
    entries.map(async (entry) => {
      const texts: string[] = []
      for await (const batch of discover([entry], deps)) pushAll(texts, batch)
      const found = await Promise.all(texts.map((text) => resolveJoin(deps.host, text, defaultPort)))
      return found.flatMap(({ at }) => at)
    }),
  )
}
