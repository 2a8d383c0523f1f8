/**
 * The log for syslog where this process cannot reach it itself (older Node.js, or no Linux): through the standard program
 * `logger`, one for the agent's life, which knows no severities and cuts long lines into several.
 */
import { spawn } from 'node:child_process'
import type { Writable } from 'node:stream'

const SEVERITY = 'notice'
/** A `logger` that hangs must not fill the memory: beyond so many bytes that wait, lines are dropped. */
const WAITING_BYTES_MAX = 1024 * 1024

/** @param failed called once when the program is not there or ends */
export function openLogger(facility: string, tag: string, failed: (why: string) => void) {
  const child = spawn('logger', ['-t', tag, '-p', `${facility.toLowerCase()}.${SEVERITY}`], {
    stdio: ['pipe', 'ignore', 'ignore'],
    // Ctrl-C is for the agent, which still has something to say then.
    detached: true,
  })
  child.unref()
  let open = true
  const end = (why: string) => {
    if (open) failed(why)
    open = false
  }
  child.on('error', (error) => end(error.message))
  child.on('exit', (code) => end(`logger ended with exit code ${code}`))
  // A child that could not get descriptors has no stdin.
  const stdin: Writable | undefined = child.stdin
  stdin?.on('error', (error: Error) => end(error.message))
  return {
    write(line: string) {
      if (open && stdin !== undefined && stdin.writableLength < WAITING_BYTES_MAX) stdin.write(`${line}\n`)
    },
    close() {
      open = false
      stdin?.end()
    },
  }
}
