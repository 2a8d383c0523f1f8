/**
 * Keeps Consul from starting on a server's data that a take-over has made stale, whatever its path or unit. Consul reads
 * `raft/peers.json` before it starts Raft, and exits if that is not JSON (agent/consul/server.go). Deleting the file
 * makes the data usable again.
 */
import { existsSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { writeFileDurably } from '../disk/files.ts'
import { syncFolder } from '../process/platform/files.ts'

export const GUARD_FILE = 'raft/peers.json'
/** An operator's file for an outage recovery that is pending. */
const SAVED_FILE = `${GUARD_FILE}.before-proconsul`
/** Without it, Consul deletes `peers.json` unread. */
const INFO_FILE = 'raft/peers.info'
const FIRST_LINE = 'Proconsul has taken this server over, and Consul would vote with stale data.\n'
const TEXT = `${FIRST_LINE}This file is not JSON, so that Consul does not start here. To return to Consul, see
"consul migrate go-back -h". Delete this file yourself only if all servers return to their old data together.
`

export function isGuarded(folder: string): boolean {
  return attempt(() => readFileSync(join(folder, GUARD_FILE), 'utf8').startsWith(FIRST_LINE)) === true
}

export async function addGuard(folder: string): Promise<void> {
  if (isGuarded(folder) || !existsSync(join(folder, 'raft'))) return
  if (existsSync(join(folder, GUARD_FILE))) renameSync(join(folder, GUARD_FILE), join(folder, SAVED_FILE))
  if (!existsSync(join(folder, INFO_FILE))) await writeFileDurably(join(folder, INFO_FILE), new Uint8Array())
  await writeFileDurably(join(folder, GUARD_FILE), Buffer.from(TEXT))
}

export async function removeGuard(folder: string): Promise<void> {
  if (!existsSync(join(folder, 'raft'))) return
  if (isGuarded(folder)) rmSync(join(folder, GUARD_FILE))
  if (existsSync(join(folder, SAVED_FILE)) && !existsSync(join(folder, GUARD_FILE)))
    renameSync(join(folder, SAVED_FILE), join(folder, GUARD_FILE))
  await syncFolder(join(folder, 'raft'))
}
