/**
 * `consul lock`: runs a command while holding a lock or semaphore (locking.ts), and terminates it if the lock is lost.
 */

import { LOCK_KEY } from '../../api/coordination/lock-format.ts'
import type { Consul, Held } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import { type Child, exitError, startChild, terminateChild } from '../child.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, durationFlag, intFlag, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { aborted, interruptible } from '../interrupt.ts'
import { joinPath, makeLock } from '../locking.ts'

const MONITOR_RETRY = 3

export const commands = {
  lock: command({
    usage: 'consul lock [options] prefix child...',
    about:
      'Acquires a lock at a KV prefix, runs a command while holding it, and then releases it. If the lock is lost, the command receives SIGTERM, and SIGKILL after a grace period. The variable CONSUL_LOCK_FENCING_TOKEN gives the command a number that rises with each holder.',
    flags: [
      ...HTTP_FLAGS,
      boolFlag('child-exit-code', 'Exit with 2 when the command failed.'),
      intFlag('monitor-retry', 'Number of consecutive errors to retry while monitoring the lock, one per second.', '3'),
      intFlag('n', 'Maximum number of concurrent holders. More than one creates a semaphore.', '1'),
      stringFlag('name', "Name of the lock's session. Derived from the command by default."),
      boolFlag('pass-stdin', 'Pass standard input to the command.'),
      boolFlag('shell', 'Run the command in a shell, which the SHELL environment variable can override.', 'true'),
      durationFlag('timeout', 'Maximum time to wait for the lock, such as "1s" or "3h". 0 waits forever.'),
      durationFlag('try', 'Deprecated alias of -timeout.'),
      boolFlag('verbose', 'Print progress messages.'),
    ],
    childAt: 1,
    async run(io, flags, args) {
      const limit = flags.n ?? 1
      const timeoutMs = Number(flags.timeout ?? flags.try ?? 0) / NANOS_PER_MS
      const monitorRetries = flags['monitor-retry'] ?? MONITOR_RETRY
      const [rawPrefix = '', ...child] = args
      const prefix = rawPrefix.replace(/^\//, '')
      const failure =
        limit <= 0
          ? 'Lock holder limit must be positive'
          : child.length === 0
            ? 'Key prefix and child command must be specified'
            : timeoutMs < 0
              ? 'Timeout must be positive'
              : monitorRetries < 0
                ? "Number for 'monitor-retry' must be >= 0"
                : undefined
      if (failure !== undefined) return fail(io, failure)
      return withAgent(io, flags, 'Error querying Consul agent', async (consul) => {
        await consul.agent.self()
        const options: LockCommandOptions = {
          prefix,
          child,
          limit,
          timeoutMs: timeoutMs === 0 ? undefined : timeoutMs,
          monitorRetries,
          sessionName: flags.name || `Consul lock for '${child.join(' ')}' at '${prefix}'`.toWellFormed(),
          shell: flags.shell ?? true,
          passStdin: flags['pass-stdin'] ?? false,
          childExitCode: flags['child-exit-code'] ?? false,
          verbose: flags.verbose ?? false,
        }
        return interruptible((signal) => runWithLock(io, consul, options, signal))
      })
    },
  }),
}

interface LockCommandOptions {
  prefix: string
  child: string[]
  limit: number
  timeoutMs: number | undefined
  monitorRetries: number
  sessionName: string
  shell: boolean
  passStdin: boolean
  childExitCode: boolean
  verbose: boolean
}

async function runWithLock(io: Io, consul: Consul, options: LockCommandOptions, signal: AbortSignal): Promise<number> {
  const { prefix, limit, verbose } = options
  const logVerbose = (line: string) => {
    if (verbose) io.out(line)
  }
  // A lock uses the same key as a semaphore's holder list, so that mixing the two is detected as a conflict.
  const path = limit === 1 ? joinPath(prefix, LOCK_KEY) : prefix
  logVerbose(
    limit === 1 ? `Setting up lock at path: ${path}` : `Setting up semaphore (limit ${limit}) at prefix: ${prefix}`,
  )
  if (path === '') return fail(io, 'Lock setup failed: missing prefix')
  const lock = makeLock(consul, { ...options, path })
  logVerbose('Attempting lock acquisition')
  let held: Held | null
  try {
    held = await lock.acquire(signal)
  } catch (error) {
    return fail(io, `Lock acquisition failed: ${lock.describe(error)}`)
  }
  if (held === null) return fail(io, 'Shutdown triggered or timeout during lock acquisition')
  let code = 0
  if (signal.aborted) io.err('Shutdown triggered during lock acquisition')
  else code = await runChild(io, options, held, signal, logVerbose)
  try {
    await held.release()
  } catch (error) {
    return fail(io, `Lock release failed: ${lock.describe(error)}`)
  }
  try {
    logVerbose((await lock.destroy()) ? 'Cleanup succeeded' : 'Cleanup aborted, lock in use')
  } catch (error) {
    return fail(io, `Lock cleanup failed: ${lock.describe(error)}`)
  }
  return options.childExitCode ? code : 0
}

/** @returns 2 if the command failed without being killed, otherwise 0 */
async function runChild(
  io: Io,
  { child: args, shell, passStdin }: LockCommandOptions,
  held: Held,
  shutdown: AbortSignal,
  logVerbose: (line: string) => void,
): Promise<number> {
  logVerbose('Starting handler')
  if (passStdin) logVerbose('Stdin passed to handler process')
  let child: Child
  try {
    // Without a token the variable is unset, so that the child does not take that of an enclosing `consul lock`.
    const env = { ...io.env, CONSUL_LOCK_HELD: 'true', CONSUL_LOCK_FENCING_TOKEN: held.fencingToken?.toString() }
    child = await startChild({ args, shell, env, stdin: passStdin ? 'inherit' : undefined })
  } catch (error) {
    io.err(`Error starting handler: ${messageOf(error)}`)
    logVerbose('Child terminated, releasing lock')
    return 2
  }
  const exited = child.exited.then(exitError)
  const first = await Promise.race([
    exited.then((failure) => ({ kind: 'ended' as const, failure })),
    aborted(held.lost).then(() => ({ kind: 'lost' as const })),
    aborted(shutdown).then(() => ({ kind: 'shutdown' as const })),
  ])
  if (first.kind === 'ended') {
    if (first.failure !== undefined) io.err(`Error running handler: ${first.failure}`)
    logVerbose('Child terminated, releasing lock')
    return first.failure === undefined ? 0 : 2
  }
  logVerbose(first.kind === 'lost' ? 'Lock lost, killing child' : 'Shutdown triggered, killing child')
  await terminateChild(child, logVerbose, (failure) => io.err(`Error running handler: ${failure}`))
  return 0
}
