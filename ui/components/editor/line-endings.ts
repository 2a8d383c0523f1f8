/**
 * Keeps a text's line endings and byte order mark while an editor, which knows only line feeds, changes it. Every byte
 * outside an edit stays as it was.
 */
import { changeBetween } from '../kit/caret.ts'

export const ENDINGS = { LF: '\n', CRLF: '\r\n', CR: '\r' } as const
export type Ending = (typeof ENDINGS)[keyof typeof ENDINGS]

const BOM = '\ufeff'
const BREAKS = /\r\n|\r|\n/g

/** What an editor does not keep. */
export interface Layout {
  hasBom: boolean
  /** The ending of each line but the last. */
  endings: readonly string[]
  /** The most frequent ending at the start, which new lines get. */
  usual: string
}

/** Replaces `removed` line breaks, from the end of the line `line` (counted from 0) on, by `added` new ones. */
export interface LineEdit {
  line: number
  removed: number
  added: number
}

/** @returns `plain`: the text for the editor */
export function split(text: string): { plain: string; layout: Layout } {
  const hasBom = text.startsWith(BOM)
  const endings: string[] = text.match(BREAKS) ?? []
  const countOf = (ending: string) => endings.filter((each) => each === ending).length
  const usual = Object.values(ENDINGS).reduce((most, each) => (countOf(each) > countOf(most) ? each : most))
  return { plain: text.slice(hasBom ? 1 : 0).replace(BREAKS, '\n'), layout: { hasBom, endings, usual } }
}

export function join(plain: string, { hasBom, endings }: Layout): string {
  let line = 0
  return (hasBom ? BOM : '') + plain.replace(/\n/g, () => endings[line++]!)
}

interface EditContext {
  /** The ending for the first line break of a text. */
  first?: Ending
  /** The pasted text, if the edit is a paste. */
  clipboard?: string | undefined
}

/**
 * A paste keeps its endings if the text had none. Otherwise it gets the usual one, also if it replaces all lines, since a
 * clipboard may have changed them.
 * @param edits in ascending order, with the line numbers from before all of them
 * @returns the same object if no line break has changed
 */
export function edited(layout: Layout, edits: readonly LineEdit[], { first = '\n', clipboard }: EditContext): Layout {
  let { endings } = layout
  const usual = endings.length === 0 ? first : layout.usual
  for (const { line, removed, added } of edits.toReversed()) {
    if (removed === 0 && added === 0) continue
    endings = endings.slice(0, line).concat(new Array(added).fill(usual), endings.slice(line + removed))
  }
  if (endings === layout.endings) return layout
  const own = clipboard === undefined || layout.endings.length > 0 ? undefined : split(clipboard).layout
  return own?.endings.length === endings.length ? { ...own, hasBom: layout.hasBom } : { ...layout, endings, usual }
}

export const withEnding = (text: string, ending: Ending): string => text.replace(BREAKS, ending)

/** The one edit between two texts, for an editor that reports only its new text. */
export function editBetween(before: string, after: string): LineEdit {
  const { from, to, end } = changeBetween(before, after)
  const breaks = (text: string) => text.split('\n').length - 1
  return {
    line: breaks(before.slice(0, from)),
    removed: breaks(before.slice(from, to)),
    added: breaks(after.slice(from, end)),
  }
}

/** Names the line endings. Undefined for a text of one line. */
export function endingsName(text: string): keyof typeof ENDINGS | 'mixed' | undefined {
  if (!text.includes('\r')) return text.includes('\n') ? 'LF' : undefined
  const kinds = new Set(text.match(BREAKS))
  return kinds.size > 1 ? 'mixed' : kinds.has('\r') ? 'CR' : 'CRLF'
}

/** Tracks the text of a plain text area. */
export class ExactText {
  text = ''
  plain = ''
  #layout!: Layout
  #start!: { plain: string; layout: Layout }

  constructor(text: string) {
    this.reset(text)
  }

  reset(text: string): void {
    this.#start = split(text)
    this.#layout = this.#start.layout
    this.plain = this.#start.plain
    this.text = text
  }

  /** @returns the new text */
  change(plain: string, context: EditContext = {}): string {
    // Undoing all edits restores the endings too.
    const isUndone = plain === this.#start.plain && context.clipboard === undefined
    this.#layout = isUndone ? this.#start.layout : edited(this.#layout, [editBetween(this.plain, plain)], context)
    this.plain = plain
    this.text = join(plain, this.#layout)
    return this.text
  }
}
