/**
 * The child process in which a command that runs as root acts as the agent's user. It starts as root, since that user
 * may be unable to read this program, gives up root's rights for good, runs one task, and exits. The kernel lets no user
 * trace a process that has changed its IDs, so its replies are this program's own.
 */
import { messageOf } from '../../base/message-of.ts'
import { DiskError, hasCode } from '../../host/disk/error.ts'
import type { User } from '../../host/process/accounts.ts'
import { helperCommand, isHelperProcess } from '../../host/process/helper-process.ts'
import { USER_HELPER } from './name.ts'
import { TASKS, type TaskName } from './tasks.ts'

export interface TaskRequest {
  /** Undefined keeps the IDs of the parent. */
  user: Required<User> | undefined
  task: TaskName
  input: unknown
}

export type TaskReply =
  | { kind: 'ready' }
  | { kind: 'progress'; line: string }
  | { kind: 'result'; value: unknown }
  | { kind: 'error'; message: string; isDenied?: boolean }

export const userHelperCommand = () => helperCommand(USER_HELPER, import.meta.url)

function becomeUser({ uid, gid, groups }: Required<User>): void {
  process.setgroups?.(groups)
  process.setgid?.(gid)
  process.setuid?.(uid)
  if (process.getuid?.() !== uid || process.geteuid?.() !== uid) throw new Error(`failed to become user ${uid}`)
}

async function serve({ user, task, input }: TaskRequest): Promise<TaskReply> {
  const print = (line: string) => void process.send?.({ kind: 'progress', line } satisfies TaskReply)
  try {
    if (user !== undefined) becomeUser(user)
    return { kind: 'result', value: await TASKS[task](input as never, print) }
  } catch (error) {
    const isDenied = error instanceof DiskError ? error.kind === 'permission' : hasCode(error, 'EACCES')
    return { kind: 'error', message: messageOf(error), isDenied }
  }
}

if (isHelperProcess(USER_HELPER, import.meta.url)) {
  // The work must not go on after the command has been killed.
  process.once('disconnect', () => process.kill(process.pid, 'SIGKILL'))
  process.once('message', async (request: TaskRequest) => process.send?.(await serve(request)))
  process.send?.({ kind: 'ready' } satisfies TaskReply)
}
