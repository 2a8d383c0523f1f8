/** Typed accessors for merged settings, whose shapes decode.ts has validated. */
import type { Nanos } from '../../base/units.ts'
import { type Setting, type Settings, settingAt } from './decode.ts'
import { readDuration } from './duration.ts'
import { KEYS } from './keys.ts'

export interface Reader {
  said(key: string): boolean
  text(key: string): string | undefined
  whole(key: string): number
  flag(key: string): boolean | undefined
  /** False if the key is unset and has no default. */
  isEnabled(key: string): boolean
  list(key: string): string[]
  map(key: string): Record<string, string>
  duration(key: string): Nanos
}

/**
 * @param problems receives the errors of invalid durations
 * @param fallbacks whether an unset key reads as its declared `fallback`
 */
export function makeReader(settings: Settings, problems: string[], { fallbacks = false } = {}): Reader {
  const at = (key: string) => settingAt(settings, key) ?? (fallbacks ? KEYS.get(key)?.fallback : undefined)
  const text = (key: string) => {
    const value = at(key)
    return typeof value === 'string' ? value : undefined
  }
  return {
    said: (key) => settingAt(settings, key) !== undefined,
    text,
    whole: (key) => Number(at(key) ?? 0),
    flag: (key) => {
      const value = at(key)
      return typeof value === 'boolean' ? value : undefined
    },
    isEnabled: (key) => at(key) === true,
    list: (key) => ((at(key) as Setting[] | undefined) ?? []).map(String),
    map: (key) => ({ ...((at(key) as Record<string, string> | undefined) ?? {}) }),
    duration: (key) => readDuration(key, text(key) ?? '0', problems),
  }
}
