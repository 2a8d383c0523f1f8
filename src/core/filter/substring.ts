/** Substring search in linear time. */

/** V8's own search can take the product of both lengths. */
const NATIVE_LENGTH_MAX = 16

export function substringTest(part: string): (text: string) => boolean {
  if (part.length <= NATIVE_LENGTH_MAX) return (text) => text.includes(part)
  // Knuth, Morris and Pratt: for each prefix, the length of its longest proper prefix that is also its suffix.
  const borders = new Int32Array(part.length)
  const extend = (matched: number, char: number) => {
    let length = matched
    while (length > 0 && part.charCodeAt(length) !== char) length = borders[length - 1]!
    return part.charCodeAt(length) === char ? length + 1 : 0
  }
  for (let at = 1; at < part.length; at++) borders[at] = extend(borders[at - 1]!, part.charCodeAt(at))
  const head = part.slice(0, NATIVE_LENGTH_MAX)
  return (text) => {
    let matched = 0
    for (let at = text.indexOf(head); at >= 0 && at < text.length && matched < part.length; at++) {
      matched = extend(matched, text.charCodeAt(at))
    }
    return matched === part.length
  }
}
