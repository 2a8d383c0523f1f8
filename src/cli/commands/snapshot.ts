/** `consul snapshot save`, `restore` and `decrypt`. */

import { createReadStream } from 'node:fs'
import { open, stat } from 'node:fs/promises'
import { dirname, extname } from 'node:path'
import type { Consul } from '../../api/index.ts'
import { openError, systemErrorMessage } from '../../base/errno.ts'
import { quoteGo } from '../../base/go/flags.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { messageOf } from '../../base/message-of.ts'
import { rename, rm, syncFolder } from '../../host/process/platform/files.ts'
import { withAgent } from '../client.ts'
import { command, fail, group, type Io } from '../command.ts'
import { stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { showBytes } from '../kv/display.ts'
import { counting, withProgress } from '../progress.ts'
import { archiveToRestore, COPY_FLAG, confirmationAt } from '../snapshot-copy.ts'
import { KEY_FILE_FLAG, openSnapshotFile } from '../snapshot-file.ts'

const save = command({
  usage: 'consul snapshot save [options] FILE',
  about: `Saves a snapshot of a datacenter's state to a file: KV store, catalog, sessions, ACLs and everything else. The snapshot is verified before it is renamed to FILE.

    $ consul snapshot save backup.snap

Use -append-filename to record the snapshot's origin in its name, as in backup-1.16.4-dc1.snap:

    $ consul snapshot save -append-filename=version,dc backup.snap`,
  flags: [
    ...HTTP_FLAGS,
    stringFlag(
      'append-filename',
      'Comma-separated values to insert before the file extension: version, dc, node, status.',
    ),
  ],
  async run(io, flags, args) {
    const path = oneFile(io, args)
    if (path === undefined) return 1
    const wanted = (flags['append-filename'] ?? '').split(',').filter((part) => part !== '')
    const unknown = wanted.find((part) => !Object.hasOwn(NAME_PARTS, part))
    if (unknown !== undefined) {
      io.err(`Invalid -append-filename value ${quoteGo(unknown)}: must be one of ${Object.keys(NAME_PARTS).join(', ')}`)
      return 1
    }
    return withAgent(io, flags, 'Error saving snapshot', async (consul) => {
      const { snapshot } = consul
      const file = await withSuffixes(consul, path, wanted)
      let state = 'Saving: waiting for the server'
      const index = await withProgress(
        io,
        () => state,
        async () => {
          const { index, archive } = await snapshot.save({ stale: flags.stale })
          return (await writeVerified(io, file, archive, (text) => {
            state = text
          })) === 0
            ? index
            : undefined
        },
      )
      if (index === undefined) return 1
      io.out(`Saved and verified snapshot to index ${index}`)
      return 0
    })
  },
})

/** Writes an archive under another name, and renames it once it is verified. @returns the exit code */
async function writeVerified(
  io: Io,
  file: string,
  archive: AsyncIterable<Uint8Array>,
  report: (state: string) => void = () => {},
): Promise<number> {
  let size = 0
  const { verifyArchive } = await import('../../agent/raft/archive.ts')
  const unverified = `${file}.unverified`
  const failAt = (what: string, error: unknown) => fail(io, `Error ${what}: ${systemErrorMessage(error)}`)
  try {
    try {
      await writeDurably(
        unverified,
        counting(archive, (bytes) => {
          size = bytes
          report(`Saving: ${showBytes(bytes)}`)
        }),
      )
    } catch (error) {
      return failAt('writing unverified snapshot file', openError(error, unverified))
    }
    try {
      await verifyArchive(counting(createReadStream(unverified), (bytes) => report(`Verifying: ${share(bytes, size)}`)))
    } catch (error) {
      return failAt('verifying snapshot file', error)
    }
    try {
      await rename(unverified, file)
      await syncFolder(dirname(file))
    } catch (error) {
      return failAt(`renaming ${quoteGo(unverified)} to ${quoteGo(file)}`, error)
    }
  } finally {
    await rm(unverified, { force: true })
  }
  return 0
}

/** File name suffixes, always appended in this order. */
const NAME_PARTS: Record<string, (consul: Consul) => Promise<string>> = {
  async version({ operator }) {
    const { Servers } = await operator.health()
    return Servers?.find(({ Leader }) => Leader)?.Version ?? ''
  },
  dc: async ({ agent }) => String((await agent.self()).Config?.Datacenter),
  node: async ({ agent }) => String((await agent.self()).Config?.NodeName),
  async status({ agent }) {
    const stats = (await agent.self()).Stats as { consul?: { leader?: string } } | undefined
    return stats?.consul?.leader === 'true' ? 'leader' : 'follower'
  },
}

async function withSuffixes(consul: Consul, file: string, wanted: string[]): Promise<string> {
  const extension = extname(file)
  let name = extension === '' ? file : file.slice(0, -extension.length)
  for (const [part, lookUp] of Object.entries(NAME_PARTS)) if (wanted.includes(part)) name += `-${await lookUp(consul)}`
  return name + extension
}

const restore = command({
  usage: 'consul snapshot restore [options] FILE',
  about: `Replaces the entire state of a datacenter with a snapshot. This is intended for disaster recovery, and is not designed to tolerate server failures while it runs.

After the loss of all servers, use -data-dir instead. It prepares a server that starts a new cluster with the snapshot's state, and that the others join, so that no agent ever sees an empty cluster. It overwrites nothing, and needs no ACL token. If you interrupt it, it removes what it has written.

    $ consul snapshot restore -data-dir=/opt/consul backup.snap

A snapshot from a newer version may contain data that this version does not understand. Such data is preserved and included in later snapshots, but has no effect. The command lists it on standard error before restoring; use "consul snapshot inspect" to see it in advance.`,
  flags: [
    ...HTTP_FLAGS,
    KEY_FILE_FLAG,
    COPY_FLAG,
    stringFlag('data-dir', 'Prepare this empty data directory of a server, instead of contacting an agent.'),
  ],
  async run(io, flags, args) {
    const file = oneFile(io, args)
    if (file === undefined) return 1
    const { 'data-dir': dataDir, 'encryption-key-file': keyFile } = flags
    if (dataDir !== undefined) return restoreIntoDirectory(io, { file, keyFile }, dataDir, flags.copy)
    const send = async (consul: Consul) => {
      if (!(await canRead(io, file))) return 1
      const notices: string[] = []
      const options = { onPreviousState: (notice: string) => void notices.push(notice) }
      const steps: [string, string] = ['Sending', 'Restoring: waiting for the servers']
      await withArchive(io, { file, keyFile }, steps, async (archive, reopen) => {
        const sent = await archiveToRestore(io, consul, flags, archive, confirmationAt(io, reopen))
        return consul.snapshot.restore(sent, options)
      })
      io.out('Restored snapshot')
      for (const notice of notices) io.err(notice)
      return 0
    }
    return withAgent(io, flags, 'Error restoring snapshot', send, undefined, { ignoresFiltering: true })
  },
})

interface Backup {
  file: string
  keyFile: string | undefined
}

async function restoreIntoDirectory(io: Io, backup: Backup, dataDir: string, isCopy = false): Promise<number> {
  // An unset shell variable must not turn this into a restore of the running cluster.
  if (dataDir === '') return fail(io, '-data-dir must name a directory')
  if (!(await canRead(io, backup.file))) return 1
  const { prepareDataDir, reportPrepared } = await import('../snapshot-prepare.ts')
  try {
    const prepare = (archive: AsyncIterable<Uint8Array>) => prepareDataDir(dataDir, archive, isCopy)
    reportPrepared(io, dataDir, await withArchive(io, backup, ['Loading', 'Writing'], prepare))
    return 0
  } catch (error) {
    return fail(io, `Error restoring snapshot: ${messageOf(error)}`)
  }
}

/** @param steps the progress to show while `use` reads the archive, and afterwards */
async function withArchive<T>(
  io: Io,
  { file, keyFile }: Backup,
  steps: [string, string],
  use: (archive: AsyncIterable<Uint8Array>, reopen?: () => Promise<AsyncIterable<Uint8Array>>) => Promise<T>,
): Promise<T> {
  const found = await stat(file)
  let state = 'Reading'
  async function read(step: string, last = step): Promise<AsyncIterable<Uint8Array>> {
    const archive = await openSnapshotFile(file, keyFile)
    return (async function* () {
      yield* counting(archive, (bytes) => {
        state = `${step}: ${share(bytes, found.size)}`
      })
      state = last
    })()
  }
  return withProgress(
    io,
    () => state,
    async () => {
      // A pipe can be read only once.
      const reopen = found.isFile() ? () => read('Reading') : undefined
      if (reopen !== undefined) await warnUnknownRecords(io, await reopen())
      return use(await read(steps[0], steps[1]), reopen)
    },
  )
}

const decrypt = command({
  usage: 'consul snapshot decrypt [options] BACKUP FILE',
  about: `Decrypts a backup of "consul snapshot agent" or of the servers into a plain snapshot file, which Consul can restore too. The snapshot is verified before it is renamed to FILE, and only its owner can read it.

    $ consul snapshot decrypt -encryption-key-file=backup.key consul-1798283520000000000.snap plain.snap`,
  flags: [KEY_FILE_FLAG],
  async run(io, flags, args) {
    const [backup, file] = args
    if (backup === undefined || file === undefined || args.length > 2) {
      io.err(`Expected the arguments BACKUP and FILE, got ${args.length}`)
      return 1
    }
    if (!(await canRead(io, backup))) return 1
    try {
      const archive = await openSnapshotFile(backup, flags['encryption-key-file'], true)
      if ((await writeVerified(io, file, archive)) !== 0) return 1
    } catch (error) {
      io.err(`Error decrypting snapshot: ${systemErrorMessage(error)}`)
      return 1
    }
    io.out(`Decrypted and verified snapshot to ${file}`)
    return 0
  },
})

/**
 * Warns about records that this version does not understand. Validation is left to the servers.
 * @throws Error if the file cannot be read or decrypted
 */
async function warnUnknownRecords(io: Io, archive: AsyncIterable<Uint8Array>): Promise<void> {
  const { describeUnknown, unknownInArchive } = await import('../../agent/raft/archive.ts')
  let readError: unknown
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      yield* archive
    } catch (error) {
      readError = error
      throw error
    }
  }
  const found = await unknownInArchive(chunks()).catch(() => undefined)
  if (readError !== undefined) throw readError
  if (!found?.unknown.length) return
  io.err(`Preserved but ignored by this version: ${found.unknown.map(describeUnknown).join(', ')}`)
  for (const line of found.consequences) io.err(`Warning: ${line}`)
}

export function oneFile(io: Io, args: string[]): string | undefined {
  if (args.length === 1) return args[0]!
  io.err(args.length === 0 ? 'Missing FILE argument' : `Too many arguments (expected 1, got ${args.length})`)
  return undefined
}

/** Reports a file that cannot be opened, or a directory, which can be opened but not read. */
export async function canRead(io: Io, path: string): Promise<boolean> {
  let reason: string | undefined
  try {
    const file = await open(path)
    if ((await file.stat().finally(() => file.close())).isDirectory()) reason = `read ${path}: is a directory`
  } catch (error) {
    reason = openError(error, path)
  }
  if (reason !== undefined) io.err(`Error opening snapshot file: ${reason}`)
  return reason === undefined
}

const share = (bytes: number, size: number) => `${showBytes(bytes)}${size > 0 ? ` of ${showBytes(size)}` : ''}`

async function writeDurably(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  // A file that is left over would keep its mode.
  await rm(path, { force: true }).catch(ignoreError('opening the file then reports the cause'))
  // Only the owner may read it: a snapshot holds every ACL token and the CA's key.
  const file = await open(path, 'w', 0o600)
  try {
    for await (const chunk of chunks) await file.writeFile(chunk)
    await file.sync()
  } finally {
    await file.close()
  }
}

export const commands = {
  snapshot: group(
    'consul snapshot <subcommand> [options] [args]',
    `Saves, inspects and restores snapshots of a datacenter's state.

    $ consul snapshot save backup.snap
    $ consul snapshot inspect backup.snap
    $ consul snapshot restore backup.snap

Each subcommand has its own help.`,
  ),
  'snapshot decrypt': decrypt,
  'snapshot restore': restore,
  'snapshot save': save,
}
