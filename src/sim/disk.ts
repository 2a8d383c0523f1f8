/**
 * A server's disk, with what befalls it. The log is the real one (host/log) over files that can fail; snapshots get their
 * name when all of them is durable. The disk outlives the server; what a server holds of it is one mount, which is dead
 * after a crash.
 */

import { silentLog } from '../base/log.ts'
import { type Random, seededRandom } from '../base/random.ts'
import type { Index, Millis } from '../base/units.ts'
import { endsBefore } from '../core/raft/log.ts'
import type { LogEnd } from '../core/raft/messages.ts'
import { memoryDisk } from '../host/disk/memory.ts'
import type { Disk, LogDisk, ReceivedState, SnapshotDisk } from '../host/host.ts'
import { changed, EMPTY_LEDGER, type Ledger } from '../host/log/ledger.ts'
import { openLog } from '../host/log/log.ts'
import { decodeMeta } from '../wire/archive/snapshot-meta.ts'
import { SimLogFiles } from './log-files.ts'
import type { World } from './world.ts'

interface Snapshot {
  meta: Uint8Array
  state: Uint8Array[]
}

/** What a power cut finds half done: it may be done, or not at all. */
interface UnderWay {
  finish(): void
}

/** Small, so that a run has many of them. */
const SEGMENT_BYTES = 16 << 10
/** As the real one: the newest, and one to fall back to. */
const SNAPSHOTS_KEPT = 2

export class SimDisk {
  readonly logFiles: SimLogFiles
  /** What is known to be durable of the log. */
  private ledger: Ledger = EMPTY_LEDGER
  private begun = false
  /** Undoes the last damage to the log. */
  private repair: (() => void) | undefined
  /** Snapshots, newest first. */
  snapshots: Snapshot[] = []
  /** The newest snapshot cannot be read: the one before it must do. */
  rotten = false
  /** How often one snapshot was to be the only one. */
  private swept = 0
  private readonly world: World
  private readonly random: Random
  private mounts = 0
  private readonly renaming = new Set<UnderWay>()

  constructor(world: World, random: Random) {
    this.world = world
    this.random = random
    // What the log draws changes nothing for the server.
    this.logFiles = new SimLogFiles(world, seededRandom(random.int(2 ** 31)))
  }

  /** Nothing new fits. */
  get full(): boolean {
    return this.logFiles.full
  }

  set full(full: boolean) {
    this.logFiles.full = full
  }

  /** A write takes up to this long. */
  get delayMs(): Millis {
    return this.logFiles.delayMs
  }

  set delayMs(delayMs: Millis) {
    this.logFiles.delayMs = delayMs
  }

  get first(): Index {
    return this.ledger.first
  }

  get last(): Index {
    return this.ledger.last
  }

  /** The term of the durable entry there; undefined when the log has none. */
  termAt(index: Index): number | undefined {
    const { first, last, terms } = this.ledger
    return index < first || index > last ? undefined : terms.findLast((since) => since.index <= index)?.term
  }

  /** The power goes. */
  crash(): void {
    this.mounts++
    for (const { finish } of this.renaming) if (this.random.float() < 0.5) finish()
    this.renaming.clear()
    this.logFiles.crash()
  }

  /** A bit of what is in the log flips, or its newest segments are deleted. */
  decayLog(): void {
    if (this.random.float() < 0.4) {
      // The newest is usually the unused spare.
      this.repair = this.logFiles.delete(this.logFiles.segments().slice(-2 - this.random.int(2)))
      return
    }
    const { files } = this.logFiles
    const names = [...files.keys()]
    if (names.length === 0) return
    const name = names[this.random.int(names.length)]!
    // Most of a segment may never have been written.
    const at = this.random.int(files.get(name)!.seen.length) >> this.random.int(6)
    if (this.logFiles.decay(name, at)) this.repair = () => void this.logFiles.decay(name, at)
  }

  /** Somebody brings back what it had. @returns whether anything was amiss */
  restoreLog(): boolean {
    const { repair } = this
    this.repair = undefined
    repair?.()
    return repair !== undefined
  }

  /** Whether whoever lacks that entry gets no vote of this server's, though its log has lost it. */
  owes({ index, term }: LogEnd): boolean {
    const { floor } = this.ledger.hardState
    return floor !== null && !endsBefore(floor, { index, term })
  }

  /** The newest snapshot decays. */
  rot(): void {
    this.rotten = this.snapshots.length > 1
  }

  mount(): Disk {
    const mount = ++this.mounts
    // Of a start that was broken off.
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
    const disk = await openLog({ files, log: silentLog, begun: this.begun, segmentBytes: SEGMENT_BYTES })
    this.begun = true
    return {
      ...disk,
      load: async (from = 1) => {
        const loaded = await disk.load(from)
        const { entries, last } = loaded
        // A write that was under way when the power went may be there.
        const first = entries[0]?.index ?? last + 1
        const before = this.ledger.terms.filter(({ index }) => index < first)
        const terms = entries.map(({ index, term }) => ({ index, term }))
        this.ledger = { ...this.ledger, first: Math.min(this.first, first), last, terms: [...before, ...terms] }
        return loaded
      },
      write: async (change) => {
        await disk.write(change)
        this.ledger = changed(this.ledger, { standing: null, ...change }, 0) as Ledger
      },
    }
  }

  private snapshotDisk(live: () => boolean): SnapshotDisk {
    return {
      open: async () => {
        const found = this.snapshots[this.rotten ? 1 : 0]
        return found === undefined
          ? null
          : {
              meta: found.meta,
              state: each(found.state),
              size: found.state.reduce((sum, { length }) => sum + length, 0),
            }
      },
      save: async (_name, meta, state, alone = false) => {
        const began = this.swept
        const chunks = await copied(state)
        const snapshot = { meta, state: chunks }
        await this.rename(live, 4, () => {
          if (began === this.swept) this.keep(snapshot, alone ? Number.POSITIVE_INFINITY : SNAPSHOTS_KEPT)
        })
        if (began !== this.swept) throw new Error('another state took the place of this one')
        if (alone) await this.rename(live, 1, () => this.sweep(snapshot), false)
      },
      receive: async (state): Promise<ReceivedState> => {
        const chunks = await copied(state)
        let kept: Snapshot | undefined
        return {
          keep: (_name, meta) => {
            const snapshot = { meta, state: chunks }
            kept = snapshot
            return this.rename(live, 4, () => this.keep(snapshot))
          },
          discard: () => this.rename(live, 1, () => this.forget(kept), false),
        }
      },
    }
  }

  /** What counts at once or not at all, after a while; a crash comes before or after it. */
  private async rename(live: () => boolean, slowness: number, finish: () => void, needsRoom = true): Promise<void> {
    const underWay = { finish }
    if (!this.full || !needsRoom) this.renaming.add(underWay)
    await new Promise<void>((done) => this.world.after(this.random.float() * slowness * this.delayMs, done))
    if (!live()) return new Promise<void>(() => {})
    if (!this.renaming.delete(underWay) || (this.full && needsRoom)) throw new Error('no space left on device')
    finish()
  }

  /** The newest is the one of the highest term and index, whenever it was taken. */
  private keep(snapshot: Snapshot, max = SNAPSHOTS_KEPT): void {
    if (this.rotten) this.snapshots.shift()
    this.rotten = false
    this.snapshots.push(snapshot)
    const place = new Map(this.snapshots.map((each) => [each, decodeMeta(each.meta)]))
    this.snapshots.sort((a, b) => {
      const [left, right] = [place.get(a)!, place.get(b)!]
      return right.term - left.term || right.index - left.index
    })
    const newest = place.get(this.snapshots[0]!)!
    this.snapshots = this.snapshots.filter((each) => place.get(each)!.index <= newest.index).slice(0, max)
  }

  private sweep(snapshot: Snapshot): void {
    this.swept++
    this.snapshots = [snapshot]
    this.rotten = false
  }

  private forget(snapshot: Snapshot | undefined): void {
    this.snapshots = this.snapshots.filter((each) => each !== snapshot)
    this.rotten &&= this.snapshots.length > 1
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
