/** The strings of the text editor. */
import { defineTexts } from '../../texts/define.ts'

const FORMATS = { json: 'JSON', yaml: 'YAML', hcl: 'HCL', ini: 'INI / properties', toml: 'TOML', xml: 'XML' }

export const useTexts = defineTexts({
  en: {
    language: 'Language',
    languages: { text: 'Plain text', ...FORMATS },
    lines: (count: number) => `${count.toLocaleString('en')} ${count === 1 ? 'line' : 'lines'}`,
    lineEndings: 'Line endings',
    endings: { LF: 'LF', CRLF: 'CRLF', CR: 'CR', mixed: 'Mixed line endings' },
    pasteConverted: 'The pasted lines were given the line endings of this text.',
  },
  'zh-CN': {
    language: '语言',
    languages: { text: '纯文本', ...FORMATS },
    lines: (count) => `${count.toLocaleString('en')} 行`,
    lineEndings: '换行符',
    endings: { LF: 'LF', CRLF: 'CRLF', CR: 'CR', mixed: '混合换行符' },
    pasteConverted: '粘贴的行已改用此文本的换行符。',
  },
})
