/** The segments of a page's URL. A browser resolves `.` and `..` even if they are escaped, so they get a prefix. */

/** `encodeURIComponent` escapes it in every other name. */
const DOT_PREFIX = '$'

const isDots = (name: string) => name === '.' || name === '..'

export function encodeSegment(name: string): string {
  return isDots(name) ? DOT_PREFIX + name : encodeURIComponent(name)
}

/** A URL typed by hand may contain invalid escapes. */
export function decodeSegment(segment: string): string {
  if (segment.startsWith(DOT_PREFIX) && isDots(segment.slice(1))) return segment.slice(1)
  try {
    return decodeURIComponent(segment)
  } catch {
    return segment
  }
}
