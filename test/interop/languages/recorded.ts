/** The recording of Consul's answers to generated expressions, and what they were evaluated against. */
import { readFileSync } from 'node:fs'
import { brotliDecompressSync } from 'node:zlib'
import { TEMPLATE_TYPE } from '../../../src/model/catalog/prepared-query.ts'

export const RECORDED = process.env.LANGUAGES_FILE ?? new URL('../testdata/languages-1.16.4.json.br', import.meta.url)

export type Language = 'templates' | 'bind names' | 'selectors' | 'filters' | 'address templates'

export interface Recording {
  /** The instances that the filters select from, as Consul lists them. */
  instances: { ServiceID: string }[]
  answers: Record<Language, [expression: string, answer: string][]>
}

export const readRecording = (): Recording => JSON.parse(brotliDecompressSync(readFileSync(RECORDED)).toString())

export const TEMPLATE = {
  Name: 'q-7',
  Template: { Type: TEMPLATE_TYPE, Regexp: '^q-(\\d+)(.*)$', RemoveEmptyTags: false },
}
export const LOOKED_UP = 'q-71é'

/** Consul accepts a template that converts a string to an integer, and then panics whenever it is looked up. */
export const PANICS = 'panics'

export const CLAIM_MAPPINGS = { a: 'a', b: 'b' }
