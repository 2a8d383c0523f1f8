/**
 * Script checks, with the Nagios convention: exit code 0 is passing, 1 is warning, and anything else is critical. The
 * script runs in its own process group, so that a timeout kills all its children too. Source: Consul's
 * agent/checks/check.go (CheckMonitor), agent/exec.
 */

import { stat } from 'node:fs/promises'
import { isNotOnPath, systemErrorMessage } from '../../base/errno.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import { withoutArguments } from '../../base/text/without-password.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { isPath } from '../process/platform/commands.ts'
import { killTree } from '../process/platform/kill.ts'
import { type RunningChild, runChild } from '../process/run-child.ts'
import { errorFields } from './errors.ts'
import { Tail } from './tail.ts'

const nagiosResult = (code: number | null, output: string): ProbeResult => ({
  status: code === 0 ? 'passing' : code === 1 ? 'warning' : 'critical',
  output,
})

/** @param resultOf interprets the exit code and output of a program that ran to its end */
export async function runScript(
  { args, timeout, outputMax }: Probe & { kind: 'script' },
  signal: AbortSignal,
  resultOf = nagiosResult,
): Promise<ProbeResult> {
  const output = new Tail(outputMax)
  let running: RunningChild
  try {
    running = await runChild(args, { detached: true }, (chunk) => output.add(chunk))
  } catch (error) {
    return notStarted(args[0]!, error)
  }
  const { child, ended, closeOutput } = running
  let timedOut = false
  const timer = setTimeout(() => {
    timedOut = true
    void killTree(child)
    // A child that left the group would keep the pipe open and block the check.
    closeOutput()
  }, timeout)
  const stop = () => void killTree(child)
  signal.addEventListener('abort', stop, { once: true })
  if (signal.aborted) stop()
  try {
    const { code } = await ended
    const text = output.textWithNote()
    if (timedOut) {
      const message = `Timed out (${formatGoDuration(timeout * NANOS_PER_MS)}) running check`
      return { status: 'critical', output: text === '' ? message : `${message}\n\n${text}`, final: true }
    }
    if (code === 0 && text === '' && (await isEmpty(args[0]!))) {
      return { status: 'critical', output: `fork/exec ${args[0]}: exec format error`, final: true }
    }
    return resultOf(code, text)
  } catch (error) {
    return notStarted(args[0]!, error)
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', stop)
  }
}

/**
 * Whether the program is an empty file. A file without a known executable format is run by a shell, so an empty one
 * would exit with 0 and pass the check.
 */
async function isEmpty(program: string): Promise<boolean> {
  if (!isPath(program)) return false
  return stat(program).then(
    ({ size }) => size === 0,
    () => false,
  )
}

function notStarted(given: string, error: unknown): ProbeResult {
  // A whole command line was given as the program. A path may have spaces too.
  const program = /\s-|:\/\//.test(given) ? withoutArguments(given) : given
  const { code } = errorFields(error)
  const output = isNotOnPath(given, code)
    ? `exec: "${program}": executable file not found in $PATH`
    : `fork/exec ${program}: ${systemErrorMessage(error)}`
  return { status: 'critical', output, final: true }
}
