/** Refuses small writes whose values the state would repeat many times: names, tags, and parts of discovery chains. */
import type { NodeService } from '../../model/catalog.ts'
import type { ConfigEntry } from '../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../model/errors.ts'
import type { HealthCheck } from '../../model/health.ts'
import { COPIED_TAG_BYTES_MAX, COPIED_TAGS_PROBLEM, nameLengthError, tagBytes } from '../../model/request-limits.ts'
import { ChainBudget, ChainTooLarge } from '../discovery-chain/chain-budget.ts'
import { compileChain } from '../discovery-chain/discovery-chain.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { serviceKey } from '../store/engine/tables.ts'
import { CHAIN_KINDS, chainEntries, validationRequest } from '../store/mesh/chain-entries.ts'
import { dependentsOf } from '../store/mesh/config-index.ts'
import { refused } from './errors.ts'

/** The kinds that change a chain's size, or whether it compiles. */
const SIZING_KINDS = new Set<string>([...CHAIN_KINDS, 'service-defaults'])

export function limitName(what: string, name: string): void {
  const problem = nameLengthError(what, name)
  if (problem !== undefined) throw refused(problem)
}

/** Protocols and gateway modes are free text, as in Consul, and are copied into every upstream and target. */
export function limitEntryNames(entry: ConfigEntry): void {
  limitName('Name', entry.Name)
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
    this.#bytes += Math.max(this.#written.get(key) ?? 0, tagBytes(this.#txn.get('services', key)?.Service.Tags))
    if (this.#bytes <= COPIED_TAG_BYTES_MAX) return
    throw new ConsulError('too-large', `${this.#subject} too large: ${COPIED_TAGS_PROBLEM}`)
  }
}

/** Compiles every chain that may read the entry, within a budget. */
export function limitChains(txn: ReadTxn, next: ConfigEntry): void {
  if (next.Kind === 'unknown' || !SIZING_KINDS.has(next.Kind)) return
  const budget = new ChainBudget()
  for (const service of dependentsOf(txn, next.Name)) {
    const entries = chainEntries(txn, service, { kind: next.Kind, name: next.Name, next })
    if (entries.routers.size + entries.splitters.size + entries.resolvers.size === 0) continue
    budget.start(service)
    try {
      compileChain(validationRequest(service), entries, budget)
    } catch (error) {
      // Whether an inconsistent chain refuses the entry is decided when it is applied.
      if (error instanceof ChainTooLarge || !(error instanceof ConsulError)) throw error
    }
  }
}
