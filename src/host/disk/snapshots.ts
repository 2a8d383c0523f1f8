/**
 * Snapshots of the state on disk: a folder each, with `meta`, `state.bin`, and their SHA-256 sums in the form that
 * `sha256sum -c` reads. A folder gets its name when all of it is durable, so what has a name is whole, unless the disk
 * decayed since: the sums are checked before a snapshot is used. They are of the files as they lie there, encrypted or not.
 */

import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, open, readdir, readFile, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { isSealed, MAGIC, type Sealing } from '../encryption/sealed-files.ts'
import {
  newStreamId,
  openedBytes,
  openStream,
  STREAM_HEAD_BYTES,
  sealStream,
  streamIdOf,
} from '../encryption/sealed-stream.ts'
import type { ReceivedState, SnapshotDisk, StoredSnapshot } from '../host.ts'
import { DiskError, diskError, hasCode } from './error.ts'
import { syncFolder, UNFINISHED, withFile } from './files.ts'

const META = 'meta'
const STATE = 'state.bin'
const SUMS = 'SHA256SUMS'
/** The newest, and one to fall back to when it turns out broken. */
const KEPT = 2
/** Of a folder whose name is about to be another's. */
const ASIDE = `.old${UNFINISHED}`
const READ_BYTES = 1024 * 1024
const FOLDER_MODE = 0o755

interface Received extends ReceivedState {
  /** As `keep`, and all others are gone when it resolves. */
  keepAlone(name: string, meta: Uint8Array): Promise<void>
}

const NOT_SEALED: Sealing = { vault: undefined, on: false }

export interface OpenedSnapshots extends SnapshotDisk {
  /** Writes those anew that are encrypted and should not be, or the other way round. @returns whether all are right now */
  refresh(): Promise<boolean>
}

/** @param folder exists, and holds nothing but snapshots */
export async function openSnapshotDisk(
  folder: string,
  log: Log,
  sealing: Sealing = NOT_SEALED,
): Promise<OpenedSnapshots> {
  await removeUnfinished(folder)
  let receptions = 0
  /** Unfinished folders that could not be removed, as happens without a free descriptor. The next snapshot tries again. */
  const leftovers = new Set<string>()
  /** How often one snapshot was kept alone. */
  let swept = 0
  /** The last of those that get their names, one after the other. */
  let naming: Promise<unknown> = Promise.resolve()

  return {
    async open() {
      for (const name of await snapshotNames(folder)) {
        const path = join(folder, name)
        try {
          const size = await verify(path)
          return await read(path, size)
        } catch (error) {
          if (diskError('', error).fault === 'exhausted') throw diskError(`snapshot "${path}"`, error)
          log.warn('skipping a snapshot that cannot be used', { path, error: messageOf(error) })
        }
      }
      return null
    },

    async save(name, meta, state, alone = false) {
      const began = swept
      const received = await receive(name, state).catch(async (error: unknown) => {
        if (error instanceof DiskError && error.fault === 'full') await makeRoom(folder, log)
        throw error
      })
      await inTurn(async () => {
        if (began !== swept) {
          await received.discard()
          throw new DiskError('closed', `snapshot "${join(folder, name)}": another state took the place of this one`)
        }
        if (alone) await received.keepAlone(name, meta)
        else await received.keep(name, meta)
      })
    },

    receive: (state) => receive(`received-${++receptions}`, state),

    removeFallback: (name) => inTurn(() => makeRoom(folder, log, name)),

    async refresh() {
      let settled = true
      for (const name of await snapshotNames(folder)) {
        const path = join(folder, name)
        try {
          if (isSealed(await headOf(join(path, STATE))) === sealing.on) continue
          const { meta, state } = await read(path, await verify(path))
          await (await receive(name, state)).keep(name, meta)
        } catch (error) {
          settled = false
          log.warn('cannot write a snapshot anew: it stays as it is', { path, error: messageOf(error) })
        }
      }
      return settled
    },
  }

  /** @param bytes of the file with the state */
  async function read(path: string, bytes: number): Promise<StoredSnapshot> {
    const meta = new Uint8Array(await readFile(join(path, META)))
    const state = readChunks(join(path, STATE))
    if (!isSealed(meta)) return { meta, state, size: bytes }
    const { vault } = sealing
    if (vault === undefined) throw new Error('it is encrypted, and the keys in proconsul.json are gone')
    const id = streamIdOf(await headOf(join(path, STATE)))
    return {
      meta: vault.open(meta.subarray(MAGIC.length), placeOfMeta(id)),
      state: openStream(vault, state),
      size: openedBytes(bytes),
    }
  }

  function inTurn(run: () => Promise<void>): Promise<void> {
    const turn = naming.then(run)
    naming = turn.catch(() => {})
    return turn
  }

  async function removeLeftover(path: string): Promise<void> {
    leftovers.delete(path)
    await rm(path, { recursive: true, force: true }).catch(() => leftovers.add(path))
  }

  async function receive(as: string, state: AsyncIterable<Uint8Array>): Promise<Received> {
    const unfinished = join(folder, as) + UNFINISHED
    const discard = () => removeLeftover(unfinished)
    for (const path of [...leftovers]) await removeLeftover(path)
    /** Whatever fails, nothing is left lying about. */
    const guarded = async <T>(path: string, run: () => Promise<T>): Promise<T> => {
      try {
        return await run()
      } catch (error) {
        await discard()
        throw diskError(`snapshot "${path}"`, error)
      }
    }
    const vault = sealing.on ? sealing.vault : undefined
    const id = newStreamId()
    const stateSum = await guarded(join(folder, as), async () => {
      await rm(unfinished, { recursive: true, force: true })
      await mkdir(unfinished, { mode: FOLDER_MODE })
      return writeSummed(join(unfinished, STATE), vault === undefined ? state : sealStream(vault, id, state))
    })
    let kept: string | undefined
    async function give(name: string, meta: Uint8Array): Promise<void> {
      const path = join(folder, name)
      kept = path
      await guarded(path, async () => {
        const sealed = vault && Buffer.concat([MAGIC, vault.seal(meta, placeOfMeta(id))])
        const metaSum = await writeSummed(join(unfinished, META), [sealed ?? meta])
        const sums = `${metaSum}  ${META}\n${stateSum}  ${STATE}\n`
        await writeSummed(join(unfinished, SUMS), [Buffer.from(sums)])
        await syncFolder(unfinished)
        await replace(unfinished, path)
      })
    }
    return {
      async keep(name, meta) {
        await give(name, meta)
        // The snapshot is durable, whatever becomes of the old ones.
        await removeOld(folder).catch((error: unknown) => {
          log.warn('failed to remove an old snapshot', { path: folder, error: messageOf(error) })
        })
      },
      async keepAlone(name, meta) {
        await give(name, meta)
        await guarded(join(folder, name), () => removeOthers(folder, name))
        swept++
      },
      async discard() {
        await discard()
        if (kept === undefined) return
        await rm(kept, { recursive: true, force: true })
        await syncFolder(folder)
      },
    }
  }
}

/** Newest first. Names are numbers joined by dashes, term and index foremost, as Consul's are. */
async function snapshotNames(folder: string): Promise<string[]> {
  const found = await readdir(folder, { withFileTypes: true })
  return found
    .filter((entry) => entry.isDirectory() && !entry.name.endsWith(UNFINISHED))
    .map((entry) => entry.name)
    .sort((a, b) => -compareNames(a, b))
}

/** The index of the last entry, if the name is like Consul's. */
function indexOf(name: string): number {
  return Number(name.split('-')[1] ?? 0)
}

function compareNames(a: string, b: string): number {
  const left = a.split('-')
  const right = b.split('-')
  for (let i = 0; i < Math.max(left.length, right.length); i++) {
    const difference = Number(left[i] ?? -1) - Number(right[i] ?? -1)
    if (difference !== 0 && !Number.isNaN(difference)) return difference
  }
  return a < b ? -1 : a > b ? 1 : 0
}

/**
 * @returns the length of the state
 * @throws when a file is missing or is not what was written
 */
async function verify(path: string): Promise<number> {
  const lines = (await readFile(join(path, SUMS), 'utf8')).split('\n')
  await measure(META)
  return measure(STATE)

  async function measure(name: string): Promise<number> {
    const sum = createHash('sha256')
    let size = 0
    for await (const chunk of readChunks(join(path, name))) {
      sum.update(chunk)
      size += chunk.length
    }
    if (!lines.includes(`${sum.digest('hex')}  ${name}`))
      throw new DiskError('corrupt', `the checksum of ${name} does not match`)
    return size
  }
}

/** The state and what is said of it belong together. */
const placeOfMeta = (id: Uint8Array) => Buffer.concat([Buffer.from('meta'), id])

async function headOf(path: string): Promise<Uint8Array> {
  const file = await open(path)
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(STREAM_HEAD_BYTES))
    return buffer.subarray(0, bytesRead)
  } finally {
    await file.close()
  }
}

/** Opens the file when it is first asked for a chunk: whoever asks for none leaves nothing open. */
async function* readChunks(path: string): AsyncGenerator<Uint8Array> {
  yield* createReadStream(path, { highWaterMark: READ_BYTES })
}

/** @returns the SHA-256 of what was written, in hex, once it is durable */
async function writeSummed(path: string, chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Promise<string> {
  const sum = createHash('sha256')
  await withFile(path, async (file) => {
    for await (const chunk of chunks) {
      sum.update(chunk)
      await file.writeFile(chunk)
    }
    await file.sync()
  })
  return sum.digest('hex')
}

/** Gives the finished folder its name. One of that name is moved aside first; after a crash in between it has it again. */
async function replace(finished: string, path: string): Promise<void> {
  const aside = path + ASIDE
  try {
    await rename(path, aside)
  } catch (error) {
    if (!hasCode(error, 'ENOENT')) throw error
  }
  await rename(finished, path)
  await syncFolder(dirname(path))
  await rm(aside, { recursive: true, force: true })
}

/** One from beyond the newest is of a history that lost, and must not stand in for it when it breaks. */
async function removeOld(folder: string): Promise<void> {
  const [newest, ...others] = await snapshotNames(folder)
  for (const [at, name] of others.entries()) {
    if (at < KEPT - 1 && !(indexOf(name) > indexOf(newest!))) continue
    await rm(join(folder, name), { recursive: true, force: true })
  }
}

/** For the next try: one that is known to be whole is enough when the disk is full. */
async function makeRoom(folder: string, log: Log, onlyIfNewest?: string): Promise<void> {
  const [newest, ...others] = await snapshotNames(folder)
  if (newest === undefined || others.length === 0 || newest !== (onlyIfNewest ?? newest)) return
  try {
    await verify(join(folder, newest))
    for (const name of others) await rm(join(folder, name), { recursive: true, force: true })
    log.warn('removed the older snapshot to make room for the next', { path: folder })
  } catch (error) {
    log.warn('keeping the older snapshot', { path: folder, error: messageOf(error) })
  }
}

/** The newest last: until it is gone a restart finds it, as before. @throws when one of them stays */
async function removeOthers(folder: string, name: string): Promise<void> {
  for (const other of (await snapshotNames(folder)).reverse())
    if (other !== name) await rm(join(folder, other), { recursive: true, force: true })
  await syncFolder(folder)
}

async function removeUnfinished(folder: string): Promise<void> {
  const names = await readdir(folder)
  for (const name of names.filter((each) => each.endsWith(UNFINISHED))) {
    const path = join(folder, name)
    const replaced = name.endsWith(ASIDE) ? name.slice(0, -ASIDE.length) : undefined
    if (replaced === undefined || names.includes(replaced)) await rm(path, { recursive: true, force: true })
    else await rename(path, join(folder, replaced))
  }
}
