/**
 * Prints all KV entries with a prefix, in constant memory and as they were at one point in time.
 *
 * One read is always consistent, but the agents hold its whole result. So a large tree is first tried in pages, which
 * are spooled, and printed if they turn out to be the tree as it was when they began. If not, or if anything else
 * fails, nothing has been printed, and the one read follows.
 */
import type { KV, KVPair } from '../api/kv/kv.ts'
import type { Io } from './command.ts'
import type { Spool } from './spool.ts'

export const PAGE_SIZE_FLAG = {
  name: 'page-size',
  kind: 'int',
  help: 'Read the keys in pages of this size and print each page at once. Keys that change meanwhile are printed as they were at different times. By default, all keys are printed as they were at one point in time.',
} as const

/** Trees up to this many keys are read at once. */
export const UNPAGED_KEYS_MAX = 10_000
const PAGE_SIZE = 1000
const FLUSH_BYTES = 64 << 10

/** @param position the number of entries before this one */
type Format = (pair: KVPair, position: number) => Uint8Array

/** @returns the number of entries */
export async function printTree(
  io: Io,
  kv: KV,
  prefix: string,
  options: { stale?: boolean; pageSize?: number; at?: string },
  format: Format,
): Promise<number> {
  // Stale pages may come from servers at different points of the log.
  const tryPages = options.pageSize === undefined && options.at === undefined && !options.stale
  const spooled = tryPages ? await spoolPages(io, kv, prefix, format).catch(() => undefined) : undefined
  if (spooled === undefined) return writeAll(kv.scan(prefix, options), format, io.outBytes)
  try {
    spooled.spool.replay(io.outBytes)
    return spooled.count
  } finally {
    spooled.spool.close()
  }
}

/**
 * The pages are the tree as it was counted if they have that many entries, none of them written since.
 * @returns undefined if the tree is small or has changed
 */
async function spoolPages(
  io: Io,
  kv: KV,
  prefix: string,
  format: Format,
): Promise<{ spool: Spool; count: number } | undefined> {
  const { value: count, meta } = await kv.count(prefix)
  if (count <= UNPAGED_KEYS_MAX) return undefined
  async function* untilChanged(): AsyncGenerator<KVPair> {
    for await (const pair of kv.scan(prefix, { pageSize: PAGE_SIZE })) {
      if (pair.ModifyIndex > meta.index) return
      yield pair
    }
  }
  const spool = (await import('./spool.ts')).openSpool(io.env.TMPDIR || undefined)
  let isWhole = false
  try {
    // Only the restore of a snapshot lowers the index. It brings back old entries, which would pass for unchanged.
    isWhole =
      (await writeAll(untilChanged(), format, spool.write)) === count &&
      (await kv.count(prefix)).meta.index >= meta.index
    return isWhole ? { spool, count } : undefined
  } finally {
    if (!isWhole) spool.close()
  }
}

async function writeAll(
  pairs: AsyncIterable<KVPair>,
  format: Format,
  write: (bytes: Uint8Array) => void,
): Promise<number> {
  let pieces: Uint8Array[] = []
  let length = 0
  let count = 0
  for await (const pair of pairs) {
    const piece = format(pair, count++)
    pieces.push(piece)
    length += piece.length
    if (length < FLUSH_BYTES) continue
    write(Buffer.concat(pieces, length))
    pieces = []
    length = 0
  }
  if (length > 0) write(Buffer.concat(pieces, length))
  return count
}
