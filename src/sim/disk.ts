/**
 * A simulated disk with fault injection. It runs the real WAL (host/log) on simulated files, and stores snapshots
 * atomically. The disk outlives its server, which accesses it through a mount that a crash invalidates.
 */

import { silentLog } from '../base/logging/log.ts'
import { type Random, seededRandom } from '../base/random.ts'
import type { Index, Millis } from '../base/text/units.ts'
import { endsBefore } from '../core/raft/log.ts'
import type { LogEnd } from '../core/raft/messages.ts'
import { memoryDisk } from '../host/disk/memory.ts'
import type { Disk, LogDisk, ReceivedState, SnapshotDisk } from '../host/host.ts'
import { openLog } from '../host/log/log.ts'
import { applyBody, EMPTY_WAL_STATE, type WalState } from '../host/log/manifest.ts'
import { decodeSeedMeta } from '../wire/archive/seed-meta.ts'
import { decodeMeta } from '../wire/archive/snapshot-meta.ts'
import { SimLogFiles } from './log-files.ts'
import type { World } from './world.ts'

interface Snapshot {
  meta: Uint8Array
  state: Uint8Array[]
}

/** An atomic operation in progress, which a power loss may or may not complete. */
interface PendingRename {
  finish(): void
}

/** Keep the newest snapshot and one fallback, as on the real disk. */
const SNAPSHOTS_RETAINED = 2

export class SimDisk {
  readonly logFiles: SimLogFiles
  /** WAL segment size; small, so that a run spans many segments. */
  segmentBytes = 16 << 10
  /** The part of the log that is known to be durable. */
  private walState: WalState = EMPTY_WAL_STATE
  private begun = false
  /** Undoes the last damage to the log. */
  private repair: (() => void) | undefined
  /** Snapshots, newest first. */
  snapshots: Snapshot[] = []
  /** The newest snapshot is unreadable, so the previous one is used. */
  newestSnapshotCorrupt = false
  /** Incremented when a snapshot replaces all others. */
  private generation = 0
  private readonly world: World
  private readonly random: Random
  private mounts = 0
  private readonly renaming = new Set<PendingRename>()

  constructor(world: World, random: Random) {
    this.world = world
    this.random = random
    // A separate random generator, so that the WAL's random draws do not affect the server's.
    this.logFiles = new SimLogFiles(world, seededRandom(random.int(2 ** 31)))
  }

  /** Takes the content of another disk, on which no write is in progress. */
  copyFrom(other: SimDisk): void {
    for (const [name, file] of other.logFiles.files) this.logFiles.files.set(name, structuredClone(file))
    this.snapshots = structuredClone(other.snapshots)
    this.walState = other.walState
    this.begun = other.begun
  }

  get full(): boolean {
    return this.logFiles.full
  }

  set full(full: boolean) {
    this.logFiles.full = full
  }

  /** Maximum duration of a write. */
  get delayMs(): Millis {
    return this.logFiles.delayMs
  }

  set delayMs(delayMs: Millis) {
    this.logFiles.delayMs = delayMs
  }

  get first(): Index {
    return this.walState.first
  }

  get last(): Index {
    return this.walState.last
  }

  /** The term of the latest durable vote. */
  get votedTerm(): number {
    return this.walState.hardState.votedTerm
  }

  /** The term of the durable entry at `index`, or undefined if there is none. */
  termAt(index: Index): number | undefined {
    const { first, last, terms } = this.walState
    return index < first || index > last ? undefined : terms.findLast((since) => since.index <= index)?.term
  }

  /** Simulates a power loss. */
  crash(): void {
    this.mounts++
    for (const { finish } of this.renaming) if (this.random.float() < 0.5) finish()
    this.renaming.clear()
    this.logFiles.crash()
  }

  /** Flips a bit in the log, or deletes its newest segments. */
  damageLog(): void {
    if (this.random.float() < 0.4) {
      // Delete at least two segments, because the newest is usually an unused, preallocated one.
      this.repair = this.logFiles.delete(this.logFiles.segments().slice(-2 - this.random.int(2)))
      return
    }
    const { files } = this.logFiles
    const names = [...files.keys()]
    if (names.length === 0) return
    const name = names[this.random.int(names.length)]!
    // Bias towards low offsets, since most of a segment may be unwritten.
    const at = this.random.int(files.get(name)!.cached.length) >> this.random.int(6)
    if (this.logFiles.flipBit(name, at)) this.repair = () => void this.logFiles.flipBit(name, at)
  }

  /**
   * Undoes the last damage to the log.
   * @returns whether there was any
   */
  repairLog(): boolean {
    const { repair } = this
    this.repair = undefined
    repair?.()
    return repair !== undefined
  }

  /**
   * Whether the vote floor (the log position below which a server that may have lost entries refuses to vote) covers
   * this entry, so that the server rejects candidates that lack it.
   */
  floorCovers({ index, term }: LogEnd): boolean {
    const { floor } = this.walState.hardState
    return floor !== null && !endsBefore(floor, { index, term })
  }

  /** Corrupts the newest snapshot, if there is a fallback. */
  corruptSnapshot(): void {
    this.newestSnapshotCorrupt = this.snapshots.length > 1
  }

  mount(): Disk {
    const mount = ++this.mounts
    // Cancel the I/O of an interrupted start.
    this.logFiles.kill()
    const live = () => mount === this.mounts
    return {
      ...memoryDisk(),
      openLog: () => this.openLog(),
      openSnapshots: async () => this.snapshotDisk(live),
    }
  }

  private async openLog(): Promise<LogDisk> {
    const files = this.logFiles.open()
    const disk = await openLog({ files, log: silentLog, mustExist: this.begun, segmentBytes: this.segmentBytes })
    this.begun = true
    return {
      ...disk,
      load: async (from = 1) => {
        const loaded = await disk.load(from)
        const { entries, last } = loaded
        // A write that was in flight during a crash may have survived.
        const first = entries[0]?.index ?? last + 1
        const before = this.walState.terms.filter(({ index }) => index < first)
        const terms = entries.map(({ index, term }) => ({ index, term }))
        this.walState = { ...this.walState, first: Math.min(this.first, first), last, terms: [...before, ...terms] }
        return loaded
      },
      write: async (change) => {
        await disk.write(change)
        this.walState = applyBody(this.walState, { manifest: null, ...change }, 0) as WalState
      },
    }
  }

  private snapshotDisk(live: () => boolean): SnapshotDisk {
    return {
      open: async () => {
        const found = this.snapshots[this.newestSnapshotCorrupt ? 1 : 0]
        return found === undefined
          ? null
          : {
              meta: found.meta,
              state: each(found.state),
              size: found.state.reduce((sum, { length }) => sum + length, 0),
            }
      },
      save: async (_name, meta, state, alone = false) => {
        const startGeneration = this.generation
        const chunks = await copied(state)
        const snapshot = { meta, state: chunks }
        await this.rename(live, 4, () => {
          if (startGeneration === this.generation)
            this.keep(snapshot, alone ? Number.POSITIVE_INFINITY : SNAPSHOTS_RETAINED)
        })
        if (startGeneration !== this.generation) throw new Error('superseded by another snapshot')
        if (alone) await this.rename(live, 1, () => this.sweep(snapshot), false)
      },
      receive: async (state): Promise<ReceivedState> => {
        const chunks = await copied(state)
        let saved: Snapshot | undefined
        return {
          keep: (_name, meta) => {
            const snapshot = { meta, state: chunks }
            saved = snapshot
            return this.rename(live, 4, () => this.keep(snapshot))
          },
          discard: () => this.rename(live, 1, () => this.forget(saved), false),
        }
      },
    }
  }

  /** Performs an atomic operation after a delay. A crash happens either before or after it. */
  private async rename(live: () => boolean, slowness: number, finish: () => void, needsSpace = true): Promise<void> {
    const pending = { finish }
    if (!this.full || !needsSpace) this.renaming.add(pending)
    await new Promise<void>((done) => this.world.after(this.random.float() * slowness * this.delayMs, done))
    if (!live()) return new Promise<void>(() => {})
    if (!this.renaming.delete(pending) || (this.full && needsSpace)) throw new Error('no space left on device')
    finish()
  }

  /** Snapshots are ordered by term and index, not by time. */
  private keep(snapshot: Snapshot, max = SNAPSHOTS_RETAINED): void {
    if (this.newestSnapshotCorrupt) this.snapshots.shift()
    this.newestSnapshotCorrupt = false
    this.snapshots.push(snapshot)
    const positionOf = ({ meta }: Snapshot) => (decodeSeedMeta(meta) ? { term: 0, index: 0 } : decodeMeta(meta))
    const metas = new Map(this.snapshots.map((each) => [each, positionOf(each)]))
    this.snapshots.sort((a, b) => {
      const [left, right] = [metas.get(a)!, metas.get(b)!]
      return right.term - left.term || right.index - left.index
    })
    const newest = metas.get(this.snapshots[0]!)!
    this.snapshots = this.snapshots.filter((each) => metas.get(each)!.index <= newest.index).slice(0, max)
  }

  private sweep(snapshot: Snapshot): void {
    this.generation++
    this.snapshots = [snapshot]
    this.newestSnapshotCorrupt = false
  }

  private forget(snapshot: Snapshot | undefined): void {
    this.snapshots = this.snapshots.filter((each) => each !== snapshot)
    this.newestSnapshotCorrupt &&= this.snapshots.length > 1
  }
}

async function copied(state: AsyncIterable<Uint8Array>): Promise<Uint8Array[]> {
  const chunks: Uint8Array[] = []
  for await (const chunk of state) chunks.push(chunk.slice())
  return chunks
}

export async function* each(chunks: Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks
}
