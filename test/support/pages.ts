/** Reads the fenced blocks of a documentation page. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './process.ts'

export interface Block {
  language: string
  text: string
  /** The file that the block shows, if its first line is a comment with just a path. */
  file: string | undefined
}

export const readPage = (page: string): string => readFileSync(join(ROOT, page), 'utf8')

export function blocksOf(markdown: string): Block[] {
  return [...markdown.matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)].map(([, language, text]) => ({
    language: language!,
    text: text!,
    file: /^# (\S*[./]\S+)\n/.exec(text!)?.[1],
  }))
}

/** The text under a level 2 heading. */
export function sectionOf(markdown: string, heading: string): string {
  const section = markdown.split(/^## /m).find((each) => each.startsWith(`${heading}\n`))
  assert.ok(section !== undefined, `no section "${heading}"`)
  return section
}
