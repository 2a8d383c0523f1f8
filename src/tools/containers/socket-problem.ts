/** Says why the engine's socket cannot be opened, and what to do. */
import { readFileSync, type Stats, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { codeOf } from '../../base/errno.ts'

export type SocketProblem = keyof typeof SOCKET_PROBLEMS

export const SOCKET_PROBLEMS = {
  missing: 'there is no such socket: start the engine, or name its socket with -engine',
  refused: 'connection refused',
  folder: "this is a folder, which Docker creates for a mount if the host lacks the socket: check the mount's source",
  'stale-mount': 'the host has removed the socket that is mounted here: restart this container to mount the new one',
  mode: "permission denied: run as the socket's owner, or in its group",
  confined:
    'permission denied by SELinux or AppArmor: under SELinux, run this container with --security-opt=label=disable',
} as const

export interface Caller {
  uid: number | undefined
  groups: readonly number[]
  /** Its context in SELinux, or its profile in AppArmor. */
  label: string
}

/** @param path undefined for a TCP address @returns undefined if the error is not about the socket */
export function socketProblem(error: unknown, path: string | undefined): SocketProblem | undefined {
  const code = codeOf(error)
  if (path === undefined) return code === 'ECONNREFUSED' ? 'refused' : undefined
  if (code === 'EACCES') return denialOf(statOf(path), ownCredentials())
  if (code !== 'ENOENT' && code !== 'ECONNREFUSED') return undefined
  // Only a mount keeps a path to a file or folder that has no links left.
  if ([path, dirname(path)].some((each) => statOf(each)?.nlink === 0)) return 'stale-mount'
  if (statOf(path)?.isDirectory()) return 'folder'
  return code === 'ENOENT' ? 'missing' : 'refused'
}

/** @param socket undefined if even its attributes cannot be read */
export function denialOf(socket: Pick<Stats, 'uid' | 'gid' | 'mode'> | undefined, caller: Caller): SocketProblem {
  if (socket === undefined) return caller.label.includes(':container_t:') ? 'confined' : 'mode'
  const writeBit = socket.uid === caller.uid ? 0o200 : caller.groups.includes(socket.gid) ? 0o020 : 0o002
  return (socket.mode & writeBit) === 0 ? 'mode' : 'confined'
}

const statOf = (path: string) => attempt(() => statSync(path))

const ownCredentials = (): Caller => ({
  uid: process.geteuid?.(),
  groups: process.getgroups?.() ?? [],
  label: attempt(() => readFileSync('/proc/self/attr/current', 'utf8')) ?? '',
})
