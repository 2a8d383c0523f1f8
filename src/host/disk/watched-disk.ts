/**
 * Keeps a hung data directory from holding up a running agent. Small files are changed one at a time, so they take one
 * thread of the pool. When a change hangs, its caller and all later ones get `DiskHung`, but the changes stay queued:
 * once the disk responds, each file gets its newest content. The Raft log is only watched, since Raft decides what a
 * slow write means.
 */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Disk, LogDisk } from '../host.ts'
import { settledWithin } from '../sleep.ts'
import { type Clock, DiskHung, HangWatch } from './hang-watch.ts'

/** While the disk hangs, changes of further files are refused for good. */
export const HUNG_FILES_MAX = 10_000
/** A change of keys rewrites every small file. */
const CHANGE_KEYS_MS: Millis = 60_000

export interface WatchedDisk extends Disk {
  /** Until this is called, callers wait without a deadline: a slow disk must not fail the start. */
  enforceDeadlines(): void
  /** Cancels the timers of operations that are still pending. */
  stopWatching(): void
}

interface Change {
  name: string
  run(): Promise<void>
  resolve(): void
  reject(error: unknown): void
}

export function watchDisk(disk: Disk, path: string, clock: Clock, log: Log): WatchedDisk {
  const watch = new HangWatch(clock, log, path)
  /** The changes that have not started, in order. */
  const queue = new Set<Change>()
  /** Those among them whose callers have stopped waiting, by file. */
  const abandoned = new Map<string, Change[]>()
  let running: Change | undefined
  let drained: Promise<void> = Promise.resolve()
  let isHung = false
  let hasDeadlines = false

  /** @param replaces whether it makes the earlier changes of this file unnecessary */
  function change(name: string, replaces: boolean, run: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      if (isHung && abandoned.size >= HUNG_FILES_MAX && !abandoned.has(name)) return reject(new DiskHung(path))
      if (replaces) for (const earlier of abandoned.get(name)?.splice(0) ?? []) queue.delete(earlier)
      const next = { name, run, resolve, reject }
      queue.add(next)
      if (isHung) abandon(next)
      if (running === undefined) drained = drain()
    })
  }

  function abandon(change: Change): void {
    const changes = abandoned.get(change.name) ?? []
    abandoned.set(change.name, changes)
    changes.push(change)
    giveUp(change)
  }

  function giveUp(change: Change): void {
    const { reject } = change
    const outcome = new Promise<void>((resolve, reject) => Object.assign(change, { resolve, reject }))
    outcome.catch((error: unknown) => {
      if (!(error instanceof DiskHung)) log.error('failed to write to the data directory', { error: messageOf(error) })
    })
    reject(new DiskHung(path, outcome))
  }

  function onHung(): void {
    if (isHung || !hasDeadlines) return
    isHung = true
    abandoned.clear()
    if (running !== undefined) giveUp(running)
    for (const change of queue) abandon(change)
  }

  async function drain(): Promise<void> {
    for (running of queue) {
      queue.delete(running)
      await watch.track(running.run(), onHung).then(
        () => running?.resolve(),
        (error: unknown) => running?.reject(error),
      )
      isHung = false
    }
    running = undefined
    abandoned.clear()
  }

  /** Reads bypass the queue: they succeed on a frozen file system, and from the page cache. */
  function read<T>(reading: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      watch.track(reading, () => hasDeadlines && reject(new DiskHung(path, reading))).then(resolve, reject)
    })
  }

  function watchLog(raftLog: LogDisk): LogDisk {
    const { noteApplied, lowSpace, freeBytes, withReserve } = raftLog
    return {
      load: (from) => raftLog.load(from),
      write: (batch) => watch.track(raftLog.write(batch)),
      ...(raftLog.read && { read: raftLog.read.bind(raftLog) }),
      ...(noteApplied && { noteApplied: noteApplied.bind(raftLog) }),
      ...(lowSpace && { lowSpace: lowSpace.bind(raftLog) }),
      ...(freeBytes && { freeBytes: freeBytes.bind(raftLog) }),
      ...(withReserve && { withReserve: withReserve.bind(raftLog) }),
      close: () => raftLog.close(),
    }
  }

  return {
    readFile: (name) => read(disk.readFile(name)),
    listFiles: (folder) => read(disk.listFiles(folder)),
    writeFile: (name, bytes) => change(name, true, async () => disk.writeFile(name, bytes)),
    appendFile: (name, bytes) => change(name, false, async () => disk.appendFile(name, bytes)),
    removeFile: (name) => change(name, true, async () => disk.removeFile(name)),
    writeArchive: (name, archive) => disk.writeArchive(name, archive),
    sizeOf: (name) => read(disk.sizeOf(name)),
    unqueued: disk,
    ...(disk.usage && { usage: disk.usage.bind(disk) }),
    openLog: async () => watchLog(await disk.openLog()),
    openSnapshots: () => disk.openSnapshots(),
    async changeKeys(encryption) {
      const changing = disk.changeKeys?.(encryption)
      if (changing !== undefined && !(await settledWithin(clock, CHANGE_KEYS_MS, changing))) throw new DiskHung(path)
      return changing
    },
    // The directory stays locked for as long as a write may still reach it.
    close: () => drained.then(() => disk.close()),
    enforceDeadlines() {
      hasDeadlines = true
    },
    stopWatching: () => watch.stop(),
  }
}
