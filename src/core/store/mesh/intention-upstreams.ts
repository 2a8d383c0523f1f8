/**
 * Finds the upstreams of a transparent proxy: everything that intentions let its service reach. Source: Consul's
 * agent/consul/state/intention.go, `IntentionTopology`.
 */

import { maxOf } from '../../../base/data/lists.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import { WILDCARD } from '../../../model/config-entries/config-entry.ts'
import type { Intention } from '../../../model/mesh/intention.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { fold } from '../engine/tables.ts'
import { serviceNamesIndex } from '../read-indexes.ts'
import { entriesOf } from './chain-entries.ts'
import { CONFIG_INDEX_KEY } from './config-entry.ts'
import { serviceKindOf } from './gateway-services.ts'
import { matchingIntentions } from './intention.ts'
import { meshLinks } from './mesh-links.ts'
import { VIRTUAL_IP_INDEX_KEY, virtualServices } from './virtual-ip.ts'

/** The servers' own service, to which intentions do not apply. */
const CONSUL_SERVICE = 'consul'

/**
 * Lists the reachable names, sorted. An intention with L7 permissions counts as allowing. A name that has both
 * instances and a `Destination` is a service.
 * @param defaultAllow the decision when no intention matches
 */
export function* intentionUpstreams(
  txn: ReadTxn,
  source: string,
  target: 'service' | 'destination',
  defaultAllow: boolean,
): Slices<{ Index: Index; names: string[] }> {
  const found = matchingIntentions(txn, { Type: 'source', Entries: [{ Namespace: 'default', Name: source }] })
  const indexes = [serviceNamesIndex(txn), txn.tableIndex(CONFIG_INDEX_KEY), txn.tableIndex(VIRTUAL_IP_INDEX_KEY)]
  const candidates = target === 'service' ? yield* serviceNames(txn) : destinationNames(txn)
  const isAllowed = decider(found.Matches[0] ?? [], defaultAllow)
  const names = candidates.filter((name) => name !== CONSUL_SERVICE && name !== source && isAllowed(name))
  return { Index: maxOf(indexes, found.Index), names: names.sort() }
}

/** Includes services without instances: their virtual IP may lead elsewhere through a resolver or router. */
function* serviceNames(txn: ReadTxn): Slices<string[]> {
  const names = new Map((yield* meshLinks(txn)).typical)
  for (const name of virtualServices(txn)) {
    if (name === WILDCARD || names.has(fold(name)) || serviceKindOf(txn, name) === 'destination') continue
    names.set(fold(name), name)
  }
  return [...names.values()]
}

function destinationNames(txn: ReadTxn): string[] {
  return [...entriesOf(txn, 'service-defaults')]
    .filter(({ Name, Destination }) => Destination !== null && serviceKindOf(txn, Name) === 'destination')
    .map(({ Name }) => Name)
}

/** @param intentions those of one source, highest precedence first, which puts exact destinations before wildcards */
function decider(intentions: readonly Intention[], defaultAllow: boolean): (destination: string) => boolean {
  const decisions = new Map<string, boolean>()
  for (const { DestinationName, Action, Permissions } of intentions) {
    if (decisions.has(DestinationName)) continue
    decisions.set(DestinationName, Action === 'allow' || (Permissions ?? []).length > 0)
  }
  return (destination) => decisions.get(destination) ?? decisions.get(WILDCARD) ?? defaultAllow
}
