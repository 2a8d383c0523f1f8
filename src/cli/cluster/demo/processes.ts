/** The demo's child processes, which are further runs of this program. None outlives the demo, even a killed one. */
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { messageOf } from '../../../base/message-of.ts'
import { helperEnvironment, ownCommand } from '../../../host/process/helper-process.ts'
import { isWindows } from '../../../host/process/platform/os.ts'
import { childTree, refOf } from '../../../host/process/platform/process-tree.ts'
import { terminateTree } from '../../../host/process/terminate.ts'
import { startWatchdog, type Watchdog } from '../../../host/process/watchdog.ts'

/** Of a command's output, only this much is kept for an error message. */
const OUTPUT_CHARS_MAX = 8192

export interface Exit {
  /** Such as "was killed by SIGKILL". */
  how: string
  /** Null if a signal has ended the process, or if it could not start. */
  code: number | null
}

export interface Started {
  pid: number | undefined
  exited: Promise<Exit>
  /** Set once it has exited. */
  exit?: Exit
  kill(): void
}

export class Processes {
  readonly #running = new Set<ChildProcess>()
  readonly #watchdog: Watchdog
  /** Settings for another cluster, such as its token, must not reach this one. */
  readonly #env = Object.fromEntries(
    Object.entries(helperEnvironment()).filter(([name]) => !name.startsWith('CONSUL_')),
  )
  #isStopping = false

  constructor(warn: (line: string) => void) {
    const onFailure = (reason: string) =>
      warn(`The watchdog has failed (${reason}): if the demo is killed, its agents stay.`)
    this.#watchdog = startWatchdog(onFailure, { toleratesSilence: true })
  }

  /** Runs a command to its end. @throws Error with the command's output if it fails */
  async run(args: readonly string[], env: Record<string, string> = {}): Promise<void> {
    const { child, exited } = this.#spawn(args, ['ignore', 'ignore', 'pipe'], env)
    let output = ''
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-OUTPUT_CHARS_MAX)
    })
    const { code, how } = await exited
    if (code !== 0) throw new Error(`consul ${args.join(' ')} ${how}:\n${output.trimEnd()}`)
  }

  /** Starts a command whose output is appended to a file. */
  start(args: readonly string[], logFile: string): Started {
    const log = openSync(logFile, 'a', 0o600)
    try {
      const { child, exited } = this.#spawn(args, ['ignore', log, log])
      const started: Started = { pid: child.pid, exited, kill: () => void child.kill('SIGKILL') }
      void exited.then((exit) => Object.assign(started, { exit }))
      return started
    } finally {
      closeSync(log)
    }
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    const started = [...this.#running].filter(({ pid }) => pid !== undefined)
    await Promise.all(started.map((child) => terminateTree(childTree(child))))
    await this.#watchdog.dismiss()
  }

  #spawn(args: readonly string[], stdio: StdioOptions, env: Record<string, string> = {}) {
    if (this.#isStopping) throw new Error('the demo is stopping')
    const [program, programArgs] = ownCommand(args)
    // In a session of its own, a child gets no signal from the terminal. On Windows, it would outlive this process.
    const child = spawn(program, programArgs, { stdio, env: { ...this.#env, ...env }, detached: !isWindows })
    const exited = new Promise<Exit>((resolve) => {
      child.on('error', (error) => resolve({ code: null, how: `could not start: ${messageOf(error)}` }))
      child.once('close', (code, signal) =>
        resolve({ code, how: signal === null ? `exited with code ${code}` : `was killed by ${signal}` }),
      )
    }).finally(() => {
      this.#running.delete(child)
      this.#guard()
    })
    this.#running.add(child)
    this.#guard()
    return { child, exited }
  }

  #guard(): void {
    const members = [...this.#running].flatMap(({ pid }) => (pid === undefined ? [] : refOf(pid)))
    this.#watchdog.guard({ members })
  }
}
