/** Colours for the words that state a severity. They are used only on a terminal, and not with NO_COLOR. */
import { styleText } from 'node:util'
import type { Io } from './command-types.ts'

const COLOURS = { critical: 'red', warning: 'yellow', passing: 'green', info: 'cyan' } as const

export type Paint = (severity: keyof typeof COLOURS, text: string) => string

/**
 * Prints text that has colours. `io.out` would escape them, so `format` must itself escape the control characters in
 * whatever others have written.
 */
export function printPainted(io: Io, format: (paint: Paint) => string): void {
  if (!io.isTerminal || io.env.NO_COLOR || io.env.TERM === 'dumb') return io.out(format((_, text) => text))
  // Node would ask `process.stdout`, which commands never open.
  const painted = format((severity, text) => styleText(COLOURS[severity], text, { validateStream: false }))
  io.outBytes(new TextEncoder().encode(`${painted}\n`))
}
