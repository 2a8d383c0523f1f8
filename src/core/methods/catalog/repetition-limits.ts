/** Refuses small writes whose values the state would repeat many times: names, tags, node checks, and parts of discovery chains. */

import { quoteGo } from '../../../base/go-quote.ts'
import type { Slices } from '../../../base/slices.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import { type HealthCheck, NODE_MAINTENANCE } from '../../../model/catalog/health.ts'
import type { ConfigEntry } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import {
  COPIED_TAG_BYTES_MAX,
  COPIED_TAGS_PROBLEM,
  countValues,
  NAME_LENGTH_MAX,
  nameLengthError,
  rowSizeError,
  tagBytes,
} from '../../../model/request-limits.ts'
import { ChainBudget, ChainTooLarge } from '../../discovery-chain/chain-budget.ts'
import { compileChainInSteps } from '../../discovery-chain/discovery-chain.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { checkKey, nodeKey, nodePrefix, nodeServicePrefix, serviceKey } from '../../store/engine/tables.ts'
import { CHAIN_KINDS, chainEntries, entriesOf, validationRequest } from '../../store/mesh/chain-entries.ts'
import { dependentsOf } from '../../store/mesh/config-index.ts'
import type { Store } from '../../store/store.ts'
import { refused } from '../errors.ts'

/** The kinds that change a chain's size, or whether it compiles. */
const SIZING_KINDS = new Set<string>([...CHAIN_KINDS, 'service-defaults', 'proxy-defaults'])

export function limitName(what: string, name: string): void {
  const problem = nameLengthError(what, name)
  if (problem !== undefined) throw refused(problem)
}

/** Every event of its service repeats a check. */
export function limitCheck(txn: ReadTxn, check: HealthCheck): void {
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

/** A node's instances times its own checks: reads and events of health repeat these checks for each instance. */
const REPEATED_CHECKS_MAX = 100_000
/** A node with no more instances than this, or no more checks, has no limit. */
const FEW = 16

/** The keys of the rows that a write adds to a node. */
interface Added {
  node: string
  instances: Set<string>
  checks: Set<string>
}

/** Limits the repeated checks of the nodes that get further instances or checks. Their existing rows stay writable. */
export class NodeGrowth {
  readonly #txn: ReadTxn
  /** By node key. */
  readonly #added = new Map<string, Added>()

  constructor(txn: ReadTxn) {
    this.#txn = txn
  }

  setService(node: string, { ID }: NodeService): void {
    const key = serviceKey(node, ID)
    if (this.#txn.get('services', key) === undefined) this.#addedTo(node).instances.add(key)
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
      const checkCount = checks.size + countUpTo(this.#txn.by('checks-by-node-service', nodeServicePrefix(node, '')))
      if (checkCount <= FEW) continue
      const instanceCount = instances.size + countUpTo(this.#txn.prefix('services', nodePrefix(node)))
      if (instanceCount <= FEW || instanceCount * checkCount <= REPEATED_CHECKS_MAX) continue
      const problem = `its service instances times its own checks are limited to ${REPEATED_CHECKS_MAX}`
      throw new ConsulError('too-large', `Node ${quoteGo(node)} too large: ${problem}; attach checks to their services`)
    }
  }

  #addedTo(node: string): Added {
    const added = this.#added.get(nodeKey(node)) ?? { node, instances: new Set(), checks: new Set() }
    this.#added.set(nodeKey(node), added)
    return added
  }
}

/** Stops at a number that exceeds the limit with any other factor. */
function countUpTo(rows: Iterable<unknown>): number {
  let count = 0
  for (const _ of rows) if (++count > REPEATED_CHECKS_MAX / FEW) break
  return count
}

/** Compiles every chain that may read the written or deleted entry, within a budget. */
export function* limitChains(
  state: Pick<Store, 'read'>,
  { Kind, Name }: ConfigEntry,
  next: ConfigEntry | undefined,
): Slices<void> {
  if (Kind === 'unknown' || !SIZING_KINDS.has(Kind)) return
  const budget = new ChainBudget()
  const all = (txn: ReadTxn) =>
    new Set(CHAIN_KINDS.flatMap((kind) => Array.from(entriesOf(txn, kind), (entry) => entry.Name)))
  for (const service of state.read((txn) => (Kind === 'proxy-defaults' ? all(txn) : [...dependentsOf(txn, Name)]))) {
    yield
    const entries = state.read((txn) => chainEntries(txn, service, { kind: Kind, name: Name, next }))
    if (entries.routers.size + entries.splitters.size + entries.resolvers.size === 0) continue
    budget.start(service)
    try {
      yield* compileChainInSteps(validationRequest(service), entries, budget)
    } catch (error) {
      // Whether an inconsistent chain refuses the entry is decided when it is applied.
      if (error instanceof ChainTooLarge || !(error instanceof ConsulError)) throw error
    }
  }
}
