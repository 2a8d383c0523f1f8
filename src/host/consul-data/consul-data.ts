/** Read-only access to the data directory of a HashiCorp Consul agent. */
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { DiskError, diskError, hasCode } from '../disk/error.ts'
import { LAYOUT_FILE } from '../disk/layout.ts'
import { lockHolderOf, userOf } from './in-use.ts'
import { type ConsulLog, openRaftDb } from './raft-db.ts'
import { openRaftWal } from './raft-wal.ts'
import { type ConsulSnapshot, listSnapshots } from './snapshots.ts'

export type { ConsulLog } from './raft-db.ts'
export type { ConsulSnapshot } from './snapshots.ts'

const RAFT_DB = 'raft/raft.db'
const RAFT_WAL = 'raft/wal/wal-meta.db'
/** Every agent's data directory has at least one of these. */
const AGENT_FILES = ['node-id', 'serf', 'raft']
/** These change while an agent runs. */
const VOLATILE_FILES = [RAFT_DB, RAFT_WAL, 'serf/local.snapshot', 'serf/remote.snapshot']

export interface ConsulData {
  /** Top-level files and directories. */
  names: readonly string[]
  /** @returns undefined if the file does not exist */
  read(name: string): Promise<Buffer | undefined>
  /** Lists only files, not directories. */
  list(folder: string): Promise<string[]>
  snapshots(): Promise<ConsulSnapshot[]>
  /** @returns undefined if the agent was never a server */
  openLog(): Promise<ConsulLog | undefined>
  /** @throws DiskError if an agent has modified the directory since it was opened */
  assertUnchanged(): Promise<void>
}

export function inUseError(path: string, how: string): DiskError {
  return new DiskError('in-use', `data directory "${path}" is in use ${how}: stop the agent first`)
}

/**
 * @param isSearched the caller has found no process with a file open in it
 * @throws DiskError if it is not a Consul data directory or is in use
 */
export async function openConsulData(path: string, isSearched = false): Promise<ConsulData> {
  const what = `data directory "${path}"`
  const guarded = async <T>(run: () => Promise<T>): Promise<T> => {
    try {
      return await run()
    } catch (error) {
      throw hasCode(error, 'ENOENT') ? new DiskError('io', `${what}: no such directory`) : diskError(what, error)
    }
  }
  const names = await guarded(() => readdir(path))
  if (names.includes(LAYOUT_FILE)) throw new DiskError('foreign', `${what} already belongs to Proconsul`)
  if (!AGENT_FILES.some((name) => names.includes(name))) {
    throw new DiskError('foreign', `${what} does not belong to an agent: it has none of ${AGENT_FILES.join(', ')}`)
  }
  const locked = [join(path, RAFT_DB), join(path, RAFT_WAL)]
  const user = await guarded(() => (isSearched ? lockHolderOf(locked) : userOf(path, locked)))
  if (user !== undefined) throw inUseError(path, user)
  const before = await fingerprint()

  async function fingerprint(): Promise<string> {
    const found = VOLATILE_FILES.map((name) => stat(join(path, name)).catch(() => undefined))
    return (await Promise.all(found)).map((each) => `${each?.ino} ${each?.size} ${each?.mtimeMs}`).join()
  }

  async function exists(name: string): Promise<boolean> {
    try {
      await stat(join(path, name))
      return true
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return false
      throw diskError(`file "${join(path, name)}"`, error)
    }
  }

  async function read(name: string): Promise<Buffer | undefined> {
    try {
      return await readFile(join(path, name))
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return undefined
      throw diskError(`file "${join(path, name)}"`, error)
    }
  }

  return {
    names,
    read,
    async list(folder) {
      const found = await readdir(join(path, folder), { withFileTypes: true }).catch((error: unknown) => {
        if (hasCode(error, 'ENOENT')) return []
        throw diskError(`folder "${join(path, folder)}"`, error)
      })
      return found.filter((each) => each.isFile() && !each.name.endsWith('.tmp')).map(({ name }) => name)
    },
    snapshots: () => listSnapshots(join(path, 'raft', 'snapshots')),
    async openLog() {
      // If both a BoltDB log and a WAL exist, Consul uses BoltDB.
      if (await exists(RAFT_DB)) return openRaftDb(join(path, RAFT_DB))
      return (await exists(RAFT_WAL)) ? openRaftWal(join(path, 'raft', 'wal')) : undefined
    },
    async assertUnchanged() {
      if ((await fingerprint()) !== before) throw inUseError(path, 'by an agent, which has changed it meanwhile')
    },
  }
}
