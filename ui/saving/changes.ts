/** Line-based diffs and three-way merges of texts. Line endings count, so that a change of them is shown too. */
import { diffArrays, diffWordsWithSpace } from 'diff'

export interface Line {
  kind: 'same' | 'removed' | 'added'
  /** Counted from 1, in the earlier and in the later text. */
  before?: number
  after?: number
  /** Without the line ending. `isChanged` marks the words that differ from the line's counterpart. */
  parts: { text: string; isChanged: boolean }[]
  /** Set if the line's ending differs from its counterpart's. */
  ending?: string
}

export type Row = Line | { kind: 'skipped'; count: number }

/** Unchanged lines that are shown around a change. */
const CONTEXT_LINES = 3
/** Bounds the time of a diff, which grows with the square of this. Texts that differ more are replaced as a whole. */
const EDITS_MAX = 1500
const WORD_DIFF_CHARS_MAX = 2000

/** The lines `from` up to `to` of the earlier text are replaced. */
interface Hunk {
  from: number
  to: number
  lines: string[]
}

/** Each line keeps its ending. */
export const linesOf = (text: string): string[] => text.match(/[^\r\n]*(?:\r\n|\r|\n)|[^\r\n]+/g) ?? []
const withoutEnding = (line: string): string => line.replace(/\r?\n$|\r$/, '')
const endingOf = (line: string): string => line.slice(withoutEnding(line).length)

export function hunksOf(before: string[], after: string[]): Hunk[] {
  const changes = diffArrays(before, after, { maxEditLength: EDITS_MAX })
  if (changes === undefined) return [{ from: 0, to: before.length, lines: after }]
  const hunks: Hunk[] = []
  let at = 0
  let open: Hunk | undefined
  for (const { added, removed, value } of changes) {
    if (!added && !removed) open = undefined
    else if (open === undefined) {
      open = { from: at, to: at, lines: [] }
      hunks.push(open)
    }
    if (added) open!.lines = open!.lines.concat(value)
    else at += value.length
    if (open !== undefined) open.to = at
  }
  return hunks
}

/** @returns no rows if the texts are equal */
export function diffRows(beforeText: string, afterText: string): Row[] {
  const before = linesOf(beforeText)
  const rows: Row[] = []
  let at = 0
  /** The line number in the later text minus that in the earlier one. */
  let shift = 0
  const unchanged = (to: number, head: number, tail: number) => {
    for (const from = at; at < to; at++) {
      if (at === from + head && to - tail - at > 1) {
        rows.push({ kind: 'skipped', count: to - tail - at })
        at = to - tail - 1
      } else rows.push({ kind: 'same', before: at + 1, after: at + shift + 1, parts: whole(before[at]!) })
    }
  }
  for (const { from, to, lines } of hunksOf(before, linesOf(afterText))) {
    unchanged(from, rows.length === 0 ? 0 : CONTEXT_LINES, CONTEXT_LINES)
    const removed = before.slice(from, to)
    const isPaired = removed.length === lines.length
    for (const [n, line] of removed.entries())
      rows.push({ kind: 'removed', before: from + n + 1, ...compared(line, isPaired ? lines[n] : undefined) })
    for (const [n, line] of lines.entries())
      rows.push({ kind: 'added', after: from + shift + n + 1, ...compared(line, isPaired ? removed[n] : undefined) })
    shift += lines.length - removed.length
    at = to
  }
  if (rows.length > 0) unchanged(before.length, CONTEXT_LINES, 0)
  return rows
}

const whole = (line: string): Line['parts'] => [{ text: withoutEnding(line), isChanged: false }]

function compared(line: string, other: string | undefined): Pick<Line, 'parts' | 'ending'> {
  if (other === undefined) return { parts: whole(line) }
  const ending = endingOf(line) === endingOf(other) ? undefined : endingOf(line)
  if (line.length + other.length > WORD_DIFF_CHARS_MAX) return { parts: whole(line), ending }
  const words = diffWordsWithSpace(withoutEnding(other), withoutEnding(line), { maxEditLength: 40 })
  const parts = words?.filter(({ removed }) => !removed).map(({ value, added }) => ({ text: value, isChanged: added }))
  return { parts: parts ?? whole(line), ending }
}

/** Applies both sides' changes to `opened`. @returns undefined if they change the same or adjacent lines differently */
export function merge(opened: string, theirs: string, mine: string): string | undefined {
  const lines = linesOf(opened)
  const hunks = [...hunksOf(lines, linesOf(theirs)), ...hunksOf(lines, linesOf(mine))].sort((a, b) => a.from - b.from)
  let text = ''
  let last: Hunk | undefined
  for (const hunk of hunks) {
    if (hunk.from === last?.from && hunk.to === last.to && hunk.lines.join('') === last.lines.join('')) continue
    if (last !== undefined && hunk.from <= last.to) return undefined
    text += lines.slice(last?.to ?? 0, hunk.from).join('') + hunk.lines.join('')
    last = hunk
  }
  return text + lines.slice(last?.to ?? 0).join('')
}
