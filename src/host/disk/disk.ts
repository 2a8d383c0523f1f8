/**
 * Opens and locks the data directory. Its layout:
 *
 *   proconsul.lock, proconsul.pid   held by the running agent
 *   proconsul.json                  the layout version and the data keys (layout.ts)
 *   node-id, services/, checks/     small files, named as in Consul
 *   serf/local.*, serf/remote.*     keyring and snapshot of each gossip pool, in Serf's formats
 *   write-senders                   whose writes the next process must fence off (agent/dispatch/writes)
 *   discovery/                      a client agent's last known answers, if it is set to keep them
 *   history/                        a server's history of the catalog (agent/server/history)
 *   callers/                        a server's record of use (agent/server/use)
 *   raft/log/                       the Raft log (log/log.ts)
 *   raft/snapshots/NAME/            state snapshots (snapshots.ts)
 *   before-OCCASION/                states from before a rebuild, restore and the like (agent/raft/state-copies.ts)
 *   set-aside/                      states that conflicted with a leader's (agent/raft/set-aside.ts)
 *
 * The Raft log and snapshot layouts are our own. The directory of a HashiCorp Consul server is rejected without being
 * modified; `consul migrate data` converts it (consul-data). Client agents have no Raft data, so they can use a
 * directory from either.
 */

import { constants } from 'node:fs'
import { access, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Log } from '../../base/logging/log.ts'
import { unwrapKeys } from '../encryption/data-keys.ts'
import { openEncryption } from '../encryption/encryption.ts'
import { readKeyFile } from '../encryption/key-file.ts'
import { sealFiles } from '../encryption/sealed-files.ts'
import type { Disk, DiskEncryption, LogDisk } from '../host.ts'
import { diskUsage } from '../process/usage.ts'
import { DiskError, diskError, hasCode } from './error.ts'
import { makeFoldersDurably, openFiles } from './files.ts'
import { recordFirstStart } from './first-start.ts'
import { LAYOUT, LAYOUT_FILE, LAYOUT_FILES_ONLY, type Layout, readLayout, writeLayout } from './layout.ts'
import { lockDirectory } from './lock.ts'
import { memoryDisk } from './memory.ts'

export { DiskError, type DiskErrorKind } from './error.ts'
export { memoryDisk } from './memory.ts'

/** The same mode as Consul's. */
const FOLDER_MODE = 0o755
const NOT_ENCRYPTED: DiskEncryption = { keyFile: '', enabled: false }

/**
 * Locks the directory for this process, creating it if needed.
 * @throws DiskError with a message that names the directory
 */
export async function openDisk(
  path: string,
  log: Log,
  encryptionConfig: DiskEncryption = NOT_ENCRYPTED,
): Promise<Disk> {
  const masterKeys = encryptionConfig.keyFile === '' ? [] : await readKeyFile(encryptionConfig.keyFile)
  await prepare(path)
  const lock = await lockDirectory(path)
  const raft = join(path, 'raft')
  let logDisk: LogDisk | undefined
  try {
    const found = await readLayout(path)
    const layout = found ?? { layout: (await exists(join(raft, 'log'))) ? LAYOUT : LAYOUT_FILES_ONLY }
    const save = async (change: Partial<Layout>) => {
      await writeLayout(path, { ...layout, ...change })
      Object.assign(layout, change)
    }
    if (found === undefined) await save({})
    const upgradeLayout = async () => {
      if (layout.layout !== LAYOUT) await save({ layout: LAYOUT })
    }
    const encryption = await openEncryption({
      path,
      config: encryptionConfig,
      masterKeys,
      layout,
      save,
      files: openFiles(path),
      log,
    })
    const { files, sealing } = encryption
    let settled = true
    if (await exists(raft)) {
      const { upgradeLog } = await import('./raft-log-upgrade.ts')
      settled = await upgradeLog({ raft, sealing, upgradeLayout, log })
      if (sealing.cipher !== undefined) settled = (await (await openSnapshots()).refresh()) && settled
    }
    await encryption.settled(settled)

    async function openSnapshots() {
      const folder = join(raft, 'snapshots')
      await makeDataFolder(raft)
      await makeDataFolder(folder)
      const { openSnapshotDisk } = await import('./snapshots.ts')
      return openSnapshotDisk(folder, log, sealing)
    }

    return {
      readFile: files.read,
      writeFile: files.write,
      appendFile: files.append,
      removeFile: files.remove,
      listFiles: files.list,
      sizeOf: async (name) => (await stat(join(path, name))).size,
      usage: () => diskUsage(path),
      async writeArchive(name, archive) {
        const { writeArchiveFile } = await import('./archives.ts')
        await writeArchiveFile(join(path, name), archive, encryption.masterKey())
      },
      async openLog() {
        await recordFirstStart(path)
        await makeDataFolder(raft)
        await upgradeLayout()
        // Imported lazily, because client agents have no Raft log.
        const { openRaftLog } = await import('../log/open.ts')
        logDisk = await openRaftLog(raft, log, sealing.enabled ? sealing.cipher : undefined)
        return logDisk
      },
      openSnapshots,
      changeKeys: encryption.changeKeys,
      async close() {
        await logDisk?.close()
        await files.settled()
        lock.release()
      },
    }
  } catch (error) {
    lock.release()
    throw diskError(`data directory "${path}"`, error)
  }
}

/**
 * Verifies that `openDisk` could open a directory that another process has locked.
 * @returns its files; writes are discarded
 */
export async function checkDisk(path: string, log: Log, { keyFile }: DiskEncryption): Promise<Disk> {
  const masterKeys = keyFile === '' ? [] : await readKeyFile(keyFile)
  await prepare(path)
  const wrapped = (await readLayout(path))?.encryption
  const cipher = wrapped && unwrapKeys(wrapped, masterKeys, `data directory "${path}"`, keyFile)
  const files = sealFiles(openFiles(path), { cipher, enabled: false }, log)
  return { ...memoryDisk(), readFile: files.read, listFiles: files.list }
}

/** Ensures that the directory exists, is writable, and does not belong to a Consul server. */
async function prepare(path: string): Promise<void> {
  const what = `data directory "${path}"`
  try {
    await makeFoldersDurably(path, FOLDER_MODE)
    await access(path, constants.R_OK | constants.W_OK | constants.X_OK)
  } catch (error) {
    throw diskError(what, error)
  }
  await rejectConsulDataDir(path, what)
}

const CONSUL_SERVER_FILES = ['raft/raft.db', 'raft/wal']

/** @throws DiskError `foreign` */
export async function rejectConsulDataDir(path: string, what: string): Promise<void> {
  const isOurs = await exists(join(path, LAYOUT_FILE))
  for (const name of CONSUL_SERVER_FILES) {
    if (!(await exists(join(path, name)))) continue
    const why = isOurs
      ? `has been used by HashiCorp Consul since Proconsul used it (it holds ${name}). To continue with Proconsul's data, move ${name} away`
      : `belongs to a HashiCorp Consul server (it holds ${name}), and Proconsul uses a different format. Convert it with ` +
        `"consul migrate data ${path} NEW_DATA_DIR", or leave it as it is and start with a new data directory`
    throw new DiskError('foreign', `${what} ${why}`)
  }
}

/** Creates the data directory, or a folder in it. @throws DiskError */
export async function makeDataFolder(path: string): Promise<void> {
  try {
    await makeFoldersDurably(path, FOLDER_MODE)
  } catch (error) {
    throw diskError(`folder "${path}"`, error)
  }
}

async function exists(path: string): Promise<boolean> {
  try {
    await stat(path)
    return true
  } catch (error) {
    if (hasCode(error, 'ENOENT') || hasCode(error, 'ENOTDIR')) return false
    throw diskError(`"${path}"`, error)
  }
}
