/** Selects the UI strings: the chosen language, or else the browser's first supported one. */
import { getPreference, usePreference } from '../session.ts'
import { en, type Texts } from './en.ts'
import { zhCN } from './zh-CN.ts'

export const LANGUAGES: Readonly<Record<string, Texts>> = { en, 'zh-CN': zhCN }

export function currentLanguage(chosen = getPreference('language')): string {
  if (chosen in LANGUAGES) return chosen
  for (const preferred of navigator.languages) {
    const found = Object.keys(LANGUAGES).find((name) => name.split('-')[0] === preferred.split('-')[0])
    if (found !== undefined) return found
  }
  return 'en'
}

export function useTexts(): Texts {
  return LANGUAGES[currentLanguage(usePreference('language'))]!
}
