/**
 * An incremental computation graph. A *source* publishes values from outside; a *computation* is a function of other
 * cells, whose dependencies are recorded as it reads them. Cells with equal keys share one node, which lives as long as
 * an observer depends on it. After a change only the affected computations run again, and one whose result is unchanged
 * stops the propagation.
 *
 * Observers are updated one after another, in time slices. What sources publish while an update is suspended takes
 * effect after it, so that a computation sees one value of each cell.
 */

import { assert } from '../../../base/assert.ts'
import { drain, type Slices } from '../../../base/slices.ts'
import { PENDING } from '../../../core/xds/steps.ts'
import type { Host } from '../../../host/host.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import { sameValue } from './same-value.ts'

/** Thrown by `get` while a source has not published yet. */
export { PENDING }

/** Steps between two looks at the clock. A step takes some microseconds, and up to a few hundred. */
export const STEPS_PER_TASK = 16
/** How many nodes are released before a stopped observer's function returns. The rest follow in steps. */
const RELEASED_AT_ONCE = 256

export interface Source<T> {
  readonly key: string
  /** @returns a function that stops the source */
  start(publish: (value: T) => void): () => void
}

export interface Computation<T> {
  readonly key: string
  compute(): T
}

/** A computation that can be suspended. It reads other long ones with `getInSteps`. */
export interface LongComputation<T> {
  readonly key: string
  steps(): Slices<T>
}

export type Cell<T> = Source<T> | Computation<T> | LongComputation<T>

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
  /**
   * Nodes that have lost their last dependent. They stay linked, so that one can be read again until it is released.
   */
  readonly #unused = new Set<Node>()
  /** What sources have published while `#work` was suspended. */
  readonly #published = new Map<Node, unknown>()
  #work: Slices<void> | undefined
  /** Whether `#work` is in the middle of an update, and waits for its next task. */
  #isSuspended = false
  /** The observer that is being updated. */
  #current: Node | undefined
  /** The running computation, and what it has read so far. */
  #reader: Node | undefined
  #read = new Set<Node>()

  /** @param onError receives what an observer throws */
  constructor(host: Pick<Host, 'scheduler'>, onError: (error: unknown) => void) {
    this.#scheduler = host.scheduler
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
    const node = this.#dependOn(cell)
    if (node.state !== 'clean') drain(this.#update(node))
    return resultOf(node) as T
  }

  /** Like `get`, but passes on the steps of bringing the cell up to date. */
  *getInSteps<T>(cell: Cell<T>): Slices<T> {
    const node = this.#dependOn(cell)
    if (node.state !== 'clean') yield* this.#update(node)
    return resultOf(node) as T
  }

  /**
   * Calls `onValue` with each new result of `compute`, never synchronously.
   * @returns a function that stops the observer, and with it all that only it depends on
   */
  observe<T>(compute: () => T, onValue: (value: T) => void): () => void {
    return this.#observe({ key: '', compute }, onValue)
  }

  /** `observe` for a long computation. */
  observeInSteps<T>(steps: () => Slices<T>, onValue: (value: T) => void): () => void {
    return this.#observe({ key: '', steps }, onValue)
  }

  #observe<T>(cell: Cell<T>, onValue: (value: T) => void): () => void {
    const node = new Node(cell)
    node.onValue = onValue
    this.#enqueue(node)
    return () => {
      if (node.onValue === undefined) return
      node.onValue = undefined
      this.#queue.delete(node)
      this.#unused.add(node)
      if (this.#current !== undefined) return
      const releasing = this.#releaseUnused()
      for (let n = 0; n < RELEASED_AT_ONCE; n++) if (releasing.next().done === true) return
      this.#schedule()
    }
  }

  #dependOn(cell: Cell<unknown>): Node {
    assert(this.#reader !== undefined, 'cells can be read only by computations')
    let node = this.#nodes.get(cell.key)
    if (node === undefined) {
      node = new Node(cell)
      this.#nodes.set(cell.key, node)
    }
    node.dependents.add(this.#reader)
    this.#read.add(node)
    return node
  }

  /** @returns whether the node's result has changed */
  *#update(node: Node): Slices<boolean> {
    if (node.state === 'stale') {
      for (const dependency of node.dependencies) {
        if (dependency.state === 'clean') continue
        yield* this.#update(dependency)
        if (node.state !== 'stale') break
        yield
      }
    }
    const { cell, state } = node
    if (state !== 'dirty') {
      node.state = 'clean'
      return false
    }
    if (!('start' in cell)) return yield* this.#compute(node, cell)
    node.state = 'clean'
    node.stop = cell.start((value) => this.#publish(node, value))
    return true
  }

  *#compute(node: Node, cell: Computation<unknown> | LongComputation<unknown>): Slices<boolean> {
    const [outer, outerRead] = [this.#reader, this.#read]
    const read = new Set<Node>()
    this.#reader = node
    this.#read = read
    let result: unknown
    let thrown = false
    try {
      result = 'steps' in cell ? yield* cell.steps() : cell.compute()
    } catch (error) {
      result = error
      thrown = true
    }
    this.#reader = outer
    this.#read = outerRead
    for (const old of node.dependencies) {
      // A run that was cut short says nothing about what is no longer needed.
      if (result === PENDING) read.add(old)
      else if (!read.has(old)) this.#unlink(old, node)
    }
    node.dependencies = [...read]
    node.state = 'clean'
    return this.#set(node, result, thrown)
  }

  #publish(source: Node, value: unknown): void {
    if (this.#isSuspended) this.#published.set(source, value)
    else {
      this.#published.delete(source)
      this.#set(source, value, false)
    }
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

  #unlink(node: Node, dependent: Node): void {
    if (node.dependents.delete(dependent) && node.dependents.size === 0) this.#unused.add(node)
  }

  /** It may be abandoned at any step. */
  *#releaseUnused(): Slices<void> {
    for (const node of this.#unused) {
      this.#unused.delete(node)
      if (node.dependents.size > 0) continue
      this.#nodes.delete(node.cell.key)
      for (const dependency of node.dependencies) this.#unlink(dependency, node)
      node.stop?.()
      yield
    }
  }

  #enqueue(observer: Node): void {
    this.#queue.add(observer)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#work !== undefined) return
    this.#work = this.#updateAll()
    this.#scheduler.defer('xds', this.#runTask)
  }

  /** Tasks are short, so that the promise jobs of the sources that they start count towards the time slice. */
  readonly #runTask = (): void => {
    this.#isSuspended = false
    let isDone = false
    try {
      for (let n = 0; n < STEPS_PER_TASK && !isDone; n++) isDone = this.#work!.next().done === true
    } catch (error) {
      this.#current = undefined
      this.#work = this.#updateAll()
      this.#onError(error)
    }
    this.#isSuspended = this.#current !== undefined
    if (isDone) this.#work = undefined
    else this.#scheduler.defer('xds', this.#runTask)
  };

  /** @throws what an observer throws, after which it must be started again */
  *#updateAll(): Slices<void> {
    yield* this.#tidy()
    for (const observer of this.#queue) {
      this.#queue.delete(observer)
      this.#current = observer
      const hasChanged = yield* this.#update(observer)
      this.#current = undefined
      if (hasChanged && observer.result !== PENDING) observer.onValue?.(resultOf(observer) as never)
      yield
      yield* this.#tidy()
    }
  }

  /** Does what had to wait for the end of an update. */
  *#tidy(): Slices<void> {
    for (const [source, value] of this.#published) {
      this.#publish(source, value)
      yield
    }
    if (this.#unused.size > 0) yield* this.#releaseUnused()
  }
}

function resultOf({ thrown, result }: Node): unknown {
  if (thrown) throw result
  return result
}
