/**
 * `consul lock`: runs a command while holding a lock or semaphore (locking.ts), and terminates it if the lock is lost.
 * If this process is killed or stopped, its watchdog (host/process/watchdog.ts) terminates the command instead.
 */

import { LOCK_KEY, LockConflict } from '../../api/coordination/lock-format.ts'
import type { Consul, Held } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import type { Watchdog } from '../../host/process/watchdog.ts'
import { SILENCE_MS_MAX, startWatchdog } from '../../host/process/watchdog.ts'
import { type Child, exitError, startChild, terminateChild } from '../child.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, durationFlag, intFlag, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { aborted, awaitGroupSignal, HANGUP_EXIT_CODE, interruptible } from '../interrupt.ts'
import { conflictAdvice } from '../lock-advice.ts'
import { joinPath, makeLock } from '../locking.ts'
import { isRemote, NoRemoteSession, remoteSessions } from '../remote-session.ts'
import { errorOfResponse } from '../response-error.ts'

const MONITOR_RETRY = 3
/** A POSIX shell's exit codes for a program that is not executable, and one that does not exist. */
const SHELL_START_FAILURES = [126, 127]

export const commands = {
  lock: command({
    usage: 'consul lock [options] prefix child...',
    about:
      'Acquires a lock at a KV prefix, runs a command while holding it, and then releases it. If the lock is lost, the command receives SIGTERM, and SIGKILL after a grace period, and the exit code is 1. The variable CONSUL_LOCK_FENCING_TOKEN gives the command a number that rises with each holder.',
    flags: [
      ...HTTP_FLAGS,
      boolFlag('child-exit-code', 'Exit with 2 when the command failed.'),
      intFlag('monitor-retry', 'Number of consecutive errors to retry while monitoring the lock, one per second.', '3'),
      intFlag('n', 'Maximum number of concurrent holders. More than one creates a semaphore.', '1'),
      stringFlag('name', "Name of the lock's session. Derived from the prefix by default."),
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
        // This only checks that the agent responds. Unlike in Consul, a lock needs no agent:read.
        await consul.agent.self().catch((error: unknown) => {
          if (errorOfResponse(error)?.code !== 'permission-denied') throw error
        })
        const { datacenter } = flags
        const options: LockCommandOptions = {
          remote: datacenter && (await isRemote(consul, datacenter)) ? datacenter : undefined,
          prefix,
          child,
          limit,
          timeoutMs: timeoutMs === 0 ? undefined : timeoutMs,
          monitorRetries,
          // Others can read the name, and any word of the command may be a password.
          sessionName: flags.name || `Consul lock at '${prefix}'`.toWellFormed(),
          shell: flags.shell ?? true,
          passStdin: flags['pass-stdin'] ?? false,
          childExitCode: flags['child-exit-code'] ?? false,
          verbose: flags.verbose ?? false,
        }
        const job: Job = { child: undefined, hangUp: undefined }
        return interruptible(
          (signal) => runWithLock(io, consul, options, job, signal),
          (hangUp) => {
            if (job.child === undefined) return hangUp()
            // The command decides: it may take the signal as a request to reload.
            job.hangUp = hangUp
            job.child.kill('SIGHUP')
          },
        )
      })
    },
  }),
}

interface LockCommandOptions {
  /** The lock's datacenter, unless it is the agent's own. */
  remote: string | undefined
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

/** What the handler of SIGHUP shares with the code that runs the command. */
interface Job {
  /** Set while the command runs. */
  child: Child | undefined
  /** Set once SIGHUP has been forwarded. Makes this process end by that signal too. */
  hangUp: (() => void) | undefined
}

async function runWithLock(
  io: Io,
  consul: Consul,
  options: LockCommandOptions,
  job: Job,
  signal: AbortSignal,
): Promise<number> {
  const { prefix, limit, verbose, remote } = options
  const logVerbose = (line: string) => {
    if (verbose) io.out(line)
  }
  // A lock uses the same key as a semaphore's holder list, so that mixing the two is detected as a conflict.
  const path = limit === 1 ? joinPath(prefix, LOCK_KEY) : prefix
  logVerbose(
    limit === 1 ? `Setting up lock at path: ${path}` : `Setting up semaphore (limit ${limit}) at prefix: ${prefix}`,
  )
  if (path === '') return fail(io, 'Lock setup failed: missing prefix')
  const lock = makeLock(
    { kv: consul.kv, session: remote ? remoteSessions(consul, remote) : consul.session },
    { ...options, path },
  )
  logVerbose('Attempting lock acquisition')
  let held: Held | null
  try {
    held = await lock.acquire(signal)
  } catch (error) {
    if (error instanceof NoRemoteSession) {
      io.err(`Lock acquisition failed: failed to create session: ${messageOf(error.cause)}`)
      return fail(io, error.message)
    }
    io.err(`Lock acquisition failed: ${lock.describe(error)}`)
    // If the advice cannot be worked out, the error stands alone.
    const advice = error instanceof LockConflict && (await conflictAdvice(consul, prefix, limit).catch(() => undefined))
    if (advice) io.err(advice)
    return 1
  }
  if (held === null) return fail(io, 'Shutdown triggered or timeout during lock acquisition')
  const code = signal.aborted
    ? fail(io, 'Shutdown triggered during lock acquisition')
    : await runGuarded(io, options, { held, job, shutdown: signal, logVerbose })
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
  return code
}

interface Run {
  held: Held
  job: Job
  shutdown: AbortSignal
  logVerbose(line: string): void
}

/**
 * Runs the command under a watchdog. After an exception the watchdog stays, and ends the command when this process
 * exits.
 * @returns the exit code
 */
async function runGuarded(io: Io, options: LockCommandOptions, run: Run): Promise<number> {
  const watchdog = startWatchdog((reason) =>
    io.err(`Warning: the command will keep running if this process is killed, because the watchdog failed: ${reason}`),
  )
  const child = await startJob(io, options, run, watchdog)
  const outcome = child === undefined ? 'not-started' : await superviseJob(io, child, options, run)
  if (await watchdog.dismiss()) {
    // The watchdog may not have finished.
    if (child !== undefined) await terminateChild(child)
    const seconds = SILENCE_MS_MAX / 1000
    return fail(io, `The command was terminated because this process was stopped or stalled for ${seconds}s`)
  }
  if (outcome === 'lock-lost') return fail(io, 'The command was terminated because the lock was lost')
  if (outcome !== 'done' && options.childExitCode) return 2
  return outcome === 'not-started' ? 1 : 0
}

/** @returns undefined if the command cannot be started */
async function startJob(
  io: Io,
  { child: args, shell, passStdin }: LockCommandOptions,
  { held, logVerbose }: Run,
  watchdog: Watchdog,
): Promise<Child | undefined> {
  logVerbose('Starting handler')
  if (passStdin) logVerbose('Stdin passed to handler process')
  const env = {
    ...io.env,
    CONSUL_LOCK_HELD: 'true',
    CONSUL_LOCK_SESSION: held.session,
    // Without a token the variable is unset, so that the child does not take that of an enclosing `consul lock`.
    CONSUL_LOCK_FENCING_TOKEN: held.fencingToken?.toString(),
  }
  const guard = { watchdog, variable: 'CONSUL_LOCK_SESSION' }
  try {
    return await startChild({ args, shell, env, stdin: passStdin ? 'inherit' : undefined, guard })
  } catch (error) {
    io.err(`Error starting handler: ${messageOf(error)}`)
    logVerbose('Child terminated, releasing lock')
    return undefined
  }
}

/** A command that was terminated for a requested shutdown is `done`. */
type Outcome = 'done' | 'failed' | 'not-started' | 'lock-lost'

async function superviseJob(
  io: Io,
  child: Child,
  { shell }: LockCommandOptions,
  { held, job, shutdown, logVerbose }: Run,
): Promise<Outcome> {
  const reportFailure = (failure: string) => io.err(`Error running handler: ${failure}`)
  job.child = child
  const first = await Promise.race([
    child.exited.then(async (status) => {
      await awaitGroupSignal(status.signal, shutdown)
      return { kind: 'ended' as const, status }
    }),
    aborted(held.lost).then(() => ({ kind: 'lost' as const })),
    aborted(shutdown).then(() => ({ kind: 'shutdown' as const })),
  ])
  job.child = undefined
  if (first.kind !== 'ended') {
    logVerbose(first.kind === 'lost' ? 'Lock lost, killing child' : 'Shutdown triggered, killing child')
    await terminateChild(child, logVerbose, reportFailure)
    return first.kind === 'lost' ? 'lock-lost' : 'done'
  }
  const { code, signal } = first.status
  // A shell that traps the signal, or whose last command died of it, reports it in its exit code.
  if (signal === 'SIGHUP' || code === HANGUP_EXIT_CODE) job.hangUp?.()
  // A command that finishes may leave processes behind on purpose. One that a signal has ended leaves its unfinished
  // work, whatever exit code its trap reports.
  const wasSignaled = signal !== null || shutdown.aborted || job.hangUp !== undefined
  if (wasSignaled) await terminateChild(child)
  const failure = exitError(first.status)
  if (failure !== undefined) reportFailure(failure)
  logVerbose('Child terminated, releasing lock')
  if (shell && SHELL_START_FAILURES.includes(code ?? 0)) return 'not-started'
  return failure === undefined ? 'done' : 'failed'
}
