/** A machine's data directory, whose writes can be slow or hang. Reads come from the page cache, and never wait. */
import type { Random } from '../../../src/base/random.ts'
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import { memoryDisk } from '../../../src/host/disk/memory.ts'
import type { Disk } from '../../../src/host/host.ts'
import { SimDisk } from '../../../src/sim/disk.ts'
import type { World } from '../../../src/sim/world.ts'
import type { SimProcess } from './process.ts'

const bytesOf = ({ entries }: { entries: readonly { data: Uint8Array }[] }) =>
  entries.reduce((sum, { data }) => sum + data.length, 0)

export class DataDirectory {
  /** Added to each write that starts from now on. If infinite, the disk hangs for good. */
  writeMs: Millis = 0
  /** The bandwidth of the log. */
  bytesPerMs = Number.POSITIVE_INFINITY
  /** The disk has room for the log, but not for an archive. */
  refusesArchives = false
  readonly #world: World
  readonly #raft: SimDisk
  readonly smallFiles = memoryDisk()
  readonly #written = new Set<string>()
  #busyUntil: Instant = 0

  constructor(world: World, random: Random) {
    this.#world = world
    this.#raft = new SimDisk(world, random)
  }

  /** Call before the agent starts. */
  configureLog(settings: Pick<SimDisk, 'delayMs' | 'segmentBytes'>): void {
    Object.assign(this.#raft, settings)
  }

  /** Makes all further writes fail. */
  fill(): void {
    this.#raft.full = true
  }

  /** Leaves the log as a release does that records no applied entry in its tail marker. */
  forgetAppliedEntry(): void {
    this.#raft.logFiles.flipBit('TAIL', 40)
  }

  /** The size of each file. */
  async fileSizes(): Promise<number[]> {
    const small = await Promise.all([...this.#written].map((name) => this.smallFiles.readFile(name)))
    return [
      ...small.map((bytes) => bytes?.length ?? 0),
      ...[...this.#raft.logFiles.files.values()].map(({ stored }) => stored.length),
      ...this.#raft.snapshots.map(({ state }) => state.reduce((sum, { length }) => sum + length, 0)),
    ]
  }

  /** Takes the content of another directory, as from a snapshot of its volume. */
  async copyFrom(other: DataDirectory): Promise<void> {
    this.#raft.copyFrom(other.#raft)
    for (const name of other.#written) {
      this.#written.add(name)
      await this.smallFiles.writeFile(name, (await other.smallFiles.readFile(name))!)
    }
  }

  crash(): void {
    this.#raft.crash()
  }

  mount(process: SimProcess): Disk {
    const raft = this.#raft.mount()
    const files = this.smallFiles
    const delayed =
      <A extends unknown[], R>(write: (...args: A) => Promise<R>) =>
      (...args: A) =>
        process.completed(this.#afterDelay(process, () => write(...args)))
    return {
      ...files,
      writeFile: delayed((...args: Parameters<Disk['writeFile']>) => {
        this.#written.add(args[0])
        return files.writeFile(...args)
      }),
      appendFile: delayed((name: string, bytes: Uint8Array) => {
        this.#written.add(name)
        return files.appendFile(name, bytes)
      }),
      removeFile: delayed((name: string) => {
        this.#written.delete(name)
        return files.removeFile(name)
      }),
      writeArchive: delayed(async (...args: Parameters<Disk['writeArchive']>) => {
        if (this.refusesArchives) throw new Error('no space left on device')
        await files.writeArchive(...args)
      }),
      openLog: async () => {
        const log = await raft.openLog()
        return {
          ...log,
          write: (batch) => process.completed(this.#afterDelay(process, () => log.write(batch), bytesOf(batch))),
        }
      },
      async openSnapshots() {
        const snapshots = await raft.openSnapshots()
        const receive = delayed(async (state: AsyncIterable<Uint8Array>) => {
          const { keep, discard } = await snapshots.receive!(state)
          return { keep: delayed(keep), discard: delayed(discard) }
        })
        return { ...snapshots, save: delayed(snapshots.save), receive }
      },
    }
  }

  #afterDelay<R>(process: SimProcess, write: () => Promise<R>, bytes = 0): Promise<R> {
    const { now } = this.#world
    this.#busyUntil = Math.max(this.#busyUntil, now + this.writeMs) + bytes / this.bytesPerMs
    if (this.#busyUntil === now) return write()
    return new Promise((resolve) => {
      if (Number.isFinite(this.#busyUntil)) this.#world.at(this.#busyUntil, () => process.isAlive && resolve(write()))
    })
  }
}
