/** Archive helpers for the CLI: verifies and inspects snapshot archives, and builds tar files. */
import type { ClusterIdentity } from '../../model/cluster/identity.ts'
import { type ArchiveMeta, readArchive } from '../../wire/archive/archive.ts'
import { decodeMeta } from '../../wire/archive/snapshot-meta.ts'
import { StateCounter, type StateTally } from '../../wire/archive/tally.ts'
import { TAR_END, tarHeader, tarPadding } from '../../wire/archive/tar.ts'
import { UnknownFinder } from '../../wire/archive/unknown-finder.ts'
import type { UnknownPart } from '../../wire/archive/unknown-parts.ts'

/**
 * Reads a whole archive and verifies its checksums, without decoding the state.
 * @returns its metadata
 * @throws SnapshotError with Consul's message, or any error from `archive`
 */
export function verifyArchive(archive: AsyncIterable<Uint8Array>): Promise<ArchiveMeta> {
  return readArchive(archive)
}

export type { Tally } from '../../wire/archive/tally.ts'
export { describeUnknown } from '../../wire/archive/unknown-parts.ts'

type KeysBy = ConstructorParameters<typeof StateCounter>[0]

export interface Inspected extends ReturnType<UnknownFinder['finish']> {
  meta: ArchiveMeta
  tally: StateTally
  identity: ClusterIdentity
}

/** Verifies an archive, counts its records, and finds the parts that this version does not know. */
export async function inspectArchive(archive: AsyncIterable<Uint8Array>, keysBy?: KeysBy): Promise<Inspected> {
  const counter = new StateCounter(keysBy)
  const finder = new UnknownFinder()
  const meta = await readArchive(archive, (bytes) => {
    counter.push(bytes)
    finder.push(bytes)
  })
  return { meta, tally: counter.finish(), ...finder.finish(), identity: finder.identity }
}

/** Returns the parts of an archive that this version preserves but does not interpret. */
export async function unknownInArchive(
  archive: AsyncIterable<Uint8Array>,
): Promise<{ unknown: UnknownPart[]; consequences: string[] }> {
  const finder = new UnknownFinder()
  await readArchive(archive, (bytes) => finder.push(bytes))
  return { unknown: finder.finish().unknown, consequences: finder.consequences }
}

/** Like `inspectArchive`, for a raw state file and its metadata. */
export async function inspectState(
  meta: Uint8Array,
  state: AsyncIterable<Uint8Array>,
  keysBy?: KeysBy,
): Promise<Inspected> {
  const counter = new StateCounter(keysBy)
  const finder = new UnknownFinder()
  for await (const chunk of state) {
    counter.push(chunk)
    finder.push(chunk)
  }
  return { meta: decodeMeta(meta), tally: counter.finish(), ...finder.finish(), identity: finder.identity }
}

const FILE_MODE = 0o644

/**
 * Builds a tar archive of small files in memory.
 * @param mtime modification time of every file, in Unix seconds
 * @throws TarError if a name is too long
 */
export function tarOf(files: readonly { name: string; bytes: Uint8Array }[], mtime: number): Uint8Array {
  const parts: Uint8Array[] = []
  for (const { name, bytes } of files) {
    parts.push(tarHeader({ name, size: bytes.length, mode: FILE_MODE, mtime }), bytes, tarPadding(bytes.length))
  }
  return Buffer.concat([...parts, TAR_END])
}
