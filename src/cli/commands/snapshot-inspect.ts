/** `consul snapshot inspect`: shows a snapshot's metadata and the size of each record type. */

import { createReadStream } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { Inspected, Tally } from '../../agent/raft/archive.ts'
import { openError } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { tabbed } from '../columns.ts'
import { command, fail } from '../command.ts'
import { boolFlag, FORMAT, intFlag, stringFlag } from '../flag-kinds.ts'
import { KEY_FILE_FLAG, openSnapshotFile } from '../snapshot-file.ts'
import { listedFields } from '../terminal.ts'
import { canRead, oneFile } from './snapshot.ts'

const DEPTH = 2
/** The only snapshot version of hashicorp/raft. */
const SNAPSHOT_VERSION = 1
/**
 * File name of the state of an unpacked snapshot in a data directory. The metadata file beside it is `meta.json`
 * (Consul) or `meta` (Proconsul).
 */
const BARE_STATE = 'state.bin'
const META_FILES = ['meta.json', 'meta']

const inspect = command({
  usage: 'consul snapshot inspect [options] FILE',
  about: `Shows a snapshot's metadata (ID, size, index, term, version) and the count and size of each record type, followed by the IDs of its cluster and its data, if it has them.

    $ consul snapshot inspect backup.snap

Show which KV prefixes use the most space:

    $ consul snapshot inspect -kvdetails -kvdepth=3 -kvfilter=apps/ backup.snap

Data from a newer Consul version that this version does not understand is listed in a separate table. A restore preserves it and later snapshots include it, but it has no effect.

FILE may also be a state.bin in a server's data directory, with its meta.json in the same directory.`,
  flags: [
    FORMAT,
    KEY_FILE_FLAG,
    boolFlag('kvdetails', 'Also show the space used by each KV prefix.'),
    intFlag('kvdepth', 'Number of key segments to group by. Used with -kvdetails.', String(DEPTH)),
    stringFlag('kvfilter', 'Include only keys with this prefix. Used with -kvdetails.'),
  ],
  async run(io, flags, args) {
    const file = oneFile(io, args)
    if (file === undefined) return 1
    const { format = 'pretty', kvdetails, kvdepth = DEPTH, kvfilter = '' } = flags
    if (format !== 'pretty' && format !== 'json') return fail(io, `Unknown format: ${format}`)
    if (kvdepth < 0) return fail(io, '-kvdepth must not be negative')
    if (!(await canRead(io, file))) return 1
    try {
      const grouping = kvdetails ? { depth: kvdepth, prefix: kvfilter } : undefined
      const found =
        basename(file).toLowerCase() === BARE_STATE
          ? await ofState(file, grouping)
          : await ofArchive(file, flags['encryption-key-file'], grouping)
      io.out(format === 'json' ? json(found) : pretty(listedFields(io, found)))
      return 0
    } catch (error) {
      return fail(io, `Error reading snapshot: ${messageOf(error)}`)
    }
  },
})

type KeyGrouping = { depth: number; prefix: string } | undefined

async function ofArchive(file: string, keyFile: string | undefined, grouping: KeyGrouping): Promise<Inspected> {
  const { inspectArchive } = await import('../../agent/raft/archive.ts')
  return inspectArchive(await openSnapshotFile(file, keyFile), grouping)
}

async function ofState(file: string, grouping: KeyGrouping): Promise<Inspected> {
  const { inspectState } = await import('../../agent/raft/archive.ts')
  const { size } = await stat(file)
  const { meta, ...found } = await inspectState(await metaBeside(file), createReadStream(file), grouping)
  // Fall back to the file's size: Proconsul writes a snapshot's metadata before the size is known.
  return { ...found, meta: { ...meta, size: meta.size || size } }
}

async function metaBeside(file: string): Promise<Uint8Array> {
  let first: unknown
  for (const name of META_FILES) {
    const path = join(dirname(file), name)
    try {
      return await readFile(path)
    } catch (error) {
      first ??= openError(error, path)
    }
  }
  throw new Error(messageOf(first))
}

/** Formats the tables as Consul does, with each line indented by one space. */
function pretty({ meta, tally, unknown, error, identity }: Inspected): string {
  const head = [
    [' ID', meta.id],
    [' Size', String(meta.size)],
    [' Index', String(meta.index)],
    [' Term', String(meta.term)],
    [' Version', String(SNAPSHOT_VERSION)],
  ]
  const parts = [tabbed(head), table('Type', tally.records, tally.bytes)]
  if (tally.keys.length > 0) parts.push(table('Key Name', tally.keys, tally.keyBytes))
  // Scripts look for Consul's lines by their position, or by a word such as "ID".
  if (identity.DataID !== '')
    parts.push(
      tabbed([
        [' Cluster', identity.ClusterID || 'none'],
        [' Data', identity.DataID],
      ]),
    )
  if (unknown.length > 0) parts.push(unknownTable(unknown))
  if (error !== undefined) parts.push(` This version cannot restore it: ${error}`)
  return parts.join('\n\n')
}

/** Printed only for snapshots from newer versions, so other output matches Consul's. */
function unknownTable(unknown: Inspected['unknown']): string {
  const rows = unknown.map(({ record, what, count }) => [` ${record}`, what || 'all of it', String(count)])
  return ` Preserved in later snapshots, but ignored by this version:\n${tabbed([[' Type', 'What', 'Count'], [' ----', '----', '----'], ...rows])}`
}

function table(heading: string, tallies: readonly Tally[], bytes: number): string {
  const line = [' ----', '----', '----']
  const rows = tallies.map(({ name, count, bytes }) => [` ${name}`, String(count), sizeText(bytes)])
  return tabbed([[` ${heading}`, 'Count', 'Size'], line, ...rows, line, [' Total', '', sizeText(bytes)]])
}

const UNITS = ['B', 'KB', 'MB', 'GB', 'TB']

/** Uses powers of 1024 with the units KB, MB and so on, as Consul does. */
function sizeText(bytes: number): string {
  if (bytes === 0) return '0'
  const power = Math.min(Math.floor(Math.log2(bytes) / 10), UNITS.length - 1)
  return `${(bytes / 1024 ** power).toFixed(1).replace(/\.0$/, '')}${UNITS[power]}`
}

function json({ meta: { id, size, index, term }, tally, unknown, error, identity }: Inspected): string {
  const toStats = (tallies: readonly Tally[]) =>
    tallies.map(({ name, bytes, count }) => ({ Name: name, Sum: bytes, Count: count }))
  const report = {
    Meta: { ID: id, Size: size, Index: index, Term: term, Version: SNAPSHOT_VERSION },
    Stats: toStats(tally.records),
    StatsKV: tally.keys.length === 0 ? null : toStats(tally.keys),
    TotalSize: tally.bytes,
    TotalSizeKV: tally.keyBytes,
    ...(identity.DataID !== '' && { ClusterID: identity.ClusterID, DataID: identity.DataID }),
    ...(unknown.length > 0 && {
      Unknown: unknown.map(({ record, what, count }) => ({ Type: record, What: what, Count: count })),
    }),
    ...(error !== undefined && { Fault: error }),
  }
  return JSON.stringify(report, null, 3)
}

export const commands = { 'snapshot inspect': inspect }
