/**
 * The in-memory `tombstones` table. It remembers its latest writes, so that a blocking query that a deletion has woken
 * finds its index without scanning the tombstones of its prefix, of which expiring keys leave many.
 */
import type { Tombstone } from '../../../model/kv/kv.ts'
import { ObjectRows, type RowMapSnapshot } from '../engine/row-map.ts'
import { LatestWrites } from './latest-writes.ts'

export class TombstoneRows extends ObjectRows<Tombstone> {
  private readonly latest = new LatestWrites()

  override set(key: string, row: Tombstone): Tombstone | undefined {
    this.latest.record(key, row.Index)
    return super.set(key, row)
  }

  highestUnder(prefix: string, known: number): number | undefined {
    return this.latest.highestUnder(prefix, known, (key) => this.get(key)?.Index)
  }

  override snapshot(): RowMapSnapshot<Tombstone> {
    const view = super.snapshot()
    view.highestUnder = (prefix, known) => this.latest.highestUnder(prefix, known, (key) => view.get(key)?.Index)
    return view
  }
}
