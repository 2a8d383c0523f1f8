/**
 * Finds Envoy, checks its version, and runs it. The bootstrap configuration contains the token, so Envoy reads it from
 * its standard input, which is a file without a name.
 */

import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, openSync, unlinkSync, writeSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../base/message-of.ts'
import { captureOutput } from '../../host/process/capture.ts'
import { keepInheritanceAcrossExec } from '../../host/process/inheritance.ts'
import { findProgram, isPath, withInheritedDescriptors } from '../../host/process/platform/commands.ts'
import { isWindows } from '../../host/process/platform/os.ts'
import { onSignals } from '../../host/process/platform/signals.ts'
import { isEnvoyTooOld, OLDEST_ENVOY } from '../../model/envoy/version.ts'
import type { Io } from '../command.ts'

const VERSION_LIMITS = { timeoutMs: 60_000, outputBytesMax: 1 << 20 }
/**
 * Flags that show that the user relies on hot restart. Otherwise it is disabled, so that several Envoys can share a
 * host.
 */
const HOT_RESTART = /^--(restart-epoch|hot-restart-version|drain-time-s|parent-shutdown-time-s)(=|$)/
const FORWARDED = ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGUSR1'] as const
const STDIN_ATTEMPTS = 100
const STDIN_RETRY_MS = 10

/** @returns an absolute path */
export async function findEnvoy(name: string, env: Io['env']): Promise<string> {
  // As in Consul.
  if (isWindows) {
    throw new Error('Running Envoy directly is not supported on Windows: write its configuration with -bootstrap')
  }
  const PATH = (env.PATH ?? '').split(delimiter).filter(Boolean).join(delimiter)
  const path = PATH === '' && !isPath(name) ? undefined : await findProgram(name, { PATH })
  if (path !== undefined) return resolve(path)
  const reason = isPath(name) ? 'is not an executable file' : 'is not in $PATH. Install Envoy, or pass -envoy-binary'
  throw new Error(`Couldn't find envoy binary: ${JSON.stringify(name)} ${reason}`)
}

/** @throws Error if Envoy does not run or is too old. An unknown version is only reported. */
export async function checkVersion(binary: string, io: Io): Promise<void> {
  const request = { args: [binary, '--version'], env: io.env, signal: new AbortController().signal, ...VERSION_LIMITS }
  const stdout = await captureOutput(request).catch((error) => {
    throw new Error(`Couldn't get envoy version for compatibility check: ${messageOf(error).trim()}`)
  })
  // The path of the binary, which may contain numbers too, precedes "version:".
  const found = /(?<!\d)\d+\.\d+\.\d+/.exec(stdout.slice(stdout.lastIndexOf('version:') + 1))
  if (found === null) return io.err(`Cannot determine the version of Envoy from ${JSON.stringify(stdout.trim())}`)
  if (!isEnvoyTooOld(found[0])) return
  throw new Error(
    `Envoy version ${found[0]} is not supported: use ${OLDEST_ENVOY} or newer, or pass -ignore-envoy-compatibility`,
  )
}

/**
 * Replaces this process with Envoy. Where Node.js cannot do that, Envoy runs as a child that gets this process's
 * signals.
 * @returns the child's exit code
 */
export async function runEnvoy(
  binary: string,
  args: readonly string[],
  bootstrap: string,
  env: Io['env'],
): Promise<number> {
  const keepHotRestart = args.some((arg) => HOT_RESTART.test(arg) || arg === '--disable-hot-restart')
  const argv = ['--config-path', '/dev/fd/0', ...(keepHotRestart ? [] : ['--disable-hot-restart']), ...args]
  // Of the files that Node.js opens, only the standard streams survive execve.
  const fd = process.execve === undefined ? unnamedFile(bootstrap) : await replaceStdin(bootstrap)
  if (fd === 0 && process.execve !== undefined) {
    keepInheritanceAcrossExec()
    process.execve(binary, [binary, ...argv], env)
  }

  // The arguments may include -token.
  process.title = 'consul connect envoy'
  const child = spawn(binary, argv, { env, stdio: withInheritedDescriptors([fd, 'inherit', 'inherit']) })
  onSignals(FORWARDED, (signal) => child.kill(signal))
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals]
  return code ?? 128 + constants.signals[signal]
}

/**
 * Node.js has no dup2, but a new file gets the lowest free descriptor. Another thread may take that first, for a moment.
 * @returns the file's descriptor, which is 0 unless that thread keeps it
 */
async function replaceStdin(content: string): Promise<number> {
  closeSync(0)
  for (let attempt = 1; ; attempt++) {
    const fd = unnamedFile(content)
    if (fd === 0 || attempt === STDIN_ATTEMPTS) return fd
    closeSync(fd)
    await sleep(STDIN_RETRY_MS)
  }
}

/** The file is unlinked before it is written, and is in memory if the system has /dev/shm. @returns its descriptor */
function unnamedFile(content: string): number {
  let failure: unknown
  for (const folder of ['/dev/shm', tmpdir()]) {
    const path = join(folder, `envoy-bootstrap-${randomUUID()}`)
    let fd: number | undefined
    try {
      fd = openSync(path, 'wx+', 0o600)
      unlinkSync(path)
      // Explicit positions leave the offset at 0, which matters where /dev/fd duplicates the descriptor.
      const bytes = Buffer.from(content)
      for (let at = 0; at < bytes.length;) at += writeSync(fd, bytes, at, bytes.length - at, at)
      return fd
    } catch (error) {
      if (fd !== undefined) closeSync(fd)
      failure = error
    }
  }
  throw new Error(
    `Cannot pass the bootstrap configuration to Envoy: ${messageOf(failure)}. Set TMPDIR to a writable directory`,
  )
}
