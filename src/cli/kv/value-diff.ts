/** Formats the difference between two states of a key as a unified diff. */
import { createHash } from 'node:crypto'
import { structuredPatch } from 'diff'
import type { KVPair } from '../../api/kv/kv.ts'
import { escapeText, showBytes, showKey, textOfValue } from './display.ts'

/** The search takes time in proportion to the square of the changed lines. Beyond this, the whole value is shown. */
const EDITS_MAX = 2000
const CONTEXT_LINES = 3

/** @returns no lines if the value and the flags are equal. A missing key is undefined. */
export function diffLines(key: string, from: KVPair | undefined, to: KVPair | undefined): string[] {
  const sameValue = from && to ? Buffer.compare(from.Value, to.Value) === 0 : from === to
  if (sameValue && from?.Flags === to?.Flags) return []
  const label = (pair?: KVPair) => `${showKey(key)} (${pair ? `index ${pair.ModifyIndex}` : 'does not exist'})`
  const [flagsFrom, flagsTo] = [from?.Flags ?? 0n, to?.Flags ?? 0n]
  return [
    `--- ${label(from)}`,
    `+++ ${label(to)}`,
    ...(flagsFrom === flagsTo ? [] : [`Flags: ${flagsFrom} -> ${flagsTo}`]),
    ...(sameValue ? [] : valueLines(from?.Value, to?.Value)),
  ]
}

/** @returns the hunks, or one line for a binary value */
export function valueLines(from: Uint8Array | undefined, to: Uint8Array | undefined): string[] {
  const [before, after] = [from, to].map((value) => (value === undefined ? '' : textOfValue(value)))
  if (before === undefined || after === undefined) return [`Binary value: ${summary(from)} -> ${summary(to)}`]
  // Most values lack a final newline. With one added to each, a value that has it shows as an empty last line.
  const [old, current] = [before, after].map((text) => (text === '' ? '' : `${text}\n`)) as [string, string]
  const patch = structuredPatch('', '', old, current, '', '', { context: CONTEXT_LINES, maxEditLength: EDITS_MAX })
  return (patch?.hunks ?? [replaced(old, current)]).flatMap((hunk) => [
    `@@ -${range(hunk.oldStart, hunk.oldLines)} +${range(hunk.newStart, hunk.newLines)} @@`,
    ...hunk.lines.map(escapeText),
  ])
}

const range = (start: number, length: number) => `${length === 0 ? start - 1 : start},${length}`

function replaced(old: string, current: string) {
  const marked = (mark: string, text: string) =>
    text
      .split('\n')
      .slice(0, -1)
      .map((line) => mark + line)
  const [removed, added] = [marked('-', old), marked('+', current)]
  return { oldStart: 1, oldLines: removed.length, newStart: 1, newLines: added.length, lines: removed.concat(added) }
}

function summary(value: Uint8Array | undefined): string {
  if (value === undefined) return 'none'
  return `${showBytes(value.length)}, SHA-256 ${createHash('sha256').update(value).digest('hex').slice(0, 12)}`
}
