/** What the generators of expressions share. */
import type { Random } from '../../../src/base/random.ts'

export const picker =
  (random: Random) =>
  <T>(items: readonly T[]): T =>
    items[random.int(items.length)]!

/** Inserts one of the pieces, deletes a character, or cuts the text off. */
export function damaged(random: Random, text: string, pieces: readonly string[]): string {
  const chars = [...text]
  const at = random.int(chars.length + 1)
  const how = random.int(5)
  if (how === 0) return chars.slice(0, at).join('')
  return (how === 1 ? chars.toSpliced(at, 1) : chars.toSpliced(at, 0, picker(random)(pieces))).join('')
}
