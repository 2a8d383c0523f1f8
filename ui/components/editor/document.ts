/** The state of the code editor, without its view: the text with its line endings, the cursor, and the undo history. */
import { history, invertedEffects } from '@codemirror/commands'
import {
  type ChangeSpec,
  Compartment,
  EditorState,
  type Extension,
  Facet,
  StateEffect,
  StateField,
  Transaction,
} from '@codemirror/state'
import { hunksOf, linesOf } from '../../saving/changes.ts'
import { changeBetween } from '../kit/caret.ts'
import { type Ending, edited, join, type Layout, type LineEdit, split } from './line-endings.ts'

/** The ending for the first line break of a text. */
export const firstEnding = Facet.define<Ending, Ending>({ combine: ([ending = '\n']) => ending })
/** Marks a paste with the clipboard's text, whose line endings CodeMirror drops. */
export const pasted = StateEffect.define<string>()

const setLayout = StateEffect.define<Layout>()
const layout = StateField.define<Layout>({
  create: () => split('').layout,
  update: (_, transaction) => layoutAfter(transaction),
})
const undoHistory = new Compartment()

function layoutAfter({ startState, effects, changes }: Transaction): Layout {
  // Of the edits that are undone together, the earliest comes last.
  const set = effects.findLast((effect) => effect.is(setLayout))
  if (set !== undefined) return set.value
  const lineAt = (offset: number) => startState.doc.lineAt(offset).number - 1
  const edits: LineEdit[] = []
  changes.iterChanges((from, to, _, __, inserted) => {
    edits.push({ line: lineAt(from), removed: lineAt(to) - lineAt(from), added: inserted.lines - 1 })
  })
  const clipboard = effects.find((effect) => effect.is(pasted))?.value
  return edited(startState.field(layout), edits, { first: startState.facet(firstEnding), clipboard })
}

export function stateOf(text: string, extensions: Extension): EditorState {
  const parts = split(text)
  const undoLayout = invertedEffects.of((transaction) => {
    const before = transaction.startState.field(layout)
    return layoutAfter(transaction) === before ? [] : [setLayout.of(before)]
  })
  return EditorState.create({
    doc: parts.plain,
    extensions: [layout.init(() => parts.layout), undoHistory.of(history()), undoLayout, extensions],
  })
}

export const textIn = (state: EditorState): string => join(state.doc.toString(), state.field(layout))

/**
 * Replaces the text by one that was not typed here. Only what differs is changed, so the cursor keeps its place. The
 * undo history ends, since its steps belong to the previous text.
 */
export function replacement(state: EditorState, text: string): Transaction[] {
  const parts = split(text)
  const annotations = Transaction.remote.of(true)
  const changed = state.update({
    changes: changesBetween(state.doc.toString(), parts.plain),
    effects: [setLayout.of(parts.layout), undoHistory.reconfigure([])],
    annotations,
  })
  return [changed, changed.state.update({ effects: undoHistory.reconfigure(history()), annotations })]
}

function changesBetween(before: string, after: string): ChangeSpec[] {
  const lines = linesOf(before)
  const starts = [0]
  for (const line of lines) starts.push(starts.at(-1)! + line.length)
  const change = (from: number, to: number, text: string): ChangeSpec => {
    const start = starts[from]!
    const within = changeBetween(before.slice(start, starts[to]), text)
    return { from: start + within.from, to: start + within.to, insert: text.slice(within.from, within.end) }
  }
  return hunksOf(lines, linesOf(after)).flatMap(({ from, to, lines: added }) =>
    to - from === added.length
      ? added.map((line, at) => change(from + at, from + at + 1, line))
      : change(from, to, added.join('')),
  )
}
