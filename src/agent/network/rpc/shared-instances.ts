/**
 * Shrinks the decoded instances that an agent retains. Each arrives with its own copy of its node, and of the values
 * that all instances of a service have in common, such as tags and empty proxy settings. Rows are immutable, so equal
 * parts can be one object.
 */
import { BoundedCache } from '../../../base/cache/bounded-cache.ts'
import { sizeOf } from '../../../base/cache/heap-size.ts'
import { deepEqual } from '../../../base/data/deep-equal.ts'
import type { Node, NodeService } from '../../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'

const NODES_BYTES_MAX = 4 << 20

/** For the instances from one decoder: MessagePack and protobuf represent empty values differently. */
export class SharedInstances {
  /** By name. */
  readonly #nodes = new BoundedCache<Node>({ bytesMax: NODES_BYTES_MAX })
  #lastNode: Node | undefined
  #lastService: NodeService | undefined
  #lastCheck: HealthCheck | undefined

  /** @returns an equal instance */
  share({ Node, Service, Checks }: CheckServiceNode): CheckServiceNode {
    this.#lastService = withValuesOf(this.#lastService, Service)
    return { Node: this.#node(Node), Service: this.#lastService, Checks: Checks.map((check) => this.#check(check)) }
  }

  #node(node: Node): Node {
    const known = this.#nodes.get(node.Node)
    if (known !== undefined && deepEqual(known, node)) return known
    this.#lastNode = withValuesOf(this.#lastNode, node)
    this.#nodes.set(node.Node, this.#lastNode, sizeOf(node))
    return this.#lastNode
  }

  #check(check: HealthCheck): HealthCheck {
    this.#lastCheck = withValuesOf(this.#lastCheck, check)
    return this.#lastCheck
  }
}

/** Copies a row, with the values of `other` where they are equal. V8 also stores a copy more compactly. */
function withValuesOf<Row extends object>(other: Row | undefined, row: Row): Row {
  const copy = { ...row }
  if (other !== undefined) for (const name in copy) if (deepEqual(other[name], copy[name])) copy[name] = other[name]
  return copy
}
