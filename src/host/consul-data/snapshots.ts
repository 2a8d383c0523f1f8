/**
 * Reads a Consul server's snapshots: one directory each, with `state.bin` and a `meta.json` that holds its checksum.
 * Source: hashicorp/raft (file_snapshot.go).
 */
import { createReadStream } from 'node:fs'
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { messageOf } from '../../base/message-of.ts'
import type { SnapshotMeta } from '../../core/raft/messages.ts'
import { decodeMeta } from '../../wire/archive/snapshot-meta.ts'
import { DiskError, diskError, hasCode } from '../disk/error.ts'
import { Crc64 } from './crc64.ts'

const UNFINISHED = '.tmp'
const READ_BYTES = 1 << 20

export interface ConsulSnapshot {
  path: string
  /** `term-index-milliseconds` */
  name: string
  meta: SnapshotMeta
  /** Size of the state. */
  size: number
  /** Streams the state, and throws a DiskError at the end if the checksum does not match. */
  state(): AsyncGenerator<Uint8Array>
}

/**
 * Lists snapshots newest first, the order in which Consul tries them.
 * @param folder `raft/snapshots`
 * @throws DiskError if a `meta.json` cannot be read
 */
export async function listSnapshots(folder: string): Promise<ConsulSnapshot[]> {
  const found = await readdir(folder, { withFileTypes: true }).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return []
    throw diskError(`folder "${folder}"`, error)
  })
  const names = found.filter((each) => each.isDirectory() && !each.name.endsWith(UNFINISHED)).map(({ name }) => name)
  const snapshots = await Promise.all(names.map((name) => readSnapshot(join(folder, name), name)))
  return snapshots.sort(
    (a, b) => b.meta.term - a.meta.term || b.meta.index - a.meta.index || (a.name < b.name ? 1 : -1),
  )
}

async function readSnapshot(path: string, name: string): Promise<ConsulSnapshot> {
  try {
    const bytes = await readFile(join(path, 'meta.json'))
    const { index, term, configuration, configurationIndex, size } = decodeMeta(bytes)
    const { CRC } = JSON.parse(bytes.toString()) as { CRC?: unknown }
    const file = join(path, 'state.bin')
    const stats = await stat(file)
    if (stats.size !== size) throw new Error(`state.bin has ${stats.size} bytes, not ${size}`)
    return {
      path,
      name,
      size,
      meta: { index, term, configuration, configurationIndex },
      state: () => checked(file, String(CRC)),
    }
  } catch (error) {
    throw new DiskError('corrupt', `snapshot "${path}": ${messageOf(error)}`, { cause: error })
  }
}

async function* checked(file: string, expected: string): AsyncGenerator<Uint8Array> {
  const sum = new Crc64()
  for await (const chunk of createReadStream(file, { highWaterMark: READ_BYTES })) {
    sum.update(chunk)
    yield chunk
  }
  if (sum.sum().toString('base64') !== expected) {
    throw new DiskError('corrupt', `snapshot file "${file}": checksum mismatch`)
  }
}
