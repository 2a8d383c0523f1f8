/** Names the characters that word processors and web pages put in place of ASCII, which look right but do not parse. */

const LOOKALIKES: readonly [pattern: RegExp, name: string, remedy: string][] = [
  [/\0/, 'a null byte, as in UTF-16 without a byte-order mark', 'save the file as UTF-8'],
  [/[\u2018-\u201f\u00ab\u00bb\u2033\uff02]/, 'a typographic quote', 'replace it with a straight double quote'],
  [/[\u00a0\u2007\u202f]/, 'a no-break space', 'replace it with an ordinary space'],
  [/[\u2000-\u200a\u3000]/, 'a typographic space', 'replace it with an ordinary space'],
  [/[\u00ad\u200b-\u200f\u2060\ufeff]/, 'an invisible character', 'delete it'],
  [/[\u2010-\u2015\u2212]/, 'a typographic dash', 'replace it with a hyphen'],
  [/[\uff01-\uff5e]/, 'a full-width character', 'replace it with its ASCII form'],
]

/** @returns a suffix for the syntax error at this character; "" if it is no lookalike */
export function lookalikeRemedy(char = ''): string {
  const [, name, remedy] = LOOKALIKES.find(([pattern]) => pattern.test(char)) ?? []
  if (name === undefined) return ''
  return `: U+${char.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')} is ${name}; ${remedy}`
}
