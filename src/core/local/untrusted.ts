/** Lenient readers for values from untrusted files. A value of the wrong type is read as empty. */

export function readObject(raw: unknown): Record<string, unknown> | undefined {
  return typeof raw === 'object' && raw !== null && !Array.isArray(raw) ? (raw as Record<string, unknown>) : undefined
}

export function readObjects(raw: unknown): Record<string, unknown>[] {
  return Array.isArray(raw) ? raw.map(readObject).filter((one) => one !== undefined) : []
}

export function readStringMap(raw: unknown): Record<string, string> | null {
  const given = readObject(raw)
  return given === undefined
    ? null
    : Object.fromEntries(Object.entries(given).filter((pair): pair is [string, string] => typeof pair[1] === 'string'))
}

export function readStrings(raw: unknown): string[] | null {
  return Array.isArray(raw) ? raw.filter((item): item is string => typeof item === 'string') : null
}

export function readString(raw: unknown): string {
  return typeof raw === 'string' ? raw : ''
}

export function readInteger(raw: unknown): number {
  return typeof raw === 'number' && Number.isSafeInteger(raw) ? raw : 0
}
