/**
 * Reads what the `exported-services` entry exports to which peer. Source: Consul's agent/consul/state/peering.go.
 */
import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import { WILDCARD } from '../../../model/config-entries/config-entry.ts'
import type { PeeringTrustBundle } from '../../../model/peering/peering.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { fold } from '../engine/tables.ts'
import { CHAIN_KINDS, entriesOf } from '../mesh/chain-entries.ts'
import { CONFIG_INDEX_KEY } from '../mesh/config-entry.ts'
import { meshLinks } from '../mesh/mesh-links.ts'
import { namesRoutedTo } from '../mesh/topology.ts'
import { serviceNamesIndex } from '../read-indexes.ts'
import { isActive, PEERING_INDEX_KEY, peeringByName, peeringNames, TRUST_BUNDLE_INDEX_KEY } from './peering.ts'

/** The servers' own service, which is never exported. */
const CONSUL_SERVICE = 'consul'

/** Lists the sorted names of the exported services for each peering that has any. */
export function* exportedServices(txn: ReadTxn): Slices<{ Index: Index; byPeer: Map<string, string[]> }> {
  let Index = Math.max(txn.tableIndex(PEERING_INDEX_KEY), txn.tableIndex(CONFIG_INDEX_KEY))
  const exports = exportsOf(txn)
  const byPeer = new Map<string, string[]>()
  for (const peer of peeringNames(txn)) {
    const names = new Set(exports.filter(({ peers }) => peers.includes(peer)).map(({ name }) => name))
    if (names.delete(WILDCARD)) {
      Index = Math.max(Index, serviceNamesIndex(txn))
      for (const name of (yield* meshLinks(txn)).typical.values()) names.add(name)
      for (const kind of CHAIN_KINDS) for (const { Name } of entriesOf(txn, kind)) names.add(Name)
    }
    names.delete(CONSUL_SERVICE)
    if (names.size > 0) byPeer.set(peer, [...names].sort())
  }
  return { Index, byPeer }
}

/**
 * Lists the trust bundles of the active peers that reach a service, directly or through an exported discovery chain.
 */
export function trustBundlesFor(txn: ReadTxn, service: string): { Index: Index; Bundles: PeeringTrustBundle[] } {
  const peerings = Math.max(txn.tableIndex(PEERING_INDEX_KEY), txn.tableIndex(TRUST_BUNDLE_INDEX_KEY))
  // Without bundles, which is the usual case, config entries do not wake the query that every sidecar makes.
  const all = [...txn.prefix('peering-trust-bundles', '')]
  if (all.length === 0) return { Index: peerings, Bundles: [] }
  const exports = exportsOf(txn)
  const consumers = new Set<string>()
  for (const route of namesRoutedTo(txn, service)) {
    // An entry for the name adds to the wildcard's peers. Consul exports to both, but then does not trust the latter.
    for (const { name, peers } of exports)
      if (name === route || name === WILDCARD) for (const peer of peers) consumers.add(fold(peer))
  }
  const Bundles = all.filter(({ PeerName }) => {
    const peering = peeringByName(txn, PeerName)
    return consumers.has(fold(PeerName)) && peering !== undefined && isActive(peering)
  })
  return { Index: Math.max(peerings, txn.tableIndex(CONFIG_INDEX_KEY)), Bundles }
}

function exportsOf(txn: ReadTxn): { name: string; peers: string[] }[] {
  return [...entriesOf(txn, 'exported-services')]
    .flatMap(({ Services }) => Services ?? [])
    .map(({ Name, Consumers }) => ({ name: Name, peers: (Consumers ?? []).map(({ Peer }) => Peer) }))
}
