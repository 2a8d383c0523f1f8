/**
 * Reads and writes Consul's snapshot archives (docs/internals/fsm-and-snapshots.md): a gzipped tar of meta.json,
 * state.bin and their SHA-256 sums. Both directions stream, since an archive may be far larger than memory. The
 * checksums are verified only at the end, so the state must not be used before then.
 */
import { Buffer } from 'node:buffer'
import { createHash, type Hash } from 'node:crypto'
import type { WallMs } from '../../base/text/units.ts'
import type { SnapshotMeta } from '../../core/raft/messages.ts'
import { type GzipStreams, gunzipChunks, gzipChunks } from './gzip.ts'
import { SnapshotError } from './snapshot.ts'
import { decodeMeta, encodeMeta, snapshotId } from './snapshot-meta.ts'
import type { TarPart } from './tar.ts'

const META = 'meta.json'
const STATE = 'state.bin'
const SUMS = 'SHA256SUMS'
const MODE = 0o600
/** Size limits for the metadata and the checksum file, far above real sizes. */
const META_BYTES_MAX = 1 << 20
const SUMS_BYTES_MAX = 64 << 10
/** A state too large for any memory is rejected by its tar header, before it is read. */
const STATE_BYTES_MAX = 64 * 2 ** 30
const BYTES_MAX = new Map([
  [META, META_BYTES_MAX],
  [STATE, STATE_BYTES_MAX],
  [SUMS, SUMS_BYTES_MAX],
])
/** What macOS adds when an archive is unpacked and packed again. Such files are skipped. */
const MACOS_FILE = /^(?:\._|\.DS_Store$)/
const SKIPPED_MAX = 16
const SKIPPED_BYTES_MAX = 1 << 20

export interface ArchiveInput {
  meta: SnapshotMeta
  /** Total size of the state in bytes. */
  size: number
  state: AsyncIterable<Uint8Array>
  now: WallMs
}

/** Not at a server's start, since it brings a library. */
const loadTar = () => import('./tar.ts')

/** Generates the archive lazily. */
export function writeArchive(input: ArchiveInput, gzip?: GzipStreams): AsyncGenerator<Uint8Array> {
  return gzipChunks(writeTar(input), gzip)
}

async function* writeTar({ meta, size, state, now }: ArchiveInput): AsyncGenerator<Uint8Array> {
  const { TAR_END, tarHeader, tarPadding } = await loadTar()
  const mtime = Math.floor(now / 1000)
  const metaBytes = encodeMeta(meta, snapshotId(meta, now), size)
  yield tarHeader({ name: META, size: metaBytes.length, mode: MODE, mtime })
  yield metaBytes
  yield tarPadding(metaBytes.length)
  yield tarHeader({ name: STATE, size, mode: MODE, mtime })
  const sum = createHash('sha256')
  let written = 0
  for await (const chunk of state) {
    sum.update(chunk)
    written += chunk.length
    yield chunk
  }
  if (written !== size) throw new SnapshotError(`the state has ${written} bytes, expected ${size}`)
  yield tarPadding(size)
  const metaSum = createHash('sha256').update(metaBytes).digest('hex')
  const sums = Buffer.from(`${metaSum}  ${META}\n${sum.digest('hex')}  ${STATE}\n`)
  yield tarHeader({ name: SUMS, size: sums.length, mode: MODE, mtime })
  yield sums
  yield tarPadding(sums.length)
  yield TAR_END
}

export type ArchiveMeta = ReturnType<typeof decodeMeta>

/**
 * Reads a whole archive and verifies its checksums.
 * @param onState receives the state as it arrives, not yet verified; throwing aborts the read
 * @returns the archive's metadata
 * @throws SnapshotError with Consul's message, or any error from `archive` or `onState`
 */
export async function readArchive(
  archive: AsyncIterable<Uint8Array>,
  onState: (bytes: Uint8Array) => void | Promise<void> = () => {},
  gzip?: GzipStreams,
): Promise<ArchiveMeta> {
  const { TarError, TarReader } = await loadTar()
  const tarError = (error: unknown) =>
    error instanceof TarError
      ? new SnapshotError(`failed to read snapshot file: failed reading snapshot: ${error.message}`, { cause: error })
      : error
  const contents = new Contents()
  const tar = new TarReader()
  for await (const chunk of gunzipChunks(archive, (reason) => new SnapshotError(reason), gzip)) {
    try {
      for (const part of tar.push(chunk)) {
        const state = contents.take(part)
        if (state === undefined) continue
        const done = onState(state)
        if (done !== undefined) await done
      }
    } catch (error) {
      throw tarError(error)
    }
  }
  try {
    tar.finish()
  } catch (error) {
    throw tarError(error)
  }
  return contents.finish()
}

/** Hashes the archive's files, and buffers all but the state. */
class Contents {
  readonly #sums = new Map<string, Hash>([
    [META, createHash('sha256')],
    [STATE, createHash('sha256')],
  ])
  readonly #small = new Map<string, Uint8Array[]>()
  readonly #seen = new Set<string>()
  /** Undefined while a file is skipped. */
  #current: string | undefined
  #skipped = 0
  #stateSize = 0

  /** @returns the part's bytes if they belong to the state */
  take(part: TarPart): Uint8Array | undefined {
    if (part.kind === 'file') this.#begin(part.name, part.size)
    if (part.kind !== 'data' || this.#current === undefined) return undefined
    this.#sums.get(this.#current)?.update(part.bytes)
    if (this.#current === STATE) return part.bytes
    this.#small.get(this.#current)!.push(part.bytes.slice())
    return undefined
  }

  #begin(path: string, size: number): void {
    const name = memberName(path)
    this.#current = undefined
    if (MACOS_FILE.test(name) && size <= SKIPPED_BYTES_MAX && ++this.#skipped <= SKIPPED_MAX) return
    const limit = BYTES_MAX.get(name)
    if (limit === undefined) throw readError(`unexpected file ${JSON.stringify(path)} in snapshot`)
    if (this.#seen.has(name)) throw readError(`duplicate file ${JSON.stringify(name)} in snapshot`)
    if (size > limit) throw readError(`${name} has ${size} bytes, and at most ${limit} are allowed`)
    this.#seen.add(name)
    this.#current = name
    this.#small.set(name, [])
    if (name === STATE) this.#stateSize = size
  }

  finish(): ArchiveMeta {
    const text = Buffer.concat(this.#small.get(SUMS) ?? []).toString()
    const confirmed = new Set<string>()
    for (const line of text.split(/\r?\n/)) {
      if (line === '') continue
      const found = /^([0-9a-fA-F]{64}) [ *]?(\S+)$/.exec(line)
      if (found === null) throw integrityError('malformed line in SHA256SUMS')
      const [, sum, path] = found as unknown as [string, string, string]
      const name = memberName(path)
      const ours = this.#sums.get(name)
      if (ours === undefined) throw integrityError(`list missing hash for ${JSON.stringify(name)}`)
      if (ours.copy().digest('hex') !== sum.toLowerCase())
        throw integrityError(`hash check failed for ${JSON.stringify(name)}`)
      confirmed.add(name)
    }
    for (const name of this.#sums.keys()) {
      if (!confirmed.has(name)) throw integrityError(`file missing for ${JSON.stringify(name)}`)
    }
    const missing = [META, STATE].find((name) => !this.#seen.has(name))
    if (missing !== undefined) throw integrityError(`file missing for ${JSON.stringify(missing)}`)
    const meta = decodeMeta(Buffer.concat(this.#small.get(META)!))
    if (meta.size !== this.#stateSize) throw readError(`state.bin has ${this.#stateSize} bytes, not ${meta.size}`)
    return meta
  }
}

/**
 * Drops the folder, such as `./`, from which an archive was packed again. A path that leaves the archive stays as it
 * is.
 */
function memberName(path: string): string {
  const parts = path.split('/')
  return parts[0] === '' || parts.includes('..') ? path : parts.at(-1)!
}

function readError(reason: string): SnapshotError {
  return new SnapshotError(`failed to read snapshot file: ${reason}`)
}

function integrityError(reason: string): SnapshotError {
  return readError(`failed checking integrity of snapshot: ${reason}`)
}
