/** A long-running process of the executable under test: an agent or a sidecar. Its output goes to a log file. */
import { appendFileSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { Launched } from '../../support/launch.ts'

/** The unit of CPU times in /proc (USER_HZ). */
const TICKS_PER_SECOND = 100
/** The log file has all of it. */
const OUTPUT_CHARS_MAX = 4000

export interface DaemonOptions {
  name: string
  executable: string
  args: string[]
  env: Record<string, string>
  logFile: string
  onLine(line: string, stream: 'stdout' | 'stderr'): void
  onUnexpectedExit(status: string): void
}

export class Daemon {
  readonly name: string
  /**
   * Number of times it began to warm up: at each start, and when the process first leads. That loads and compiles the
   * code of the leader's tasks, which stays in the heap.
   */
  warmUps = 0
  private readonly options: DaemonOptions
  private launched: Launched | undefined

  constructor(options: DaemonOptions) {
    this.name = options.name
    this.options = options
  }

  get running(): boolean {
    return this.launched !== undefined
  }

  start(): void {
    const { executable, args, env, logFile, onLine, onUnexpectedExit } = this.options
    const launched = new Launched(executable, args, { env, outputCharsMax: OUTPUT_CHARS_MAX })
    const { child } = launched
    this.launched = launched
    this.warmUps += 1
    let hasLed = false
    for (const stream of ['stdout', 'stderr'] as const) {
      createInterface({ input: child[stream]! }).on('line', (line) => {
        appendFileSync(logFile, `${line}\n`)
        if (!hasLed && line.includes('cluster leadership acquired')) {
          hasLed = true
          this.warmUps += 1
        }
        onLine(line, stream)
      })
    }
    child.once('exit', (code, signal) => {
      if (this.launched !== launched) return
      this.launched = undefined
      onUnexpectedExit(String(code ?? signal))
    })
  }

  signal(signal: NodeJS.Signals): void {
    this.launched?.child.kill(signal)
  }

  async kill(signal?: NodeJS.Signals): Promise<void> {
    const { launched } = this
    this.launched = undefined
    await launched?.kill(signal)
  }

  /** @returns what each open file descriptor refers to */
  descriptors(): string[] {
    return readdirSync(this.proc('fd')).flatMap((fd) => {
      try {
        return [readlinkSync(this.proc(`fd/${fd}`))]
      } catch {
        // Closed since the listing.
        return []
      }
    })
  }

  /** Without the pages of mapped files, whose share depends on the page cache. */
  residentBytes(): number {
    return Number(/^RssAnon:\s*(\d+) kB$/m.exec(readFileSync(this.proc('status'), 'utf8'))![1]) * 1024
  }

  private proc(file: string): string {
    if (this.launched === undefined) throw new Error(`${this.name} is not running`)
    return `/proc/${this.launched.child.pid}/${file}`
  }
}

/** CPU time of this process and of all descendants that have been waited for. */
export function cpuSeconds(): number {
  const stat = readFileSync('/proc/self/stat', 'utf8')
  const times = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11, 15)
  return times.reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND
}
