/** Reads the answer to a question from standard input. */
import { createInterface } from 'node:readline'
import type { Millis } from '../base/text/units.ts'
import { clearTimeout, setTimeout } from '../base/time/timers.ts'

/** @returns undefined at the end of the input, or after the timeout */
export function readAnswer(timeoutMs?: Millis): Promise<string | undefined> {
  const lines = createInterface({ input: process.stdin })
  const timer = timeoutMs === undefined ? undefined : setTimeout(() => lines.close(), timeoutMs)
  return new Promise<string | undefined>((answer) => {
    lines.once('line', (line) => answer(line.trim())).once('close', () => answer(undefined))
  }).finally(() => {
    clearTimeout(timer)
    lines.close()
  })
}

export const isYes = (answer = '') => /^y(es)?$/i.test(answer)
