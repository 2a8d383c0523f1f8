/**
 * A program as a check, as Nagios knows it: exit code 0 passes, 1 warns, everything else is critical, and what it prints
 * is the output. It gets a process group of its own, so that it goes with all its children when its time is up.
 * Source: Consul's agent/checks/check.go (CheckMonitor), agent/exec.
 */
import type { ChildProcess } from 'node:child_process'
import { stat } from 'node:fs/promises'
import { formatGoDuration } from '../../base/go-duration.ts'
import { systemWords } from '../../base/system-words.ts'
import { NANOS_PER_MS } from '../../base/units.ts'
import type { Probe, ProbeResult } from '../../model/check-run.ts'
import { type RunningChild, runChild } from '../process/run-child.ts'
import { Tail } from './tail.ts'
import { fieldsOf } from './words.ts'

export async function runScript(
  { args, timeout, outputMax }: Probe & { kind: 'script' },
  gone: AbortSignal,
): Promise<ProbeResult> {
  const output = new Tail(outputMax)
  let running: RunningChild
  try {
    running = await runChild(args, { detached: true }, (chunk) => output.add(chunk))
  } catch (error) {
    return notStarted(args[0]!, error)
  }
  const { child, ended, silence } = running
  let late = false
  const timer = setTimeout(() => {
    late = true
    killTree(child)
    // Whoever has fled from the group keeps our end open, and would keep the check waiting with it.
    silence()
  }, timeout)
  const stop = () => killTree(child)
  gone.addEventListener('abort', stop, { once: true })
  if (gone.aborted) stop()
  try {
    const { code } = await ended
    const text = output.noted()
    if (late) {
      const words = `Timed out (${formatGoDuration(timeout * NANOS_PER_MS)}) running check`
      return { status: 'critical', output: text === '' ? words : `${words}\n\n${text}`, final: true }
    }
    if (code === 0 && text === '' && (await isEmpty(args[0]!))) {
      return { status: 'critical', output: `fork/exec ${args[0]}: exec format error`, final: true }
    }
    return { status: code === 0 ? 'passing' : code === 1 ? 'warning' : 'critical', output: text }
  } catch (error) {
    return notStarted(args[0]!, error)
  } finally {
    clearTimeout(timer)
    gone.removeEventListener('abort', stop)
  }
}

/** The system hands a file without a format to a shell, to which an empty one is a program that ends well. */
async function isEmpty(program: string): Promise<boolean> {
  if (!program.includes('/')) return false
  return stat(program).then(
    ({ size }) => size === 0,
    () => false,
  )
}

function killTree({ pid }: ChildProcess): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // It has ended by itself in the meantime.
  }
}

function notStarted(program: string, error: unknown): ProbeResult {
  const { code } = fieldsOf(error)
  const output =
    code === 'ENOENT' && !program.includes('/')
      ? `exec: "${program}": executable file not found in $PATH`
      : `fork/exec ${program}: ${systemWords(error)}`
  return { status: 'critical', output, final: true }
}
