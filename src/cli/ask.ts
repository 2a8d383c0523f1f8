/** Reads the answer to a question from standard input. */
import { existsSync, readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Millis } from '../base/text/units.ts'
import { clearTimeout, setTimeout } from '../base/time/timers.ts'
import { isLinux } from '../host/process/platform/os.ts'

const STAT = '/proc/self/stat'

/** @returns "" at the end of the input, and undefined after the timeout */
export function readAnswer(timeoutMs?: Millis): Promise<string | undefined> {
  const lines = createInterface({ input: process.stdin })
  let timer: ReturnType<typeof setTimeout> | undefined
  return new Promise<string | undefined>((answer) => {
    if (timeoutMs !== undefined) timer = setTimeout(() => answer(undefined), timeoutMs)
    lines.once('line', (line) => answer(line.trim())).once('close', () => answer(''))
  }).finally(() => {
    clearTimeout(timer)
    lines.close()
  })
}

/** A background job, as under `timeout`, is stopped when it reads from its terminal. Only Linux shows that. */
export function isBackgroundJob(): boolean {
  if (!isLinux || !existsSync(STAT)) return false
  const stat = readFileSync(STAT, 'latin1')
  const [_state, _parent, group, _session, _terminal, foreground] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return foreground !== '-1' && foreground !== group
}

export const isYes = (answer = '') => /^y(es)?$/i.test(answer)
