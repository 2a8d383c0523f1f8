/** Decides what to write so that a secondary's keys equal the source's, and which of its own keys that would replace. */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Command } from '../../model/command.ts'
import { refused } from '../../model/errors.ts'
import type { RestoreOp } from '../../model/kv/history.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import type { CopiedEntry, KVConflict, SpanContent } from '../../model/sites/kv-replication.ts'
import { NO_TXN_OP } from '../../model/txn.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { kvKey } from '../store/engine/tables.ts'
import { bytesEqual } from '../store/kv/kv.ts'
import { entriesIn, entryUnits, treeSpan } from './spans.ts'

const LISTED_KEYS_MAX = 20
/** The list is stored with every change of the copy. */
const LISTED_CHARS_MAX = 2048
const RELEASES_MAX = 128
const RELEASE_BYTES = 128 << 10

export function sameContent(a: CopiedEntry | undefined, b: CopiedEntry | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.Flags === b.Flags && bytesEqual(a.Value, b.Value)
}

/** Counts a secondary's keys that are in the way of the source's, and lists the first. */
export class OwnKeys {
  count = 0
  readonly listed: KVConflict[] = []
  #chars = 0

  add(Key: string, Reason: KVConflict['Reason']): void {
    this.count += 1
    if (this.listed.length === LISTED_KEYS_MAX || this.#chars + Key.length > LISTED_CHARS_MAX) return
    this.#chars += Key.length
    this.listed.push({ Key, Reason })
  }
}

/** A session or a timer can change such a key without a write. */
const isHeld = ({ Session, Deadline }: DirEntry) => Session !== '' || Deadline !== undefined

export function* findHeldKeys(txn: ReadTxn, prefix: string, own: OwnKeys): Slices<void> {
  const slice = new SliceCounter()
  for (const entry of txn.prefix('kvs', kvKey(prefix))) {
    if (isHeld(entry)) own.add(entry.Key, entry.Session === '' ? 'expiring' : 'locked')
    if (slice.full(entryUnits(entry))) yield
  }
}

/** For a former primary: transactions that end the locks and expiries in the prefix, and keep the values. */
export function* releaseCommands(txn: ReadTxn, prefix: string, Datacenter: string): Slices<Command[]> {
  const slice = new SliceCounter()
  const batches: DirEntry[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const entry of txn.prefix('kvs', kvKey(prefix))) {
    if (slice.full(entryUnits(entry))) yield
    if (!isHeld(entry)) continue
    if (bytes >= RELEASE_BYTES || batches.at(-1)!.length === RELEASES_MAX) {
      batches.push([])
      bytes = 0
    }
    const { ExpiresAt: _, Deadline: __, ...lasting } = entry
    batches.at(-1)!.push(lasting)
    bytes += entry.Key.length + (entry.Value?.length ?? 0)
  }
  const opOf = (DirEnt: DirEntry) =>
    ({ ...NO_TXN_OP, KV: { Verb: DirEnt.Session === '' ? 'cas' : 'unlock', DirEnt } }) as const
  return batches.map((batch) => ({ type: 'Txn', body: { Datacenter, Token: '', Ops: batch.map(opOf) } }))
}

/** Takes the source's spans in key order. Each write is conditional on the index that it was planned for. */
export class CopyPlan {
  readonly #txn: ReadTxn
  readonly #prefix: string
  readonly #write: (op: RestoreOp) => void
  readonly #slice = new SliceCounter()
  /** The end of the last span. */
  #position: string
  /** The keys that the plan overwrites or deletes, except for those that `findHeldKeys` finds. */
  readonly replaced = new OwnKeys()

  /** @param txn a snapshot */
  constructor(txn: ReadTxn, prefix: string, write: (op: RestoreOp) => void) {
    this.#txn = txn
    this.#prefix = prefix
    this.#write = write
    this.#position = kvKey(prefix)
  }

  /** @throws ConsulError if a span or a key is out of order, or outside the prefix */
  *add(contents: readonly SpanContent[]): Slices<void> {
    const end = treeSpan(kvKey(this.#prefix)).To
    for (const content of contents) {
      const { From, To, Entries } = content
      this.#require(this.#position <= From && From < To && To <= end)
      this.#position = To
      const local = entriesIn(this.#txn, this.#prefix, content)
      let own = local.next()
      let previous = ''
      for (const entry of Entries) {
        const key = kvKey(entry.Key)
        this.#require(previous < key && From <= key && key < To)
        previous = key
        for (; !own.done && kvKey(own.value.Key) < key; own = local.next()) if (this.#plan(own.value, undefined)) yield
        const same = !own.done && own.value.Key === entry.Key ? own.value : undefined
        if (same !== undefined) own = local.next()
        if (this.#plan(same, entry)) yield
      }
      for (; !own.done; own = local.next()) if (this.#plan(own.value, undefined)) yield
      if (this.#slice.full()) yield
    }
  }

  /** @returns whether the time slice is over */
  #plan(own: DirEntry | undefined, wanted: CopiedEntry | undefined): boolean {
    if (!sameContent(own, wanted)) {
      const { Key, Value, Flags } = wanted ?? { Key: own!.Key, Value: null, Flags: 0n }
      const DirEnt = { Key, Value, Flags, LockIndex: 0, ModifyIndex: own?.ModifyIndex ?? 0 }
      this.#write({ Verb: wanted ? 'cas' : 'delete-cas', DirEnt })
      if (own !== undefined && !isHeld(own)) this.replaced.add(Key, wanted ? 'differs' : 'extra')
    }
    return this.#slice.full(entryUnits(wanted ?? own!))
  }

  #require(isInOrder: boolean): void {
    if (!isInOrder) throw refused('the primary datacenter has sent keys that are out of order or outside the prefix')
  }
}
