/**
 * Refuses small writes whose values the state would repeat many times: names, tags, node checks, and parts of discovery
 * chains.
 */

import { quoteGo } from '../../../base/go/quote.ts'
import { COPIED_TAG_BYTES_MAX, DUMPED_CHECKS_MAX, NAME_LENGTH_MAX } from '../../../base/limits/table.ts'
import type { Slices } from '../../../base/slices.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import { drainIdOf, isDrainMirror } from '../../../model/catalog/drain-check.ts'
import { type HealthCheck, NODE_MAINTENANCE } from '../../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { unsyncedKindOf } from '../../../model/catalog/unsynced-check.ts'
import type { ConfigEntry } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import {
  COPIED_TAGS_PROBLEM,
  countValues,
  nameLengthError,
  REPETITION_KEYS,
  REPETITION_LIMITS,
  rowSizeError,
  tagBytes,
} from '../../../model/request-limits.ts'
import { ChainBudget, ChainTooLarge } from '../../discovery-chain/chain-budget.ts'
import { checkChainInSteps } from '../../discovery-chain/discovery-chain.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { checkKey, fold, nodeKey, nodePrefix, nodeServicePrefix, serviceKey } from '../../store/engine/tables.ts'
import {
  CHAIN_KINDS,
  chainEntries,
  entriesOf,
  isPlainChain,
  validationRequest,
} from '../../store/mesh/chain-entries.ts'
import { dependentsOf } from '../../store/mesh/config-index.ts'
import type { Store } from '../../store/store.ts'
import { refused } from '../errors.ts'

/** The kinds that change a chain's size, or whether it compiles. */
const SIZING_KINDS = new Set<string>([...CHAIN_KINDS, 'service-defaults', 'proxy-defaults'])

export function limitName(what: string, name: string): void {
  const problem = nameLengthError(what, name)
  if (problem !== undefined) throw refused(problem)
}

/** Every event of its service repeats a check. Agents would never remove one that has the ID of a drain's check. */
export function limitCheck(txn: ReadTxn, check: HealthCheck): void {
  if (drainIdOf(check.CheckID) !== undefined) throw refused('This check ID is reserved for drains')
  if (unsyncedKindOf(check.CheckID) !== undefined)
    throw refused('This check ID is reserved for agents that cannot sync')
  if (isDrainMirror(check)) throw refused('This check only shows a drain, and cannot be stored')
  const problem = rowSizeError(
    'Check',
    check,
    () => txn.get('checks', checkKey(check.Node, check.CheckID)),
    checkValues,
  )
  if (problem !== undefined) throw new ConsulError('too-large', problem)
}

/** The check of a service gets that service's tags, which are limited there. */
function checkValues({ Definition, ServiceID, ServiceTags }: HealthCheck): number {
  return countValues(Definition) + (ServiceID === '' ? (ServiceTags?.length ?? 0) : 0)
}

/** Protocols and gateway modes are free text, as in Consul, and are copied into every upstream and target. */
export function limitEntryNames(entry: ConfigEntry): void {
  limitName('Name', entry.Name)
  if (entry.Kind === 'service-intentions') {
    for (const [i, { Name, Peer }] of (entry.Sources ?? []).entries()) {
      if (Math.max(Name.length, Peer.length) <= NAME_LENGTH_MAX) continue
      limitName(`Sources[${i}].Name`, Name)
      limitName(`Sources[${i}].Peer`, Peer)
    }
  }
  if (entry.Kind !== 'service-defaults') return
  for (const settings of [entry, entry.UpstreamConfig?.Defaults]) {
    limitName('Protocol', settings?.Protocol ?? '')
    limitName('MeshGateway.Mode', settings?.MeshGateway.Mode ?? '')
  }
}

/** Each check's row has its service's tags, so a short request could add gigabytes to every snapshot. */
export class TagCopies {
  readonly #txn: ReadTxn
  readonly #subject: string
  /** The tags of the services that the write sets. A conditional write may leave the stored ones. */
  readonly #written = new Map<string, number>()
  /** The same for the stored services. */
  readonly #stored = new Map<string, number>()
  #bytes = 0

  constructor(txn: ReadTxn, subject: 'Registration' | 'Transaction') {
    this.#txn = txn
    this.#subject = subject
  }

  setService(node: string, service: NodeService): void {
    const key = serviceKey(node, service.ID)
    this.#written.set(key, Math.max(this.#written.get(key) ?? 0, tagBytes(service.Tags)))
  }

  /** @throws ConsulError too-large */
  setCheck({ Node, ServiceID }: HealthCheck): void {
    if (ServiceID === '') return
    const key = serviceKey(Node, ServiceID)
    if (!this.#stored.has(key)) this.#stored.set(key, tagBytes(this.#txn.get('services', key)?.Service.Tags))
    this.#bytes += Math.max(this.#written.get(key) ?? 0, this.#stored.get(key)!)
    if (this.#bytes <= COPIED_TAG_BYTES_MAX) return
    throw new ConsulError('too-large', `${this.#subject} too large: ${COPIED_TAGS_PROBLEM}`)
  }
}

/**
 * Reads of one service repeat a node's checks for each instance. Those of all services are rare, so they may repeat
 * more.
 */
const ALL_SERVICES_FACTOR = 16
/** So many checks of a node may be repeated for any number of instances. */
const FEW = 64

/** What a write adds to a node, by the keys of the rows. */
interface Added {
  node: string
  /** Includes the instances that move to another service. */
  instances: Map<string, NodeService>
  checks: Set<string>
}

/** Limits the repeated checks of the nodes that get further instances or checks. Their existing rows stay writable. */
export class NodeGrowth {
  readonly #txn: ReadTxn
  /** By node key. */
  readonly #added = new Map<string, Added>()
  readonly #max: number

  constructor(txn: ReadTxn, limits = REPETITION_LIMITS) {
    this.#txn = txn
    this.#max = limits.repeatedChecks
  }

  setService(node: string, service: NodeService): void {
    const key = serviceKey(node, service.ID)
    const stored = this.#txn.get('services', key)?.Service
    if (stored === undefined || LISTINGS.some((nameOf) => nameOf(stored) !== nameOf(service)))
      this.#addedTo(node).instances.set(key, service)
  }

  setCheck({ Node, CheckID, ServiceID }: HealthCheck): void {
    // A node at its limit must still be able to leave service.
    if (ServiceID !== '' || CheckID === NODE_MAINTENANCE) return
    const key = checkKey(Node, CheckID)
    if (this.#txn.get('checks', key)?.ServiceID !== '') this.#addedTo(Node).checks.add(key)
  }

  /** @throws ConsulError too-large */
  limit(): void {
    for (const { node, instances, checks } of this.#added.values()) {
      let checkCount = checks.size
      for (const _ of this.#txn.by('checks-by-node-service', nodeServicePrefix(node, ''))) checkCount += 1
      if (checkCount <= FEW) continue
      const all = [...instances.values()]
      for (const { Service } of this.#txn.prefix('services', nodePrefix(node))) all.push(Service)
      if (all.length * checkCount <= this.#max) continue
      const needed = Math.ceil(checkCount * Math.max(mostOfOneService(all), all.length / ALL_SERVICES_FACTOR))
      if (needed <= this.#max) continue
      const problem = `reads would repeat its ${checkCount} own checks for each service instance`
      const advice = `give checks a ServiceID, or raise ${REPETITION_KEYS.repeatedChecks} on the servers to ${needed} or more`
      throw new ConsulError('too-large', `Node ${quoteGo(node)} too large: ${problem}; ${advice}`)
    }
  }

  #addedTo(node: string): Added {
    const added = this.#added.get(nodeKey(node)) ?? { node, instances: new Map(), checks: new Set() }
    this.#added.set(nodeKey(node), added)
    return added
  }
}

/** The names under which reads of health list an instance. */
const LISTINGS = [
  (service: NodeService) => service.Service,
  (service: NodeService) => service.Proxy.DestinationServiceName,
]

function mostOfOneService(instances: readonly NodeService[]): number {
  const counts = new Map<string, number>()
  let most = 0
  for (const instance of instances) {
    for (const nameOf of LISTINGS) {
      const name = fold(nameOf(instance))
      if (name === '') continue
      const count = (counts.get(name) ?? 0) + 1
      counts.set(name, count)
      most = Math.max(most, count)
    }
  }
  return most
}

/** Instances share their node's checks in memory, but not in a reply. */
export function limitDump(instances: readonly CheckServiceNode[]): void {
  const checks = instances.reduce((sum, { Checks }) => sum + Math.max(0, (Checks?.length ?? 0) - FEW), 0)
  if (checks > DUMPED_CHECKS_MAX)
    throw refused(`The list of all instances would repeat over ${DUMPED_CHECKS_MAX} checks: use a filter`)
}

/** Compiles every chain that may read the written or deleted entry, within a budget. */
export function* limitChains(
  state: Pick<Store, 'read'>,
  { Kind, Name }: ConfigEntry,
  next: ConfigEntry | undefined,
  limits = REPETITION_LIMITS,
): Slices<void> {
  if (Kind === 'unknown' || !SIZING_KINDS.has(Kind)) return
  const budget = new ChainBudget(limits)
  const all = (txn: ReadTxn) =>
    new Set(CHAIN_KINDS.flatMap((kind) => Array.from(entriesOf(txn, kind), (entry) => entry.Name)))
  for (const service of state.read((txn) => (Kind === 'proxy-defaults' ? all(txn) : [...dependentsOf(txn, Name)]))) {
    yield
    const entries = state.read((txn) => chainEntries(txn, service, { kind: Kind, name: Name, next }))
    if (isPlainChain(entries)) continue
    budget.start(service)
    try {
      yield* checkChainInSteps({ ...validationRequest(service), keepsNesting: false }, entries, budget)
    } catch (error) {
      // Whether an inconsistent chain refuses the entry is decided when it is applied.
      if (error instanceof ChainTooLarge || !(error instanceof ConsulError)) throw error
    }
  }
}
