/** The rights of a user of this system, for a child process that acts as that user. */
import { spawnSync } from 'node:child_process'
import type { Millis } from '../../base/text/units.ts'
import { isMac } from './platform/os.ts'

const LOOK_UP_MS_MAX: Millis = 30_000
/** macOS gives a process at most 16 groups, although an account may have more. */
const GROUPS_MAX = isMac ? 16 : undefined
const NOBODY_ID = 65_534

export interface User {
  uid: number
  gid: number
  /** The supplementary groups. By default, those of the user's account. */
  groups?: number[]
}

export const NOBODY: User = { uid: NOBODY_ID, gid: NOBODY_ID, groups: [] }

export const isRoot = () => process.getuid?.() === 0

/** @returns the account's groups, the primary one first; none if the ID has no account */
export function groupsOf(uid: number): number[] {
  const { status, stdout } = spawnSync('id', ['-G', String(uid)], { encoding: 'utf8', timeout: LOOK_UP_MS_MAX })
  return status === 0 ? (stdout.match(/\d+/g) ?? []).slice(0, GROUPS_MAX).map(Number) : []
}

/** The owner of a file need not be in its group: `chown consul DIR` leaves that of root. */
export function userOwning({ uid, gid }: Pick<User, 'uid' | 'gid'>): User {
  const groups = groupsOf(uid)
  return { uid, gid: groups[0] ?? (gid === 0 && uid !== 0 ? NOBODY_ID : gid), groups }
}
