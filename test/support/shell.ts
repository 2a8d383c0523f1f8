/** A reader's terminal: one Bash that keeps its directory, variables and functions while it follows a page. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { consoleSteps, matchesOutput } from './console.ts'
import { blocksOf } from './pages.ts'

const COMMAND_TIMEOUT_MS = 180_000
const RETRY_TIMEOUT_MS = 90_000
const PAUSE_MS = 200

export interface Shell {
  /** Runs a script once. It fails if any of its commands does. @returns stdout and stderr */
  must(script: string): Promise<string>
  /** Repeats a command until its stdout and stderr match, whatever its exit code. */
  shows(command: string, shown: string): Promise<void>
  write(file: string, text: string): Promise<void>
  /** Writes the page's files, runs its `sh` blocks once, and checks the output in its `console` blocks, in order. */
  follow(markdown: string): Promise<void>
  close(): Promise<void>
}

const quoted = (text: string) => `'${text.replaceAll("'", "'\\''")}'`

/** @param prefix the command that runs Bash on the right machine */
export function openShell([command, ...args]: [string, ...string[]]): Shell {
  const child = spawn(command, [...args, 'bash', '--norc'], { detached: true })
  const exited = once(child, 'exit')
  const marker = randomUUID()
  let output = ''
  let onOutput = () => {}
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (data) => {
      output += data
      onOutput()
    })
  }
  child.stdin.on('error', () => {})

  async function enter(script: string, options: string): Promise<string> {
    output = ''
    const finished = new Promise<string>((done) => {
      onOutput = () => output.includes(marker) && done('')
    })
    child.stdin.write(`set ${options}; eval ${quoted(script)} </dev/null 2>&1; echo ${marker}\n`)
    const timer = new AbortController()
    const timeout = delay(COMMAND_TIMEOUT_MS, 'timed out', { signal: timer.signal })
    const failure = await Promise.race([finished, exited.then(() => 'failed'), timeout])
    timer.abort()
    assert.ok(failure === '', `${failure}:\n${script}\n${output}`)
    return output.slice(0, output.indexOf(marker))
  }

  const shell: Shell = {
    must: (script) => enter(script, '-eo pipefail'),
    async shows(command, shown) {
      for (const end = Date.now() + RETRY_TIMEOUT_MS; ; await delay(PAUSE_MS)) {
        const printed = await enter(command, '+e')
        if (matchesOutput(shown, printed)) return
        if (Date.now() > end) assert.fail(`$ ${command}\n${printed}\ninstead of:\n${shown}`)
      }
    },
    async write(file, text) {
      await shell.must(`mkdir -p "$(dirname ${quoted(file)})"; printf %s ${quoted(text)} >${quoted(file)}`)
    },
    async follow(markdown) {
      for (const { language, text, file } of blocksOf(markdown)) {
        if (file !== undefined) await shell.write(file, text)
        else if (language === 'sh') await shell.must(text)
        else {
          assert.equal(language, 'console', `neither a file nor commands:\n${text}`)
          for (const { command, shown } of consoleSteps(`\`\`\`console\n${text}\`\`\``)) {
            assert.notEqual(shown, '', `${command} shows no output: put it in an sh block`)
            await shell.shows(command, shown)
          }
        }
      }
    },
    async close() {
      try {
        process.kill(-child.pid!, 'SIGKILL')
      } catch {
        // The shell has exited, and left no process in its group.
      }
      await exited
    },
  }
  return shell
}
