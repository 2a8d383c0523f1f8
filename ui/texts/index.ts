/** The strings of the pages that do not use `defineTexts` yet. */
import { defineTexts } from './define.ts'
import { en } from './en.ts'
import { zhCN } from './zh-CN.ts'

export { currentLanguage } from './define.ts'
export const useTexts = defineTexts({ en, 'zh-CN': zhCN })
