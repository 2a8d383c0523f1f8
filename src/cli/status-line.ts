/** A line at the bottom of a terminal that is redrawn in place, and that gives way to all other output. */

export interface StatusLine {
  /** Replaces the line; "" removes it. */
  show(text: string): void
  /** Call it before `bytes` are written to stdout or stderr. */
  before(bytes: Uint8Array, isToTerminal: boolean): void
}

const NEWLINE = 0x0a

/** Uses only carriage returns and spaces, which every terminal understands. The text must fit into one row. */
export function makeStatusLine(write: (text: string) => void): StatusLine {
  let width = 0
  /** The terminal's last row has other output, which the line would overwrite. */
  let isRowTaken = false
  function show(text: string): void {
    if (isRowTaken || (text === '' && width === 0)) return
    write(`\r${text.padEnd(width)}${text === '' ? '\r' : ''}`)
    width = text.length
  }
  return {
    show,
    before(bytes, isToTerminal) {
      if (!isToTerminal || bytes.length === 0) return
      show('')
      isRowTaken = bytes.at(-1) !== NEWLINE
    },
  }
}
