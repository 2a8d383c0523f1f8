/**
 * The importer's proposals that are not applied yet. The importer compares with the store, which does not show them, so
 * it either waits for the rows that they touch or, for nodes, which many services share, asks what they will be.
 */
import type { Node } from '../../model/catalog/catalog.ts'
import type { Command } from '../../model/command.ts'
import { fold, nodeKey, serviceKey } from '../store/engine/tables.ts'

/** The window of proposals: large enough to share each fsync among many, and small enough not to delay other writes. */
export const IN_FLIGHT_MAX = 512
export const IN_FLIGHT_BYTES_MAX = 2 << 20

export interface Proposal {
  command: Command
  /** The estimated size. */
  bytes: number
  /** The names and the ID of what it touches. */
  service?: string
  node?: string
  serviceId?: string
  /** The node's row afterwards, or null if it is deleted. Undefined if the row is not written. */
  nodeRow?: Node | null
}

/**
 * A plan yields its proposals. It yields nothing to end a time slice, and `WAIT` to resume after a proposal is applied.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: plans delegate to `Slices`, which yield void
export type Plan<T = void> = Generator<Proposal | typeof WAIT | void, T>
export const WAIT = 'wait'

class Counts {
  readonly #counts = new Map<string, number>()

  has(key: string): boolean {
    return this.#counts.has(key)
  }

  add(key: string, sign: 1 | -1): void {
    const count = (this.#counts.get(key) ?? 0) + sign
    if (count === 0) this.#counts.delete(key)
    else this.#counts.set(key, count)
  }
}

export class InFlight {
  readonly #services = new Counts()
  readonly #instances = new Counts()
  readonly #nodes = new Counts()
  readonly #nodeIds = new Counts()
  readonly #nodeRows = new Map<string, Node | null>()
  count = 0
  bytes = 0

  add(proposal: Proposal): void {
    this.#count(proposal, 1)
    if (proposal.nodeRow !== undefined) this.#nodeRows.set(nodeKey(proposal.node!), proposal.nodeRow)
  }

  remove(proposal: Proposal): void {
    this.#count(proposal, -1)
    if (proposal.node !== undefined && !this.hasNode(proposal.node)) this.#nodeRows.delete(nodeKey(proposal.node))
  }

  hasService(name: string): boolean {
    return this.#services.has(fold(name))
  }

  hasInstance(node: string, serviceId: string): boolean {
    return this.#instances.has(serviceKey(node, serviceId))
  }

  hasNode(name: string): boolean {
    return this.#nodes.has(nodeKey(name))
  }

  hasNodeId(id: string): boolean {
    return this.#nodeIds.has(fold(id))
  }

  /** What the node's row will be: null if it will be deleted, and undefined if it will stay as stored. */
  nodeRow(name: string): Node | null | undefined {
    return this.#nodeRows.get(nodeKey(name))
  }

  *settled(): Plan {
    while (this.count > 0) yield WAIT
  }

  #count({ bytes, service, node, serviceId, nodeRow }: Proposal, sign: 1 | -1): void {
    this.count += sign
    this.bytes += sign * bytes
    if (service !== undefined) this.#services.add(fold(service), sign)
    if (node === undefined) return
    this.#nodes.add(nodeKey(node), sign)
    if (serviceId !== undefined) this.#instances.add(serviceKey(node, serviceId), sign)
    if (nodeRow?.ID) this.#nodeIds.add(fold(nodeRow.ID), sign)
  }
}
