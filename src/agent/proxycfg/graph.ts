/**
 * An incremental computation graph. A *source* publishes values from outside; a *computation* is a function of other
 * cells, whose dependencies are recorded as it reads them. Cells with equal keys share one node, which lives as long as
 * an observer depends on it. After a change only the affected computations run again, and one whose result is unchanged
 * stops the propagation. Observers are updated in time slices.
 */

import { assert } from '../../base/assert.ts'
import { type EventLoop, type Scheduler, schedulerOf } from '../../host/scheduler.ts'
import { sameValue } from './same-value.ts'

/** Thrown by `get` while a source has not published yet. Not an `Error`, since a stack trace would be wasted. */
export const PENDING = Symbol('pending')

export interface Source<T> {
  readonly key: string
  /** @returns a function that stops the source */
  start(publish: (value: T) => void): () => void
}

export interface Computation<T> {
  readonly key: string
  compute(): T
}

export type Cell<T> = Source<T> | Computation<T>

class Node {
  readonly cell: Cell<unknown>
  /** `stale`: an indirect dependency has changed. `dirty`: a direct one has. */
  state: 'clean' | 'stale' | 'dirty' = 'dirty'
  /** The value, or what was thrown. */
  result: unknown = PENDING
  thrown = true
  dependencies: Node[] = []
  readonly dependents = new Set<Node>()
  stop: (() => void) | undefined
  /** Set for an observer. */
  onValue: ((value: never) => void) | undefined

  constructor(cell: Cell<unknown>) {
    this.cell = cell
  }
}

export class Graph {
  readonly #scheduler: Scheduler
  readonly #onError: (error: unknown) => void
  readonly #nodes = new Map<string, Node>()
  readonly #queue = new Set<Node>()
  #scheduled = false
  /** The running computation, and what it has read so far. */
  #reader: Node | undefined
  #read = new Set<Node>()

  /** @param onError receives what an observer throws */
  constructor(host: EventLoop, onError: (error: unknown) => void) {
    this.#scheduler = schedulerOf(host)
    this.#onError = onError
  }

  /** The number of live sources and computations. */
  get size(): number {
    return this.#nodes.size
  }

  /** The live cell with this key, so that those who keep a cell share one copy of it. */
  intern<T>(cell: Cell<T>): Cell<T> {
    return (this.#nodes.get(cell.key)?.cell as Cell<T> | undefined) ?? cell
  }

  /** Reads a cell, and makes the running computation depend on it. @throws PENDING, or what the cell threw */
  get<T>(cell: Cell<T>): T {
    assert(this.#reader !== undefined, 'cells can be read only by computations')
    let node = this.#nodes.get(cell.key)
    if (node === undefined) {
      node = new Node(cell)
      this.#nodes.set(cell.key, node)
    }
    node.dependents.add(this.#reader)
    this.#read.add(node)
    this.#update(node)
    if (node.thrown) throw node.result
    return node.result as T
  }

  /** Like `items.map(fn)`, but a pending item does not keep the others from starting their sources. */
  each<T, U>(items: Iterable<T>, fn: (item: T) => U): U[] {
    const results: U[] = []
    let isPending = false
    for (const item of items) {
      try {
        results.push(fn(item))
      } catch (error) {
        if (error !== PENDING) throw error
        isPending = true
      }
    }
    if (isPending) throw PENDING
    return results
  }

  /**
   * Calls `onValue` with each new result of `compute`, never synchronously.
   * @returns a function that stops the observer, and with it all that only it depends on
   */
  observe<T>(compute: () => T, onValue: (value: T) => void): () => void {
    const node = new Node({ key: '', compute })
    node.onValue = onValue
    this.#enqueue(node)
    return () => {
      this.#queue.delete(node)
      for (const dependency of node.dependencies.splice(0)) this.#release(dependency, node)
    }
  }

  /** @returns whether the node's result has changed */
  #update(node: Node): boolean {
    if (node.state === 'stale') {
      for (const dependency of node.dependencies) {
        this.#update(dependency)
        if (node.state !== 'stale') break
      }
    }
    const { cell, state } = node
    if (state !== 'dirty') {
      node.state = 'clean'
      return false
    }
    if ('compute' in cell) return this.#compute(node, cell)
    node.state = 'clean'
    node.stop = cell.start((value) => this.#set(node, value, false))
    return true
  }

  #compute(node: Node, cell: Computation<unknown>): boolean {
    const [outer, outerRead] = [this.#reader, this.#read]
    const read = new Set<Node>()
    this.#reader = node
    this.#read = read
    let result: unknown
    let thrown = false
    try {
      result = cell.compute()
    } catch (error) {
      result = error
      thrown = true
    }
    this.#reader = outer
    this.#read = outerRead
    for (const old of node.dependencies) {
      // A run that was cut short says nothing about what is no longer needed.
      if (result === PENDING) read.add(old)
      else if (!read.has(old)) this.#release(old, node)
    }
    node.dependencies = [...read]
    node.state = 'clean'
    return this.#set(node, result, thrown)
  }

  #set(node: Node, result: unknown, thrown: boolean): boolean {
    if (thrown === node.thrown && (thrown ? result === node.result : sameValue(result, node.result))) return false
    node.result = result
    node.thrown = thrown
    for (const dependent of node.dependents) this.#invalidate(dependent, 'dirty')
    return true
  }

  #invalidate(node: Node, state: 'stale' | 'dirty'): void {
    const before = node.state
    if (before !== 'dirty') node.state = state
    if (before !== 'clean') return
    if (node.onValue !== undefined) this.#enqueue(node)
    for (const dependent of node.dependents) this.#invalidate(dependent, 'stale')
  }

  #release(node: Node, dependent: Node): void {
    if (!node.dependents.delete(dependent) || node.dependents.size > 0) return
    this.#nodes.delete(node.cell.key)
    node.stop?.()
    for (const dependency of node.dependencies) this.#release(dependency, node)
  }

  #enqueue(observer: Node): void {
    this.#queue.add(observer)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#scheduled || this.#queue.size === 0) return
    this.#scheduled = true
    this.#scheduler.defer('xds', () => this.#runSlice())
  }

  #runSlice(): void {
    for (const observer of this.#queue) {
      this.#queue.delete(observer)
      try {
        if (this.#update(observer)) this.#notify(observer)
      } catch (error) {
        this.#onError(error)
      }
      if (!this.#scheduler.hasTime()) break
    }
    this.#scheduled = false
    this.#schedule()
  }

  #notify({ thrown, result, onValue }: Node): void {
    if (!thrown) onValue!(result as never)
    else if (result !== PENDING) throw result
  }
}
