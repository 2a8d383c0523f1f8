/** One agent process with the probe in it. It notices a crash, a frozen main thread, and exceptions in the log. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { NODE_FLAGS } from '../../scripts/command.ts'
import { Launched } from '../../test/support/launch.ts'
import { loggedExceptions } from '../../test/support/leaks.ts'
import type { ProbeReplies } from './probe.ts'

/** The flags of bin/consul, except that the heap is the same on every machine. */
const AGENT_FLAGS = NODE_FLAGS.map((flag) => (flag.startsWith('--max-old-space') ? '--max-old-space-size=1536' : flag))
const PROBE_FLAGS = ['--expose-gc', `--import=${join(import.meta.dirname, 'probe.ts')}`]
/** CPU time without a reply from the probe, after which the agent counts as frozen and is killed. */
const FROZEN_MS = 3000
const WATCH_MS = 250
const OUTPUT_CHARS_MAX = 4000
const CLOCK_TICK_MS = 10

/** The agent has crashed, or was killed because it froze. */
export class AgentLost extends Error {
  readonly kind: 'crash' | 'freeze'

  constructor(kind: 'crash' | 'freeze', message: string) {
    super(message)
    this.kind = kind
  }
}

export class ProbedAgent {
  readonly name: string
  /** Rejects with `AgentLost` when the process has exited. */
  readonly lost: Promise<never>
  readonly #launched: Launched
  readonly #waiting = new Map<number, (value: unknown) => void>()
  #requests = 0
  #output = ''
  #exception: string | undefined
  #frozen = false
  #started = false

  /** @param checkout runs from its bundle if it has one */
  constructor(name: string, checkout: string, configFile: string) {
    this.name = name
    const bundle = join(checkout, '.cache/command/consul.cjs')
    // The checkout may be of a commit that has the entry point in `cli`.
    const main = [bundle, join(checkout, 'src/main/main.ts')].find(existsSync) ?? join(checkout, 'src/cli/main.ts')
    const args = [...AGENT_FLAGS, ...PROBE_FLAGS, main, 'agent', `-config-file=${configFile}`]
    this.#launched = new Launched(process.execPath, args, { channel: 'ipc', outputCharsMax: OUTPUT_CHARS_MAX })
    const { child, exited } = this.#launched
    for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (data) => this.#logged(data))
    child.on('message', ({ id, value }: { id: number; value: unknown }) => this.#waiting.get(id)?.(value))
    this.lost = exited.then((status) => Promise.reject(this.#loss(status)))
    this.lost.catch(() => {})
  }

  /** From now on a long pause is a freeze, and no longer the loading of code. */
  markStarted(): void {
    this.#started = true
  }

  /** @throws AgentLost */
  async ask<What extends keyof ProbeReplies>(what: What): Promise<ProbeReplies[What]> {
    const id = ++this.#requests
    const reply = new Promise((resolve) => this.#waiting.set(id, resolve))
    this.#launched.child.send({ id, what }, () => {})
    const from = this.cpuMs()
    const watch = setInterval(() => {
      if (!this.#started || this.cpuMs() - from < FROZEN_MS) return
      this.#frozen = true
      void this.#launched.kill()
    }, WATCH_MS)
    try {
      return (await Promise.race([reply, this.lost])) as ProbeReplies[What]
    } finally {
      clearInterval(watch)
      this.#waiting.delete(id)
    }
  }

  /** Of the main thread, read from outside. */
  cpuMs(): number {
    const { pid } = this.#launched.child
    try {
      const fields = readFileSync(`/proc/${pid}/task/${pid}/stat`, 'latin1').split(') ').at(-1)!.split(' ')
      return (Number(fields[11]) + Number(fields[12])) * CLOCK_TICK_MS
    } catch {
      // The process has exited, which `lost` reports.
      return 0
    }
  }

  /** The first exception in the log since the previous call. */
  takeException(): string | undefined {
    const exception = this.#exception
    this.#exception = undefined
    return exception
  }

  async kill(): Promise<void> {
    await this.#launched.kill()
  }

  #logged(data: Buffer): void {
    // Log lines may quote a whole request.
    const lines = String(data).split('\n')
    const text = lines
      .map((line) => (line.length > 600 ? `${line.slice(0, 300)}…${line.slice(-300)}` : line))
      .join('\n')
    this.#output = (this.#output + text).slice(-OUTPUT_CHARS_MAX)
    this.#exception ??= loggedExceptions(text)[0]?.detail.slice(0, 700)
  }

  #loss(status: number | string): AgentLost {
    if (this.#frozen) return new AgentLost('freeze', `the ${this.name} did not respond for ${FROZEN_MS} ms of CPU time`)
    return new AgentLost('crash', `the ${this.name} exited with ${status}: ${this.#exception ?? this.#output}`)
  }
}
