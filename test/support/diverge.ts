/** Makes one server's state differ from that of the others, as a bug or a bit flip in memory would. */
import assert from 'node:assert/strict'
import { makeLog } from '../../src/base/logging/log.ts'
import { openDisk } from '../../src/host/disk/disk.ts'
import type { Disk } from '../../src/host/host.ts'

/**
 * Changes a text in the Raft log of a stopped server, with valid checksums. At its next start, the server applies the
 * changed entry. Write the text shortly before stopping the server, such as the value of a key, and wait until a stale
 * read there returns it: the entry must be in the log, and in no snapshot yet.
 * @param dataDir without encryption at rest
 * @param to as long as `from`
 */
export async function divergeServer(dataDir: string, from: string, to: string): Promise<void> {
  const disk = await openDisk(
    dataDir,
    makeLog(
      'test',
      () => {},
      () => 'error',
    ),
  )
  try {
    await rewriteLog(disk, from, to)
  } finally {
    await disk.close()
  }
}

/** Like `divergeServer`, for any disk. */
export async function rewriteLog(disk: Pick<Disk, 'openLog'>, from: string, to: string): Promise<void> {
  assert.equal(Buffer.byteLength(to), Buffer.byteLength(from))
  const log = await disk.openLog()
  const all = (await log.load()).entries.map((entry) => ({ ...entry, data: Buffer.from(entry.data) }))
  const first = all.findIndex(({ data }) => data.includes(from))
  assert.ok(first >= 0, `the log has no entry with "${from}"`)
  const { index, data } = all[first]!
  data.write(to, data.indexOf(from))
  await log.write({ truncateFrom: index, entries: all.slice(first), hardState: null, compactTo: null })
  await log.close()
}
