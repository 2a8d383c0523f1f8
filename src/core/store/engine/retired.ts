/**
 * Frees the records of an arena that were overwritten or deleted, as soon as no open snapshot can see them. So a
 * snapshot costs at most the state at its start, however long it stays open and however snapshots overlap.
 *
 * A record is visible to a contiguous run of snapshots: those taken between its creation and its removal. The newest
 * open one of them holds the record, and passes it on to the next older one when it is released.
 */

/** Retiring a record also examines this many of released snapshots, so that freeing keeps up with any write. */
const RECLAIMS_PER_RETIRE = 2

interface Holder<S> {
  snapshot: S
  /** The number of snapshots taken before this one. */
  epoch: number
  addresses: number[]
}

export interface RetirableRecords<S> {
  /** Whether a snapshot that was taken before the record's removal can see it. */
  sees(snapshot: S, address: number): boolean
  free(address: number): void
}

export class RetiredRecords<S> {
  private readonly records: RetirableRecords<S>
  /** Oldest first. */
  private readonly holders: Holder<S>[] = []
  /** The records of released snapshots, which `reclaim` frees or passes on. No list is empty. */
  private readonly released: Omit<Holder<S>, 'snapshot'>[] = []
  private taken = 0

  constructor(records: RetirableRecords<S>) {
    this.records = records
  }

  /** The number of snapshots taken so far. */
  get epoch(): number {
    return this.taken
  }

  /** @returns the function that releases the snapshot; it frees nothing by itself */
  open(snapshot: S): () => void {
    const holder: Holder<S> = { snapshot, epoch: this.taken++, addresses: [] }
    this.holders.push(holder)
    return () => {
      const at = this.holders.indexOf(holder)
      if (at < 0) return
      this.holders.splice(at, 1)
      if (holder.addresses.length > 0) this.released.push({ epoch: holder.epoch, addresses: holder.addresses })
    }
  }

  /** Whether a snapshot can see a live record, which then must not be overwritten. */
  isShared(address: number): boolean {
    return this.holderOf(address, this.taken) !== undefined
  }

  /** @param epoch the `epoch` at which the record was removed, if that was earlier */
  retire(address: number, epoch = this.taken): void {
    this.holdOrFree(address, epoch)
    if (this.released.length > 0) this.reclaim(RECLAIMS_PER_RETIRE)
  }

  /**
   * Frees or passes on up to `limit` records of released snapshots.
   * @returns whether more remain
   */
  reclaim(limit: number): boolean {
    for (let left = limit; left > 0 && this.released.length > 0; left--) {
      const { addresses, epoch } = this.released.at(-1)!
      const address = addresses.pop()!
      if (addresses.length === 0) this.released.pop()
      this.holdOrFree(address, epoch)
    }
    return this.released.length > 0
  }

  private holdOrFree(address: number, epoch: number): void {
    const holder = this.holderOf(address, epoch)
    if (holder === undefined) this.records.free(address)
    else holder.addresses.push(address)
  }

  /** The newest open snapshot from before the epoch, if it sees the record. */
  private holderOf(address: number, epoch: number): Holder<S> | undefined {
    let at = this.holders.length - 1
    while (at >= 0 && this.holders[at]!.epoch >= epoch) at--
    if (at < 0) return undefined
    const holder = this.holders[at]!
    return this.records.sees(holder.snapshot, address) ? holder : undefined
  }
}
