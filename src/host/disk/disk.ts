/**
 * The data directory: whose it is, who may use it now, and what lies where.
 *
 *   proconsul.lock, proconsul.pid   held by the agent that uses the directory
 *   proconsul.json                  the number of this layout, and the keys of what is encrypted (layout.ts)
 *   node-id, services/, checks/     small files, by the names that Consul gives them
 *   serf/local.*, serf/remote.*     gossip: the keyring and the snapshot of each pool, in Serf's own formats
 *   raft/log/                       the Raft log (log/log.ts)
 *   raft/snapshots/NAME/            snapshots of the state (snapshots.ts)
 *
 * The layout of the Raft log and of snapshots is our own. A directory of a server of HashiCorp Consul is refused, never changed:
 * `consul migrate data` makes one of ours from it (consul-data). A client agent has no such parts, and can take either's.
 */
import { constants } from 'node:fs'
import { access, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Log } from '../../base/log.ts'
import { openEncryption } from '../encryption/encryption.ts'
import { readKeyFile } from '../encryption/key-file.ts'
import type { Disk, DiskEncryption, LogDisk } from '../host.ts'
import { DiskError, diskError, hasCode } from './error.ts'
import { makeFoldersDurably, openFiles } from './files.ts'
import { LAYOUT, LAYOUT_FILE, LAYOUT_OF_FILES, type Layout, readLayout, writeLayout } from './layout.ts'
import { lockDirectory } from './lock.ts'

export { DiskError, type DiskFault } from './error.ts'
export { memoryDisk } from './memory.ts'

/** As Consul makes them. */
const FOLDER_MODE = 0o755
const NOT_ENCRYPTED: DiskEncryption = { keyFile: '', enabled: false }

/**
 * Takes the directory for this process alone, making it if need be.
 * @throws DiskError with a message that names the directory
 */
export async function openDisk(path: string, log: Log, wanted: DiskEncryption = NOT_ENCRYPTED): Promise<Disk> {
  const masters = wanted.keyFile === '' ? [] : await readKeyFile(wanted.keyFile)
  await prepare(path)
  const lock = await lockDirectory(path)
  const raft = join(path, 'raft')
  let logDisk: LogDisk | undefined
  try {
    const found = await readLayout(path)
    const layout = found ?? { layout: (await exists(join(raft, 'log'))) ? LAYOUT : LAYOUT_OF_FILES }
    const save = async (change: Partial<Layout>) => {
      await writeLayout(path, { ...layout, ...change })
      Object.assign(layout, change)
    }
    if (found === undefined) await save({})
    const raise = async () => {
      if (layout.layout !== LAYOUT) await save({ layout: LAYOUT })
    }
    const encryption = await openEncryption({ path, wanted, masters, layout, save, files: openFiles(path), log })
    const { files, sealing } = encryption
    let settled = true
    if (await exists(raft)) {
      const { settleLog } = await import('./raft-log-place.ts')
      settled = await settleLog({ raft, sealing, raise, log })
      if (sealing.vault !== undefined) settled = (await (await openSnapshots()).refresh()) && settled
    }
    await encryption.settled(settled)

    async function openSnapshots() {
      const folder = join(raft, 'snapshots')
      await makeFolder(raft)
      await makeFolder(folder)
      const { openSnapshotDisk } = await import('./snapshots.ts')
      return openSnapshotDisk(folder, log, sealing)
    }

    return {
      readFile: files.read,
      writeFile: files.write,
      appendFile: files.append,
      removeFile: files.remove,
      listFiles: files.list,
      async openLog() {
        await makeFolder(raft)
        await raise()
        // Loaded here: a client agent keeps files alone.
        const { openRaftLog } = await import('../log/open.ts')
        logDisk = await openRaftLog(raft, log, sealing.on ? sealing.vault : undefined)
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

/** There, a directory, ours to read and write, and not another program's. */
async function prepare(path: string): Promise<void> {
  const what = `data directory "${path}"`
  try {
    await makeFoldersDurably(path, FOLDER_MODE)
    await access(path, constants.R_OK | constants.W_OK | constants.X_OK)
  } catch (error) {
    throw diskError(what, error)
  }
  await refuseConsuls(path, what)
}

const OF_SERVERS = ['raft/raft.db', 'raft/wal']

async function refuseConsuls(path: string, what: string): Promise<void> {
  const isOurs = await exists(join(path, LAYOUT_FILE))
  for (const name of OF_SERVERS) {
    if (!(await exists(join(path, name)))) continue
    const why = isOurs
      ? `has been used by HashiCorp Consul since Proconsul used it (it holds ${name}). To go on with what Proconsul had, move ${name} away`
      : `belongs to a HashiCorp Consul server (it holds ${name}), and Proconsul keeps a format of its own. Make one from it with ` +
        `"consul migrate data ${path} NEW_DATA_DIR", or keep it as it is and start on a new directory`
    throw new DiskError('foreign', `${what} ${why}`)
  }
}

async function makeFolder(path: string): Promise<void> {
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
