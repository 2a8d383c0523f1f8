/** Declares the strings of one part of the UI in every language, so that they are loaded with that part. */
import { getPreference, usePreference } from '../session.ts'

/** Each language's own name. */
export const LANGUAGE_NAMES = { en: 'English', 'zh-CN': '简体中文' } as const
export type LanguageCode = keyof typeof LANGUAGE_NAMES

const CODES = Object.keys(LANGUAGE_NAMES) as LanguageCode[]

/** The chosen language, or else the browser's first supported one. */
export function currentLanguage(chosen = getPreference('language')): LanguageCode {
  for (const wanted of [chosen, ...navigator.languages]) {
    const found = CODES.find((code) => code.split('-')[0] === wanted.split('-')[0])
    if (found !== undefined) return found
  }
  return 'en'
}

export function useLanguage(): LanguageCode {
  return currentLanguage(usePreference('language'))
}

export interface TextsHook<T> {
  (): T
  /** The strings in the current language, for code outside components. */
  current(): T
}

/**
 * The English strings define the keys; the compiler requires the same ones in Chinese.
 * @returns a hook that yields the strings in the current language
 */
export function defineTexts<T>(all: { en: T; 'zh-CN': NoInfer<T> }): TextsHook<T> {
  return Object.assign(() => all[useLanguage()], { current: () => all[currentLanguage()] })
}

/** A number with an English noun whose plural ends in "s": "1 key", "2,000 keys". */
export function counted(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`
}
