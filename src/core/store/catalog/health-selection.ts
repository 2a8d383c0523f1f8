/** Selects the services whose health is reported as gauges. Like the catalog, it ignores letter case. */
import { fold } from '../engine/tables.ts'

/** Names, in which `*` matches any text. */
export interface ServiceSelection {
  services: readonly string[]
  excludedServices: readonly string[]
}

export interface ServiceSelector {
  /** The services that are listed by their full names. They are reported even without instances. */
  expected: readonly string[]
  /** @param key a folded name */
  selects(key: string): boolean
}

export function serviceSelector({ services, excludedServices }: ServiceSelection): ServiceSelector {
  const [isIncluded, isExcluded] = [matcher(services), matcher(excludedServices)]
  return {
    expected: services.filter((name) => !name.includes('*')),
    selects: (key) => isIncluded(key) && !isExcluded(key),
  }
}

function matcher(patterns: readonly string[]): (key: string) => boolean {
  const exact = new Set(patterns.map(fold))
  const wildcards = [...exact].filter((pattern) => pattern.includes('*')).map((pattern) => pattern.split('*'))
  return (key) => exact.has(key) || wildcards.some((parts) => matches(key, parts))
}

/** Without backtracking, since users choose the names. @param parts the two or more texts around the wildcards */
function matches(key: string, parts: readonly string[]): boolean {
  if (!key.startsWith(parts[0]!)) return false
  let at = parts[0]!.length
  for (let i = 1; i < parts.length - 1; i++) {
    const found = key.indexOf(parts[i]!, at)
    if (found < 0) return false
    at = found + parts[i]!.length
  }
  const last = parts.at(-1)!
  return key.length - last.length >= at && key.endsWith(last)
}
