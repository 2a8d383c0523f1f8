/** Reads fields of API responses and credential files. A missing field, or one of another type, reads as empty. */

export function fieldAt(value: unknown, ...path: string[]): unknown {
  let inner = value
  for (const name of path) {
    if (typeof inner !== 'object' || inner === null || !Object.hasOwn(inner, name)) return undefined
    inner = (inner as Record<string, unknown>)[name]
  }
  return inner
}

export function stringAt(value: unknown, ...path: string[]): string {
  const field = fieldAt(value, ...path)
  return typeof field === 'string' ? field : ''
}

export function listAt(value: unknown, ...path: string[]): unknown[] {
  const field = fieldAt(value, ...path)
  return Array.isArray(field) ? field : []
}

export function stringsAt(value: unknown, ...path: string[]): string[] {
  return listAt(value, ...path).filter((each) => typeof each === 'string')
}

/** @param what names the text in the error. The parser's own message would quote the text, which may hold secrets. */
export function parseJson(text: string, what: string): unknown {
  try {
    return JSON.parse(text.replace(/^\ufeff/, ''))
  } catch {
    throw new Error(`${what} is not valid JSON`)
  }
}
