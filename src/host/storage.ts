/** The part of the host's interface (host.ts) that stores data: the data directory and event files. */
import type { Index, Term, WallMs } from '../base/text/units.ts'
import type { Entry, HardState, LogEnd } from '../core/raft/messages.ts'

export interface LoadedLog {
  hardState: HardState
  entries: Entry[]
  last: Index
  /** Set if acknowledged entries are unreadable. `entries` then ends before the first of them. */
  lost?: LostLog | undefined
  /** What `noteApplied` has last stored, unless an earlier release has used the log since. */
  applied?: LogEnd | undefined
}

export interface LostLog {
  /** Describes the damage and its location. */
  reason: string
  /** The end of the log and this server's term before the damage; undefined if they cannot be determined. */
  known: { end: LogEnd; term: Term } | undefined
}

/** A durable Raft log, with the hard state (term and vote). */
export interface LogDisk {
  /**
   * @param from entries before this index are skipped without being read
   * @returns the log, whose `last` is the index of the last entry, even if it was skipped; 0 if the log never had an
   *   entry
   */
  load(from?: Index): Promise<LoadedLog>
  /**
   * Reads durable entries back. Absent if the disk stores nothing.
   * @returns the first entries in [from, to], as many as one segment has; none if `from` is compacted
   */
  read?(from: Index, to: Index): Promise<Entry[]>
  /**
   * Resolves when the change is durable; changes are applied in order. Rejects on a disk error, with nothing written.
   */
  write(change: {
    truncateFrom: number | null
    entries: Entry[]
    hardState: HardState | null
    compactTo: number | null
  }): Promise<void>
  /** Stores the last applied entry within a second, and at `close`. Absent if the disk stores nothing. */
  noteApplied?(entry: LogEnd): void
  /**
   * Returns a description of the shortage if the disk has only the space needed for compaction left; undefined if there
   * is enough space.
   */
  lowSpace?(): string | undefined
  /** Bytes available on the log's file system; undefined if it does not report them. */
  freeBytes?(): Promise<number | undefined>
  /**
   * Runs `save`, which writes a snapshot on a full disk, with the log's reserved disk space released and preallocation
   * suspended.
   */
  withReserve?(save: () => Promise<void>): Promise<void>
  close(): Promise<void>
}

/** A snapshot on disk: its metadata and the content of `state.bin`. */
export interface StoredSnapshot {
  meta: Uint8Array
  state: AsyncIterable<Uint8Array>
  /** Size of the state in bytes. */
  size: number
}

export interface SnapshotDisk {
  /** Opens the newest usable snapshot and verifies its checksum. */
  open(): Promise<StoredSnapshot | null>
  /**
   * Saves a snapshot atomically: after a crash the previous snapshots are intact. Retains the newest two.
   * @param alone retain only this snapshot, even if others sort after it by name, and reject saves that started
   *   earlier. A crash during the save leaves in effect either this snapshot or the one that sorts last by name among
   *   this one and the previous ones.
   */
  save(name: string, meta: Uint8Array, state: AsyncIterable<Uint8Array>, alone?: boolean): Promise<void>
  /**
   * Like `save` in two steps, for a state that arrives before it is validated and named. Resolves when the state is
   * durable. Absent if external restores are not supported.
   */
  receive?(state: AsyncIterable<Uint8Array>): Promise<ReceivedState>
  /**
   * Frees space by removing all snapshots except the named one, provided it is intact and the newest. Does nothing if
   * there is a newer snapshot, because that one could still be discarded.
   */
  removeFallback?(name: string): Promise<void>
}

export interface ReceivedState {
  /** Commits the state as a snapshot, like `save`. */
  keep(name: string, meta: Uint8Array): Promise<void>
  /** Deletes the state, even after `keep`. Resolves when the deletion is durable. */
  discard(): Promise<void>
}

/** Encryption settings of a data directory. */
export interface DiskEncryption {
  /** Path of the file with the operator's keys, primary key first; "" for none. */
  keyFile: string
  /** If false, the keys only decrypt existing data, and new data is written in plaintext. */
  enabled: boolean
}

/** The data directory. */
export interface Disk {
  /**
   * Reads a whole small file (node-id, services, checks); undefined if it does not exist. Writes of such files are
   * atomic.
   */
  readFile(name: string): Promise<Uint8Array | undefined>
  writeFile(name: string, bytes: Uint8Array): Promise<void>
  /** Appends to the file, creating it if necessary. Does not fsync. */
  appendFile(name: string, bytes: Uint8Array): Promise<void>
  removeFile(name: string): Promise<void>
  listFiles(folder: string): Promise<string[]>
  /** The same files, for a component that orders and watches its own changes, and must not hold up those of others. */
  unqueued?: Pick<Disk, 'readFile' | 'writeFile' | 'removeFile' | 'listFiles'>
  /** Writes a snapshot archive atomically and durably, with mode 0600. With encryption, it is an encrypted backup. */
  writeArchive(name: string, archive: AsyncIterable<Uint8Array>): Promise<void>
  /** The bytes that a file takes. Rejects if it does not exist. */
  sizeOf(name: string): Promise<number>
  openLog(): Promise<LogDisk>
  openSnapshots(): Promise<SnapshotDisk>
  /** How full its file system is. Absent if it has none. */
  usage?(): Promise<{ UsedPercent: number; AvailableBytes: number }>
  /** Reloads the key file. Rejects, and changes nothing, if the file is unusable. */
  changeKeys?(encryption: DiskEncryption): Promise<void>
  /** Releases the directory's lock. */
  close(): Promise<void>
}

export interface EventFileOptions {
  path: string
  /** Permission bits of new files. */
  mode: number
  /** Rotate after this many bytes; 0 disables it. */
  rotateBytes: number
  /** Rotate after this interval; 0 disables it. */
  rotateMs: number
  /** Number of rotated files to retain: 0 for all, negative for none. */
  maxFiles: number
  clock(): WallMs
  /** Called when writes start to fail; lines are dropped from then on. */
  failed(reason: string): void
  /** Called when writes succeed again. @param lost number of dropped lines */
  recovered(lost: number): void
}

/** An append-only file of lines. Writes do not wait for the disk. */
export interface EventFile {
  write(line: string): void
  /** Resolves when all lines written so far have reached the kernel. Like the others, it gives up on a hung disk. */
  flush(): Promise<void>
  /** Reopens the path, for example after external log rotation. */
  reopen(): Promise<void>
  close(): Promise<void>
}
