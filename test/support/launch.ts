/**
 * The launcher of all tests and benchmarks. It starts an agent process of this checkout, of another one or of Consul,
 * captures its output, waits for it and stops it. Callers choose the configuration, with ports from ports.ts, and what
 * counts as ready.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pollPauseMs } from './until.ts'

export const ROOT = resolve(import.meta.dirname, '../..')
export const CONSUL = resolve(ROOT, 'bin/consul')

const TIMEOUT_MS = 60_000
const POLL_MS = 10
/** How long a child of an exited process may keep its pipes open. */
const PIPES_MS = 5000
/** Maximum length of the output that is included in an error. */
const TAIL_CHARS_MAX = 20_000

export interface LaunchOptions {
  /** The whole environment; defaults to that of this process. */
  env?: NodeJS.ProcessEnv
  /** Opens file descriptor 3 as a pipe, or as the IPC channel of a Node.js program. */
  channel?: 'pipe' | 'ipc'
  /** Keeps only the end of the output; defaults to all of it. */
  outputCharsMax?: number
}

export interface LaunchAgentOptions extends LaunchOptions {
  /** Wraps the command, e.g. to run it in a network namespace. */
  within?(command: string, args: string[]): { command: string; args: string[] }
}

/**
 * @param program the command line before `agent`: `CONSUL`, another command, or Node.js with its arguments
 * @param flags the arguments after `agent`
 */
export function launchAgent(
  program: string | [string, ...string[]],
  flags: string[],
  options: LaunchAgentOptions = {},
): Launched {
  const [binary, ...words] = typeof program === 'string' ? [program] : program
  // Outside dev mode, Consul would contact HashiCorp to check for updates.
  const all = [...words, 'agent', ...flags, ...(binary === CONSUL ? [] : ['-hcl=disable_update_check = true'])]
  const { command, args } = options.within?.(binary, all) ?? { command: binary, args: all }
  return new Launched(command, args, options)
}

const running = new Set<Launched>()
process.once('exit', () => {
  for (const launched of running) void launched.kill()
})

/** A process that runs until it is killed, at the latest when this one exits. Its functions need no `this`. */
export class Launched {
  readonly child: ChildProcess
  /** Resolves with its exit code or the signal that killed it, once all its output has arrived. */
  readonly exited: Promise<number | NodeJS.Signals>
  /** Called when there is more output, and when no more will come. */
  readonly #listeners = new Set<() => void>()
  #output = ''
  #closed = false

  constructor(command: string, args: string[], { env, channel, outputCharsMax }: LaunchOptions = {}) {
    const child = spawn(command, args, { env, stdio: ['ignore', 'pipe', 'pipe', ...(channel ? [channel] : [])] })
    this.child = child
    running.add(this)
    const record = (data: Buffer | Error) => {
      this.#output += data
      if (outputCharsMax !== undefined) this.#output = this.#output.slice(-outputCharsMax)
      for (const listener of this.#listeners) listener()
    }
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', record)
    child.on('error', record)
    child.once('exit', () => {
      // The immediate lets pending output be read first if this process has stalled.
      const timer = setTimeout(() => setImmediate(closePipes, child), PIPES_MS).unref()
      child.once('close', () => clearTimeout(timer))
    })
    this.exited = new Promise((done) =>
      child.once('close', (code, signal) => {
        running.delete(this)
        this.#closed = true
        done(code ?? signal!)
        for (const listener of this.#listeners) listener()
      }),
    )
  }

  /** Its stdout and stderr so far. */
  readonly output = (): string => this.#output

  readonly hasExited = (): boolean => this.child.exitCode !== null || this.child.signalCode !== null

  /**
   * Resolves when its output matches. Output travels separately from HTTP responses and may arrive after them. Rejects
   * if the process exits or a minute passes first.
   */
  readonly printed = (pattern: RegExp): Promise<void> =>
    new Promise((done, fail) => {
      const check = (late = false) => {
        if (pattern.test(this.#output)) done()
        else if (this.#closed || late) fail(this.#failure(`the output ${pattern}`))
        else return
        clearTimeout(timer)
        this.#listeners.delete(check)
      }
      const timer = setTimeout(() => check(true), TIMEOUT_MS)
      this.#listeners.add(check)
      check()
    })

  /**
   * Polls until `check` is true; an error counts as false. If the process exits or the time passes first, it is killed
   * and the error has its output.
   * @param what completes "waiting for", such as "a leader"
   * @param options.pollMs a fixed pause between polls; by default it grows with the wait
   */
  readonly until = async (
    what: string,
    check: () => Promise<boolean>,
    { timeoutMs = TIMEOUT_MS, pollMs }: { timeoutMs?: number; pollMs?: number } = {},
  ): Promise<void> => {
    const startedAt = performance.now()
    const waitedMs = () => performance.now() - startedAt
    for (let cause: unknown; ; await sleep(pollMs ?? pollPauseMs(waitedMs(), POLL_MS))) {
      try {
        if (await check()) return
      } catch (error) {
        cause = error
      }
      if (this.hasExited()) await this.exited
      else if (waitedMs() < timeoutMs) continue
      const failure = this.#failure(what, cause)
      await this.kill()
      throw failure
    }
  }

  /** Sends the signal unless the process has exited, and waits for its exit. */
  readonly kill = (signal: NodeJS.Signals = 'SIGKILL'): Promise<number | NodeJS.Signals> => {
    if (this.child.pid !== undefined) this.child.kill(signal)
    return this.exited
  }

  #failure(what: string, cause?: unknown): Error {
    const { spawnfile, exitCode, signalCode } = this.child
    const outcome = this.hasExited() ? `exited with ${exitCode ?? signalCode}` : 'timed out'
    const tail = this.#output.slice(-TAIL_CHARS_MAX)
    return new Error(`${spawnfile} ${outcome} while waiting for ${what}:\n${tail}`, { cause })
  }
}

function closePipes(child: ChildProcess): void {
  for (const stream of child.stdio) stream?.destroy()
}
