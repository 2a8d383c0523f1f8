/** Runs a program for its standard output, within limits of time and size. */
import { codeOf, isNotOnPath, systemErrorMessage } from '../../base/errno.ts'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'
import type { CaptureRequest } from '../host.ts'
import { killTree } from './platform/kill.ts'
import { type RunningChild, runChild } from './run-child.ts'

/** How much of standard error is reported. */
const STDERR_BYTES_MAX = 8 << 10

export async function captureOutput(request: CaptureRequest): Promise<string> {
  const { args, env, timeoutMs, outputBytesMax } = request
  const [program = ''] = args
  request.signal.throwIfAborted()
  const limits = new AbortController()
  const signal = AbortSignal.any([request.signal, limits.signal])
  const exceed = (reason: string) => limits.abort(new Error(`${program} ${reason}`))
  const stdout = collector(outputBytesMax, () => exceed(`printed more than ${outputBytesMax} bytes`))
  const stderr = collector(STDERR_BYTES_MAX, () => {})
  let timer: Timer | undefined
  let running: RunningChild | undefined
  const kill = () => {
    if (running?.child.pid === undefined) return
    void killTree(running.child)
    // A process that left the group would keep the pipes open.
    running.closeOutput()
  }
  let status: Awaited<RunningChild['ended']>
  try {
    running = await runChild(args, { env, detached: true, onErrorOutput: stderr.add }, stdout.add)
    timer = setTimeout(() => exceed(`did not finish within ${timeoutMs / 1000}s`), timeoutMs)
    signal.addEventListener('abort', kill, { once: true })
    if (signal.aborted) kill()
    status = await running.ended
  } catch (error) {
    const reason = isNotOnPath(program, codeOf(error))
      ? 'executable file not found in $PATH'
      : systemErrorMessage(error)
    throw new Error(`cannot run ${program}: ${reason}`, { cause: error })
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', kill)
  }
  signal.throwIfAborted()
  if (status.code === 0) return stdout.text()
  const outcome = status.code === null ? `was killed by ${status.signal}` : `exited with status ${status.code}`
  throw new Error([`${program} ${outcome}`, stderr.text().trim()].filter(Boolean).join(': '))
}

function collector(bytesMax: number, onOverflow: () => void) {
  const chunks: Uint8Array[] = []
  let size = 0
  return {
    add(chunk: Uint8Array): void {
      if (size < bytesMax) chunks.push(chunk.subarray(0, bytesMax - size))
      size += chunk.length
      if (size > bytesMax) onOverflow()
    },
    text: () => Buffer.concat(chunks).toString(),
  }
}
