/**
 * What came into the state of a datacenter after Consul 1.8: virtual addresses of services, and intentions that are kept in
 * configuration entries alone. A leader brings both about once every server knows them; an older one could not read the log
 * any more. Source: Consul's agent/consul/leader_connect.go and leader_intentions.go.
 */
import type { Command } from '../../model/command.ts'
import type { ServiceIntentions } from '../../model/config-entries/config-entry.ts'
import { withHash } from '../../model/config-entries/content-hash.ts'
import { CONFIG_ENTRIES, GATEWAY_VIRTUAL_IPS, INTENTION_FORMAT, VIRTUAL_IPS } from '../../model/system-metadata.ts'
import type { TxnOp } from '../../model/txn.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { SliceCounter, type Slices } from '../store/engine/slices.ts'
import { fold } from '../store/engine/tables.ts'
import { serviceIntentions, storedIntentions } from '../store/mesh/service-intentions.ts'
import { lacksVirtualIps } from '../store/mesh/virtual-ip.ts'
import { systemMetadata } from '../store/system-metadata.ts'

const NO_OP: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }

/** What makes every server give addresses from then on, as far as that is not said yet. */
export function addressSwitches(txn: ReadTxn, Datacenter: string): Command[] {
  return [VIRTUAL_IPS, GATEWAY_VIRTUAL_IPS]
    .filter((Key) => !systemMetadata(txn, Key))
    .map((Key) => {
      const Entry = { Key, Value: 'true', CreateIndex: 0, ModifyIndex: 0 }
      return { type: 'SystemMetadata', body: { Datacenter, Op: 'upsert', Entry } }
    })
}

/** Instances of the mesh that are older than the addresses, written once more as they are: unless they change meanwhile. */
export function* addressless(txn: ReadTxn, Datacenter: string): Slices<Command[]> {
  const slice = new SliceCounter()
  const found: Command[] = []
  for (const { Node, Service } of txn.prefix('services', '')) {
    if (lacksVirtualIps(txn, Service)) {
      const Ops = [{ ...NO_OP, Service: { Verb: 'cas' as const, Node, Service } }]
      found.push({ type: 'Txn', body: { Datacenter, Ops } })
    }
    if (slice.full()) yield
  }
  return found
}

/** Whether no intention can be a row of its own any more. */
export function isMigrated(txn: ReadTxn): boolean {
  return systemMetadata(txn, INTENTION_FORMAT) === CONFIG_ENTRIES
}

/** The services that intentions in rows of their own are for. */
export function rowDestinations(txn: ReadTxn): string[] {
  const names = new Map<string, string>()
  for (const { DestinationName: name, fromEntry } of txn.prefix('intentions', '')) {
    if (!fromEntry) names.set(fold(name), name)
  }
  return [...names.values()]
}

/** Moves the intentions for these services into their entries, with their IDs. Nothing for those that have an entry. */
export function intentionMoves(txn: ReadTxn, destinations: readonly string[], Datacenter: string): Command[] {
  return destinations.flatMap((name): Command | [] => {
    const Entry = movedIntentions(txn, name)
    if (Entry === undefined) return []
    return { type: 'ConfigEntry', body: { Datacenter, Op: 'upsert', Entry: withHash({ ...Entry, ModifyIndex: 0 }) } }
  })
}

function movedIntentions(txn: ReadTxn, destination: string): ServiceIntentions | undefined {
  return storedIntentions(txn, destination) === undefined ? serviceIntentions(txn, destination) : undefined
}

/** Whether nothing is left to move, though there may be rows. */
export function isMoved(txn: ReadTxn): boolean {
  return rowDestinations(txn).every((name) => movedIntentions(txn, name) === undefined)
}

/** Says that none is left, and deletes those that mean nothing: of namespaces that there are not. */
export function migrationEnd(Datacenter: string): Command {
  return { type: 'Intention', body: { Datacenter, Op: 'delete-all', Intention: null } }
}
