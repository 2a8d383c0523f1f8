/**
 * A simulated WAL directory with fault injection. Reads see the page cache, and a power loss keeps only what reached
 * the disk: an arbitrary subset of the sectors of a write in flight. A failed write also stores an arbitrary subset,
 * and is never retried by the OS.
 */
import type { Random } from '../base/random.ts'
import type { LogFiles } from '../host/log/port.ts'
import type { World } from './world.ts'

const SECTOR_BYTES = 512

interface SimFile {
  /** The content in the page cache. */
  cached: Uint8Array
  /** The content that survives a power loss. */
  stored: Uint8Array
  /** Sectors that await writeback. */
  dirty: Set<number>
}

export class SimLogFiles {
  /** Simulates a full disk: creating files fails with ENOSPC, but existing ones can be overwritten. */
  full = false
  /** Number of upcoming writes that fail partway. */
  failures = 0
  /** No file can be opened, read or created; open files keep working. */
  outOfDescriptors = false
  /** Maximum duration of a write. */
  delayMs = 3
  readonly files = new Map<string, SimFile>()
  /** Removed files that a power loss may bring back. */
  private removed = new Map<string, SimFile>()
  private readonly world: Pick<World, 'after'>
  private readonly random: Random
  private processes = 0

  constructor(world: Pick<World, 'after'>, random: Random) {
    this.world = world
    this.random = random
  }

  /** Kills the process but not the machine: its writes stay readable, and may or may not reach the disk. */
  kill(): void {
    this.processes++
  }

  crash(): void {
    this.kill()
    for (const [name, file] of this.removed) if (this.random.float() < 0.3) this.files.set(name, file)
    this.removed.clear()
    for (const file of this.files.values()) {
      for (const sector of file.dirty) if (this.random.float() < 0.5) store(file, sector)
      file.dirty.clear()
      file.cached = file.stored.slice()
    }
  }

  /** @returns whether the file and offset exist */
  flipBit(name: string, at: number): boolean {
    const file = this.files.get(name)
    if (file === undefined || at >= file.cached.length) return false
    for (const bytes of [file.cached, file.stored]) bytes[at]! ^= 16
    return true
  }

  /** Names of the segments, oldest first. */
  segments(): string[] {
    return [...this.files.keys()].filter((name) => name.endsWith('.log')).sort()
  }

  /**
   * Deletes files permanently, as an operator or fsck might.
   * @returns a function that restores them
   */
  delete(names: string[]): () => void {
    const deleted = [...this.files].filter(([name]) => names.includes(name))
    for (const name of names) this.files.delete(name)
    return () => {
      for (const [name, file] of deleted) this.files.set(name, file)
    }
  }

  /** Opens the directory for the current process. */
  open(): LogFiles {
    const process = this.processes
    const live = () => process === this.processes
    const { files, world, random } = this
    /** Resolves after a random delay, or never if the process has been killed. */
    const ioDelay = (): Promise<void> =>
      new Promise((resolve) => world.after(random.float() * this.delayMs, () => live() && resolve()))
    const fileOf = (name: string): SimFile => {
      if (this.outOfDescriptors) throw tooManyFiles()
      const file = files.get(name)
      if (file === undefined) throw Object.assign(new Error('no such file'), { code: 'ENOENT' })
      return file
    }
    return {
      path: 'raft/log',
      list: async () => {
        this.removed.clear()
        return [...files.keys()]
      },
      read: async (name) => fileOf(name).cached.slice(),
      create: async (name, head, fill, bytes) => {
        await ioDelay()
        if (this.outOfDescriptors) throw tooManyFiles()
        if (this.full) throw noSpace()
        const content = new Uint8Array(Buffer.alloc(bytes, fill))
        content.set(head)
        files.set(name, { cached: content, stored: content.slice(), dirty: new Set() })
        // Creating a file fsyncs the directory.
        this.removed.clear()
      },
      open: async (name) => {
        const file = fileOf(name)
        return {
          write: async (at, bytes) => {
            if (at + bytes.length > file.cached.length) grow(file, at + bytes.length)
            file.cached.set(bytes, at)
            const sectors: number[] = []
            for (let n = Math.floor(at / SECTOR_BYTES); n * SECTOR_BYTES < at + bytes.length; n++) sectors.push(n)
            for (const sector of sectors) file.dirty.add(sector)
            await ioDelay()
            const fails = this.failures > 0
            if (fails) this.failures--
            for (const sector of sectors) {
              if (!fails || random.float() < 0.5) store(file, sector)
              file.dirty.delete(sector)
            }
            if (fails) throw Object.assign(new Error('input/output error'), { code: 'EIO' })
          },
          sync: async () => {
            await ioDelay()
            for (const sector of file.dirty) store(file, sector)
            file.dirty.clear()
          },
          close: async () => {},
        }
      },
      remove: async (name) => {
        const file = files.get(name)
        if (file !== undefined) this.removed.set(name, file)
        files.delete(name)
      },
      random: (bytes) => random.bytes(bytes),
      wake: (afterMs, run) => world.after(afterMs, () => live() && run()),
    }
  }
}

/** The new size is durable at once, so a power loss can leave zeros in place of the new bytes. */
function grow(file: SimFile, bytes: number): void {
  file.cached = new Uint8Array(Buffer.concat([file.cached], bytes))
  file.stored = new Uint8Array(Buffer.concat([file.stored], bytes))
}

function store({ cached, stored }: SimFile, sector: number): void {
  const from = sector * SECTOR_BYTES
  stored.set(cached.subarray(from, from + SECTOR_BYTES), from)
}

function tooManyFiles(): Error {
  return Object.assign(new Error('too many open files'), { code: 'EMFILE' })
}

function noSpace(): Error {
  return Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
}
