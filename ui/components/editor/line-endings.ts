/**
 * Keeps a text's line endings and byte order mark while an editor, which knows only line feeds, changes it. Every byte
 * outside an edit stays as it was.
 */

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
  const usual = ['\n', '\r\n', '\r'].reduce((most, each) => (countOf(each) > countOf(most) ? each : most))
  return { plain: text.slice(hasBom ? 1 : 0).replace(BREAKS, '\n'), layout: { hasBom, endings, usual } }
}

export function join(plain: string, { hasBom, endings }: Layout): string {
  let line = 0
  return (hasBom ? BOM : '') + plain.replace(/\n/g, () => endings[line++]!)
}

/** @param edits in ascending order, with the line numbers from before all of them */
export function edited(layout: Layout, edits: readonly LineEdit[]): Layout {
  let { endings } = layout
  for (const { line, removed, added } of edits.toReversed()) {
    if (removed === 0 && added === 0) continue
    endings = endings.slice(0, line).concat(new Array(added).fill(layout.usual), endings.slice(line + removed))
  }
  return { ...layout, endings }
}

/** The one edit between two texts, for an editor that reports only its new text. */
export function editBetween(before: string, after: string): LineEdit {
  const shorter = Math.min(before.length, after.length)
  let head = 0
  while (head < shorter && before[head] === after[head]) head++
  let tail = 0
  while (tail < shorter - head && before.at(-1 - tail) === after.at(-1 - tail)) tail++
  const breaks = (text: string) => text.split('\n').length - 1
  const middle = (text: string) => breaks(text.slice(head, text.length - tail))
  return { line: breaks(before.slice(0, head)), removed: middle(before), added: middle(after) }
}

/** Names the line endings, unless all are line feeds. */
export function endingsName(text: string): 'CRLF' | 'CR' | 'mixed' | undefined {
  if (!text.includes('\r')) return undefined
  const kinds = new Set(text.match(BREAKS))
  return kinds.size > 1 ? 'mixed' : kinds.has('\r') ? 'CR' : 'CRLF'
}

/** Tracks one editor's text. */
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
  change(plain: string, edits: readonly LineEdit[] = [editBetween(this.plain, plain)]): string {
    // Undoing all edits restores the endings too.
    this.#layout = plain === this.#start.plain ? this.#start.layout : edited(this.#layout, edits)
    this.plain = plain
    this.text = join(plain, this.#layout)
    return this.text
  }
}
