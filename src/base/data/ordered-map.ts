/**
 * An ordered map with cheap snapshots: a copy-on-write B-tree. Nodes are updated in place unless a live snapshot
 * references them, in which case each is copied once. Values must not be undefined.
 *
 * Keys are `byteKey` strings (base/text/text.ts), with one character per byte, so `<` compares in byte order.
 *
 * Each string comparison is a cache miss, and a lookup needs about twenty. So a node also stores a numeric "head" per
 * key: the six characters after the prefix shared by the node's fence keys (its separators in the parent levels).
 * Searches compare heads, and read the strings only on a tie. See Graefe, "Modern B-Tree Techniques", section 3.5.
 */
import { assert } from '../assert.ts'

/**
 * Maximum number of children or entries per node. At 64, a lookup among a million keys visits four nodes, and copying a
 * node moves half a memory page.
 */
const WIDTH_MAX = 64
/** A node with this many keys or fewer is merged with a sibling if both fit in one node. */
const WIDTH_MERGE = 16
const HEAD_LENGTH = 6

class Node<V> {
  /**
   * The map's epoch (its count of snapshots taken) when this node was created. Snapshots of that epoch or later may
   * reference the node.
   */
  readonly stamp: number
  readonly leaf: boolean
  /** Length of the prefix shared by all keys in this node and by any search key that reaches it. */
  skip: number
  heads: number[]
  /** In a leaf, the keys. In a branch, the lower bound of each child; the first bound is ignored. */
  keys: string[]
  items: (V | Node<V>)[]

  constructor(stamp: number, leaf: boolean, skip: number, heads: number[], keys: string[], items: (V | Node<V>)[]) {
    this.stamp = stamp
    this.leaf = leaf
    this.skip = skip
    this.heads = heads
    this.keys = keys
    this.items = items
  }
}

/** Read operations shared by a map and its snapshots. */
export class OrderedView<V> {
  /** Internal to this file. */
  root: Node<V>
  /** Incremented when a cursor's path may be stale, which makes the cursor seek again. Internal to this file. */
  version = 0
  protected count: number

  constructor(root: Node<V> | undefined, count: number) {
    this.root = root ?? new Node<V>(0, true, 0, [], [], [])
    this.count = count
  }

  get size(): number {
    return this.count
  }

  get(key: string): V | undefined {
    let node = this.root
    while (!node.leaf) node = node.items[childAt(node, key)] as Node<V>
    const at = lastUpTo(node, key)
    return at >= 0 && node.keys[at] === key ? (node.items[at] as V) : undefined
  }

  /**
   * Iterates in order over the entries whose key starts with `prefix`. If the map is modified meanwhile, the cursor
   * resumes after its last key and sees later changes.
   * @param skipThrough starts after the last key with this longer prefix, which must itself start with `prefix`
   */
  cursor(prefix = '', skipThrough?: string): Cursor<V> {
    return new Cursor<V>(this, prefix, skipThrough)
  }
}

/** Call `next` until it returns false. `key` and `value` hold the current entry. */
export class Cursor<V> {
  key = ''
  value: V | undefined = undefined
  private readonly view: OrderedView<V>
  private readonly prefix: string
  private readonly from: string
  private version = -1
  private started = false
  private done: boolean
  private readonly path: Node<V>[] = []
  private readonly at: number[] = []

  constructor(view: OrderedView<V>, prefix: string, skipThrough?: string) {
    this.view = view
    this.prefix = prefix
    const from = skipThrough === undefined ? prefix : prefixEnd(skipThrough)
    this.from = from ?? ''
    this.done = from === undefined
  }

  next(): boolean {
    if (this.done) return false
    if (this.view.version !== this.version) {
      this.version = this.view.version
      this.seek(this.view.root, this.started ? this.key : this.from, this.started)
      this.started = true
    } else {
      this.at[this.at.length - 1]! += 1
    }
    const leaf = this.settle()
    if (leaf === undefined) return this.finish()
    const at = this.at[this.at.length - 1]!
    const key = leaf.keys[at]!
    if (!key.startsWith(this.prefix)) return this.finish()
    this.key = key
    this.value = leaf.items[at] as V
    return true
  }

  /** Positions the cursor on the first entry at or after `key`, or strictly after it if `exclusive`. */
  private seek(root: Node<V>, key: string, exclusive: boolean): void {
    this.path.length = 0
    this.at.length = 0
    let node = root
    while (!node.leaf) {
      const at = childAt(node, key)
      this.path.push(node)
      this.at.push(at)
      node = node.items[at] as Node<V>
    }
    const at = lastUpTo(node, key)
    this.path.push(node)
    this.at.push(at >= 0 && !exclusive && node.keys[at] === key ? at : at + 1)
  }

  /** If the cursor is past the end of its leaf, advances to the next non-empty leaf. */
  private settle(): Node<V> | undefined {
    const { path, at } = this
    for (;;) {
      const depth = path.length - 1
      const leaf = path[depth]!
      if (at[depth]! < leaf.keys.length) return leaf
      let up = depth - 1
      while (up >= 0 && at[up]! + 1 >= path[up]!.items.length) up--
      if (up < 0) return undefined
      at[up]! += 1
      for (let down = up + 1; down <= depth; down++) {
        path[down] = path[down - 1]!.items[at[down - 1]!] as Node<V>
        at[down] = 0
      }
    }
  }

  private finish(): false {
    this.done = true
    this.value = undefined
    this.path.length = 0
    return false
  }
}

/** An immutable view. Release it when done: until then the map copies shared nodes before modifying them. */
export class OrderedSnapshot<V> extends OrderedView<V> {
  private readonly onRelease: () => void
  private released = false

  constructor(root: Node<V>, count: number, onRelease: () => void) {
    super(root, count)
    this.onRelease = onRelease
  }

  release(): void {
    if (this.released) return
    this.released = true
    this.onRelease()
  }
}

export class OrderedMap<V> extends OrderedView<V> {
  private epoch = 0
  /** Epochs of the unreleased snapshots. */
  private readonly liveEpochs = new Set<number>()
  /** The newest live epoch, or -1. Nodes with a later stamp are not shared. */
  private frozen = -1
  private previous: V | undefined = undefined

  constructor() {
    super(undefined, 0)
  }

  /** @returns the previous value, if any */
  set(key: string, value: V): V | undefined {
    this.previous = undefined
    const root = this.writable(this.root)
    const right = this.insert(root, key, value, undefined, undefined)
    this.root = right === undefined ? root : this.branch([root.keys[0]!, right.keys[0]!], [root, right])
    return this.previous
  }

  /** @returns the deleted value, if any */
  delete(key: string): V | undefined {
    if (this.frozen >= 0 && this.get(key) === undefined) return undefined
    this.previous = undefined
    let root = this.writable(this.root)
    if (!this.remove(root, key, undefined, undefined)) return undefined
    while (!root.leaf && root.items.length === 1) root = root.items[0] as Node<V>
    this.root = root
    this.count -= 1
    this.version += 1
    return this.previous
  }

  /** Removes all keys with the prefix. Subtrees entirely inside the range are dropped without reading their keys. */
  deleteUnder(prefix: string): void {
    const root = this.writable(this.root)
    const end = prefixEnd(prefix)
    this.prune(root, prefix, end, undefined, undefined)
    this.mergeAlong(root, prefix)
    if (end !== undefined) this.mergeAlong(root, end)
    this.root = root
    while (!this.root.leaf && this.root.items.length === 1) this.root = this.writable(this.root.items[0] as Node<V>)
    this.version += 1
  }

  clear(): void {
    this.root = new Node<V>(this.epoch, true, 0, [], [], [])
    this.count = 0
    this.version += 1
  }

  snapshot(): OrderedSnapshot<V> {
    const epoch = this.epoch
    this.epoch += 1
    this.liveEpochs.add(epoch)
    this.frozen = epoch
    return new OrderedSnapshot<V>(this.root, this.count, () => {
      this.liveEpochs.delete(epoch)
      this.frozen = -1
      for (const other of this.liveEpochs) if (other > this.frozen) this.frozen = other
    })
  }

  /** Returns the node, or a copy if a snapshot may reference it. */
  private writable(node: Node<V>): Node<V> {
    if (node.stamp > this.frozen) return node
    return new Node<V>(this.epoch, node.leaf, node.skip, node.heads.slice(), node.keys.slice(), node.items.slice())
  }

  private branch(keys: string[], items: Node<V>[]): Node<V> {
    return new Node<V>(this.epoch, false, 0, headsOf(keys, 0), keys, items)
  }

  /**
   * `low` and `high` are the node's fence keys; undefined means unbounded.
   * @returns the new right half if the node split
   */
  private insert(
    node: Node<V>,
    key: string,
    value: V,
    low: string | undefined,
    high: string | undefined,
  ): Node<V> | undefined {
    if (node.leaf) {
      const at = lastUpTo(node, key)
      if (at >= 0 && node.keys[at] === key) {
        this.previous = node.items[at] as V
        node.items[at] = value
        // Make cursors seek again: the node may just have been copied, and they still point to the original.
        if (this.frozen >= 0) this.version += 1
        return undefined
      }
      this.count += 1
      this.version += 1
      insertInto(node, at + 1, key, value)
    } else {
      const at = childAt(node, key)
      const child = this.writable(node.items[at] as Node<V>)
      node.items[at] = child
      const right = this.insert(child, key, value, lowOf(node, at, low), highOf(node, at, high))
      if (right === undefined) return undefined
      insertInto(node, at + 1, right.keys[0]!, right)
    }
    return node.keys.length > WIDTH_MAX ? this.split(node, low, high) : undefined
  }

  private split(node: Node<V>, low: string | undefined, high: string | undefined): Node<V> {
    // Inserts at the right edge are usually sequential, so leave the left node full.
    const cut = high === undefined ? node.keys.length - 1 : node.keys.length >>> 1
    const keys = node.keys.splice(cut)
    const items = node.items.splice(cut)
    const middle = keys[0]!
    node.skip = commonPrefixLength(low, middle)
    node.heads = headsOf(node.keys, node.skip)
    const skip = commonPrefixLength(middle, high)
    return new Node<V>(this.epoch, node.leaf, skip, headsOf(keys, skip), keys, items)
  }

  /**
   * Removes the keys in [from, to); an undefined `to` means unbounded. The children at both ends of the range remain
   * even if they become empty, and their fences, like those of their outermost descendants, widen to close the gap.
   * `low` and `high` are the node's new fence keys.
   */
  private prune(
    node: Node<V>,
    from: string,
    to: string | undefined,
    low: string | undefined,
    high: string | undefined,
  ): void {
    if (node.leaf) {
      const first = countBelow(node, from)
      const end = to === undefined ? node.keys.length : countBelow(node, to)
      this.count -= end - first
      node.keys.splice(first, end - first)
      node.items.splice(first, end - first)
    } else {
      const first = childAt(node, from)
      const last = to === undefined ? node.items.length - 1 : childAt(node, to)
      for (let at = first + 1; at < last; at++) this.count -= sizeOf(node.items[at] as Node<V>)
      if (last > first + 1) {
        node.keys.splice(first + 1, last - first - 1)
        node.items.splice(first + 1, last - first - 1)
      }
      for (let at = first; at <= Math.min(first + 1, last); at++) {
        const child = this.writable(node.items[at] as Node<V>)
        node.items[at] = child
        // Searching by heads is valid only within a node's fence keys, so a range bound that lies outside the child is
        // replaced with "unbounded".
        const left = at === first ? from : ''
        const right = at === first && last > first ? undefined : to
        this.prune(child, left, right, lowOf(node, at, low), highOf(node, at, high))
      }
    }
    node.skip = commonPrefixLength(low, high)
    node.heads = headsOf(node.keys, node.skip)
  }

  /**
   * While a snapshot is live, call this only for existing keys, to avoid needless copies.
   * @returns whether the key existed
   */
  private remove(node: Node<V>, key: string, low: string | undefined, high: string | undefined): boolean {
    if (node.leaf) {
      const at = lastUpTo(node, key)
      if (at < 0 || node.keys[at] !== key) return false
      this.previous = node.items[at] as V
      removeFrom(node, at)
      return true
    }
    const at = childAt(node, key)
    const child = this.writable(node.items[at] as Node<V>)
    node.items[at] = child
    if (!this.remove(child, key, lowOf(node, at, low), highOf(node, at, high))) return false
    this.mergeIfSmall(node, at, low, high)
    return true
  }

  /** Merges the small nodes on the path to a key. Otherwise each `prune` would leave empty nodes behind for good. */
  private mergeAlong(node: Node<V>, key: string, low?: string, high?: string): void {
    if (node.leaf) return
    while (this.mergeIfSmall(node, childAt(node, key), low, high));
    const at = childAt(node, key)
    const child = this.writable(node.items[at] as Node<V>)
    node.items[at] = child
    this.mergeAlong(child, key, lowOf(node, at, low), highOf(node, at, high))
  }

  /** @returns whether the child at `at` was merged with a sibling */
  private mergeIfSmall(node: Node<V>, at: number, low: string | undefined, high: string | undefined): boolean {
    if ((node.items[at] as Node<V>).keys.length > WIDTH_MERGE || node.items.length === 1) return false
    const left = at > 0 ? at - 1 : at
    const sum = (node.items[left] as Node<V>).keys.length + (node.items[left + 1] as Node<V>).keys.length
    if (sum > WIDTH_MAX) return false
    this.merge(node, left, low, high)
    return true
  }

  /** Merges the children at `at` and `at + 1`. The fences widen, so the heads are recomputed. */
  private merge(node: Node<V>, at: number, low: string | undefined, high: string | undefined): void {
    const left = node.items[at] as Node<V>
    const right = node.items[at + 1] as Node<V>
    assert(left.leaf === right.leaf, 'B-tree siblings must be on the same level')
    const keys = [...left.keys, ...right.keys]
    // An inner node's first key may be stale, so take the right child's lower bound from the parent's separator.
    if (!left.leaf) keys[left.keys.length] = node.keys[at + 1]!
    const skip = commonPrefixLength(lowOf(node, at, low), highOf(node, at + 1, high))
    node.items[at] = new Node<V>(this.epoch, left.leaf, skip, headsOf(keys, skip), keys, [
      ...left.items,
      ...right.items,
    ])
    removeFrom(node, at + 1)
  }
}

/** The smallest string greater than every string that starts with `prefix`, or undefined if there is none. */
export function prefixEnd(prefix: string): string | undefined {
  let length = prefix.length
  while (length > 0 && prefix.charCodeAt(length - 1) === 0xff) length--
  if (length === 0) return undefined
  return prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1)
}

/** Number of keys in the leaf that are less than `key`. */
function countBelow<V>(leaf: Node<V>, key: string): number {
  let at = 0
  while (at < leaf.keys.length && leaf.keys[at]! < key) at++
  return at
}

function sizeOf<V>(node: Node<V>): number {
  if (node.leaf) return node.keys.length
  let sum = 0
  for (const child of node.items) sum += sizeOf(child as Node<V>)
  return sum
}

function lowOf<V>(node: Node<V>, at: number, low: string | undefined): string | undefined {
  return at === 0 ? low : node.keys[at]
}

function highOf<V>(node: Node<V>, at: number, high: string | undefined): string | undefined {
  return at + 1 < node.keys.length ? node.keys[at + 1] : high
}

function childAt<V>(node: Node<V>, key: string): number {
  const at = lastUpTo(node, key)
  return Math.max(at, 0)
}

/** Index of the last key that is less than or equal to `key`, or -1. */
function lastUpTo<V>(node: Node<V>, key: string): number {
  const heads = node.heads
  const head = headOf(key, node.skip)
  let low = 0
  let high = heads.length
  // Fast path for sequential inserts, as during a snapshot restore.
  if (high > 0 && heads[high - 1]! < head) return high - 1
  while (low < high) {
    const middle = (low + high) >>> 1
    if (heads[middle]! <= head) low = middle + 1
    else high = middle
  }
  const keys = node.keys
  if (low === 0 || heads[low - 1]! < head || keys[low - 1]! <= key) return low - 1
  high = low - 1
  low = 0
  while (low < high) {
    const middle = (low + high) >>> 1
    if (heads[middle]! < head || keys[middle]! <= key) low = middle + 1
    else high = middle
  }
  return low - 1
}

/**
 * Packs six characters into a number. Short keys are zero-padded, which can only cause a tie. Adding 0.5 makes V8 store
 * the heads as a double array from the first element.
 */
function headOf(key: string, skip: number): number {
  if (skip + HEAD_LENGTH <= key.length) {
    const high = (key.charCodeAt(skip) << 16) | (key.charCodeAt(skip + 1) << 8) | key.charCodeAt(skip + 2)
    const low = (key.charCodeAt(skip + 3) << 16) | (key.charCodeAt(skip + 4) << 8) | key.charCodeAt(skip + 5)
    return high * 0x1000000 + low + 0.5
  }
  let head = 0
  for (let i = skip; i < skip + HEAD_LENGTH; i++) head = head * 256 + (i < key.length ? key.charCodeAt(i) : 0)
  return head + 0.5
}

function headsOf(keys: string[], skip: number): number[] {
  const heads: number[] = []
  for (const key of keys) heads.push(headOf(key, skip))
  return heads
}

/** Length of the common prefix of two fence keys, or 0 if either is unbounded. */
function commonPrefixLength(a: string | undefined, b: string | undefined): number {
  if (a === undefined || b === undefined) return 0
  const length = Math.min(a.length, b.length)
  let at = 0
  while (at < length && a.charCodeAt(at) === b.charCodeAt(at)) at++
  return at
}

function insertInto<V>(node: Node<V>, at: number, key: string, item: V | Node<V>): void {
  const { heads, keys, items } = node
  const head = headOf(key, node.skip)
  heads.push(head)
  keys.push(key)
  items.push(item)
  for (let i = keys.length - 1; i > at; i--) {
    heads[i] = heads[i - 1]!
    keys[i] = keys[i - 1]!
    items[i] = items[i - 1]!
  }
  heads[at] = head
  keys[at] = key
  items[at] = item
}

function removeFrom<V>(node: Node<V>, at: number): void {
  const { heads, keys, items } = node
  for (let i = at + 1; i < keys.length; i++) {
    heads[i - 1] = heads[i]!
    keys[i - 1] = keys[i]!
    items[i - 1] = items[i]!
  }
  heads.pop()
  keys.pop()
  items.pop()
}
