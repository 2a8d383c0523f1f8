/**
 * Ends the job of a `consul lock`, or the agents of `consul cluster demo`, when that command can no longer do so
 * itself, because it was killed, has crashed or is stopped.
 *
 * The watchdog is a helper process in a session of its own, so that no signal to the terminal's process group reaches
 * it. Its standard input carries one line per second, which describes the job's process tree. When the input ends or
 * falls silent, it reports that on its standard output and terminates the tree.
 */
import { spawn } from 'node:child_process'
import type { Readable } from 'node:stream'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import { helperCommand, helperEnvironment, isHelperProcess } from './helper-process.ts'
import { isWindows } from './platform/os.ts'
import { processTree, type TreeSpec } from './platform/process-tree.ts'
import { ignoreSignals, STOP_SIGNALS, UNUSED_SIGNALS } from './platform/signals.ts'
import { terminateTree } from './terminate.ts'
import { WATCHDOG } from './watchdog-name.ts'

const HEARTBEAT_MS = 1_000
/**
 * The session may end just as the silence begins. With the grace period before SIGKILL, the job is then gone a second
 * before the default lock delay of 15 s lets the next holder start.
 */
export const SILENCE_MS_MAX = 9_000

/** The argument of a watchdog that waits for the end of its input, however long that is silent. */
const TOLERATE_SILENCE = '-tolerate-silence'

export interface Watchdog {
  /** Sets the tree to terminate. */
  guard(tree: TreeSpec): void
  /** Ends the watchdog, and leaves the tree alone. @returns whether it had begun to terminate the tree */
  dismiss(): Promise<boolean>
}

/**
 * @param onFailure called if the watchdog cannot start, or exits early
 * @param toleratesSilence lets the tree live on while this process is stopped
 */
export function startWatchdog(onFailure: (reason: string) => void, { toleratesSilence = false } = {}): Watchdog {
  // There, the system ends a child with its parent, and its descendants cannot be found afterwards.
  if (isWindows) return { guard() {}, dismiss: async () => false }
  const [program, args] = helperCommand(WATCHDOG, import.meta.url)
  const child = spawn(program, toleratesSilence ? [...args, TOLERATE_SILENCE] : args, {
    stdio: ['pipe', 'pipe', 'ignore'],
    // The user's OpenSSL configuration could keep Node.js from starting.
    env: { ...helperEnvironment(), OPENSSL_CONF: undefined },
    detached: true,
  })
  let tree: TreeSpec = {}
  let hasFired = false
  let isDismissed = false
  // The streams are missing if no descriptors were left for them.
  const beat = () => void child.stdin?.write(`${JSON.stringify(tree)}\n`)
  const heartbeat = setInterval(beat, HEARTBEAT_MS).unref()
  child.stdin?.on('error', () => {})
  child.stdout?.on('data', () => {
    hasFired = true
  })
  const closed = new Promise<string>((resolve) => {
    child.on('error', (error) => resolve(messageOf(error)))
    child.once('close', (code, signal) => resolve(`it exited with ${signal ?? `code ${code}`}`))
  }).then((reason) => {
    clearInterval(heartbeat)
    if (!isDismissed && !hasFired) onFailure(reason)
  })
  return {
    guard(guarded) {
      tree = guarded
      beat()
    },
    async dismiss() {
      isDismissed = true
      child.kill('SIGKILL')
      await closed
      return hasFired
    },
  }
}

/** Resolves with the last complete line when the input has ended, or was silent for too long. */
export function lastHeartbeat(input: Readable, silenceMsMax = SILENCE_MS_MAX): Promise<string | undefined> {
  return new Promise((resolve) => {
    let last: string | undefined
    let partial = ''
    let silence: NodeJS.Timeout | undefined
    const finish = () => {
      clearTimeout(silence)
      resolve(last)
    }
    const restartTimer = () => {
      clearTimeout(silence)
      if (silenceMsMax === Number.POSITIVE_INFINITY) return
      // If this process was paused too, a heartbeat may be waiting. The event loop reads it before the second timer.
      silence = setTimeout(() => {
        silence = setTimeout(finish, 1)
      }, silenceMsMax)
    }
    restartTimer()
    input.setEncoding('utf8').on('end', finish).on('error', finish)
    input.on('data', (text: string) => {
      const lines = (partial + text).split('\n')
      partial = lines.pop() ?? ''
      last = lines.at(-1) ?? last
      restartTimer()
    })
  })
}

async function serve(): Promise<void> {
  // Without "consul", so that `killall -9 consul` spares it.
  process.title = WATCHDOG
  // A service manager signals every process of a unit.
  ignoreSignals([...UNUSED_SIGNALS, ...STOP_SIGNALS, 'SIGHUP', 'SIGQUIT'])
  const silenceMsMax = process.argv[3] === TOLERATE_SILENCE ? Number.POSITIVE_INFINITY : SILENCE_MS_MAX
  const tree: TreeSpec = JSON.parse((await lastHeartbeat(process.stdin, silenceMsMax)) ?? '{}')
  // Fails if the parent is gone.
  attempt(() => process.getBuiltinModule('node:fs').writeSync(1, 'terminating\n'))
  await terminateTree(processTree(tree))
  process.exit(0)
}

if (isHelperProcess(WATCHDOG, import.meta.url)) void serve()
