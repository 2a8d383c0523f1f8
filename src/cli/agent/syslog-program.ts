/**
 * Fallback for syslog on older Node.js and on systems other than Linux: pipes the log to one long-running `logger`
 * process. All lines get the same severity, and `logger` splits long ones.
 */
import { spawn } from 'node:child_process'
import type { Writable } from 'node:stream'
import { SYSTEM_CLOCK } from '../../host/disk/hang-watch.ts'
import { FLUSH_MS } from '../../host/disk/line-queue.ts'
import { settledWithin } from '../../host/sleep.ts'

const SEVERITY = 'notice'
/** Lines are dropped beyond this many buffered bytes, so that a stuck `logger` cannot exhaust memory. */
const BUFFERED_BYTES_MAX = 1024 * 1024

/** @param onError called once if the program is missing or exits */
export function openLogger(facility: string, tag: string, onError: (reason: string) => void) {
  const child = spawn('logger', ['-t', tag, '-p', `${facility.toLowerCase()}.${SEVERITY}`], {
    stdio: ['pipe', 'ignore', 'ignore'],
    // Keeps Ctrl-C from killing `logger` while the agent logs its shutdown.
    detached: true,
  })
  child.unref()
  let open = true
  const end = (reason: string) => {
    if (open) onError(reason)
    open = false
  }
  child.on('error', (error) => end(error.message))
  child.on('exit', (code) => end(`logger exited with code ${code}`))
  // stdin is missing if spawning ran out of file descriptors.
  const stdin: Writable | undefined = child.stdin
  stdin?.on('error', (error: Error) => end(error.message))
  return {
    write(line: string) {
      if (open && stdin !== undefined && stdin.writableLength < BUFFERED_BYTES_MAX) stdin.write(`${line}\n`)
    },
    /** Waits until the lines are in the pipe, from which `logger` reads them even after this process has exited. */
    async flush() {
      if (!open || !stdin?.writableLength) return
      await settledWithin(SYSTEM_CLOCK, FLUSH_MS, new Promise((written) => stdin.write('', written)))
    },
    close() {
      open = false
      stdin?.end()
    },
  }
}
