/** Prints names that others chose, so that they cannot forge rows on a terminal. Other output stays byte-exact. */

import { escapeControls, escapeControlsInLines } from '../base/controls.ts'
import { bytesFromText, textFromBytes } from '../base/text.ts'
import { columnize } from './columns.ts'
import type { Io } from './command-types.ts'

export function listed(io: Io, name: string): string {
  return io.isTerminal ? escapeControls(name) : name
}

/** A value in a listing keeps its lines. */
export function listedValue(io: Io, value: Uint8Array): Uint8Array {
  return io.isTerminal ? bytesFromText(escapeControlsInLines(textFromBytes(value))) : value
}

export function listedRows(io: Io, rows: readonly (readonly string[])[]): string[][] {
  return rows.map((row) => row.map((cell) => listed(io, cell)))
}

export function printColumns(io: Io, rows: readonly (readonly string[])[]): void {
  io.out(columnize(listedRows(io, rows)))
}
