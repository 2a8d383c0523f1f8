/**
 * Encodes a large value in steps, with the ordinary encoders. Inside `encodeInPart`, once a step's work is done, long
 * strings and lists leave a gap in the text, which `chunksOf` fills later. The value must not change meanwhile, and a
 * text with a gap must not be cached or hashed.
 */

/** The work of one step, in list items: a few milliseconds. */
export const ITEMS_PER_STEP = 2048
export const CHUNK_CHARS = 64 << 10
/** Encloses the number of a gap. It occurs in no JSON text, and `indentJson` treats a gap as one value. */
const MARK = '\x01'

/** @param before the text since the previous gap, which shows the indentation */
type Fill = (before: string) => Iterable<Encoded>

export interface Unfinished {
  text: string
  gaps: readonly Fill[]
}

export type Encoded = string | Unfinished

/** Infinite outside `encodeInPart`, where no gaps are left. */
let itemsLeft = Number.POSITIVE_INFINITY
let gaps: Fill[] = []

/** Calls cannot be nested. */
export function encodeInPart<T, A>(encode: (value: T, argument: A) => string, value: T, argument: A): Encoded {
  itemsLeft = ITEMS_PER_STEP
  try {
    const text = encode(value, argument)
    return gaps.length === 0 ? text : { text, gaps }
  } finally {
    itemsLeft = Number.POSITIVE_INFINITY
    if (gaps.length > 0) gaps = []
  }
}

export function documentInPart(encode: () => string): Encoded {
  return encodeInPart(encode, undefined, undefined)
}

/** Counts this much work for the current step, if it fits. */
export function fitsStep(items: number): boolean {
  if (items > itemsLeft) return false
  itemsLeft -= items
  return true
}

/** @returns the text that stands for the gap */
export function leaveGap(fill: Fill): string {
  return `${MARK}${gaps.push(fill) - 1}${MARK}`
}

/** The number of gaps that the current step has left. */
export function gapCount(): number {
  return gaps.length
}

/** The complete text. Each chunk takes about one step. */
export function* chunksOf(parts: Iterable<Encoded>): Generator<string> {
  let chunk = ''
  for (const piece of piecesOf(parts)) {
    chunk += piece
    if (chunk.length < CHUNK_CHARS) continue
    yield chunk
    chunk = ''
  }
  if (chunk !== '') yield chunk
}

function* piecesOf(parts: Iterable<Encoded>): Generator<string> {
  for (const part of parts) {
    if (typeof part === 'string') {
      yield part
      continue
    }
    const pieces = part.text.split(MARK)
    for (let at = 0; at < pieces.length; at += 2) {
      yield pieces[at]!
      if (at + 1 < pieces.length) yield* piecesOf(part.gaps[Number(pieces[at + 1])]!(pieces[at]!))
    }
  }
}
