/** What `consul migrate take-over` and `go-back` need while they run, and the lock that makes them take turns. */
import { mkdirSync } from 'node:fs'
import { makeLog } from '../../base/logging/log.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Io } from '../../cli/command.ts'
import type { HttpFlagValues } from '../../cli/http-flags.ts'
import { interruptible } from '../../cli/interrupt.ts'
import { readToken } from '../../client/credentials.ts'
import { DiskError } from '../../host/disk/error.ts'
import { lockDirectory } from '../../host/disk/lock.ts'
import type { Host } from '../../host/host.ts'
import { nodeHost } from '../../host/node.ts'
import { LOCK_FOLDER } from './paths.ts'

export interface Options {
  io: Io
  http: HttpFlagValues
  force: boolean
  timeoutMs: Millis
}

export interface Session extends Options {
  host: Host
  token: string | undefined
  /** Aborts on Ctrl-C, SIGTERM and the end of the terminal. */
  signal: AbortSignal
}

export const quietHost = () =>
  nodeHost(
    makeLog(
      'migrate',
      () => {},
      () => 'error',
    ),
  )

export async function inSession(options: Options, run: (session: Session) => Promise<number>): Promise<number> {
  const { io, http } = options
  const tokenFile = http['token-file']
  const token = readToken({ ...(http.token && { token: http.token }), ...(tokenFile && { tokenFile }) }, io.env)
  mkdirSync(LOCK_FOLDER, { recursive: true, mode: 0o700 })
  const lock = await lockDirectory(LOCK_FOLDER).catch((error: unknown) => {
    throw error instanceof DiskError && error.kind === 'in-use' ? new Error('another migration is running') : error
  })
  const writeOrDrop = (write: (line: string) => void) => (line: string) => {
    try {
      write(line)
    } catch {
      // The work must go on when the terminal is gone.
    }
  }
  const safeIo = { ...io, out: writeOrDrop(io.out), err: writeOrDrop(io.err) }
  try {
    return await interruptible((signal) => run({ ...options, io: safeIo, host: quietHost(), token, signal }))
  } finally {
    lock.release()
  }
}
