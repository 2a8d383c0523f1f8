/** Checks that the findings of `consul doctor` lead to pages that exist, and that the manual lists their checks. */
import assert from 'node:assert/strict'
import { globSync } from 'node:fs'
import { test } from 'node:test'
import { readPage } from '../support/pages.ts'
import { ROOT } from '../support/process.ts'

const sourceOf = (pattern: string) =>
  globSync(pattern, { cwd: ROOT })
    .filter((file) => !file.endsWith('.test.ts'))
    .map((file) => readPage(file))
    .join('\n')

const anchorOf = (heading: string) =>
  heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')

test('every page and section that a finding names exists', () => {
  const links = [...sourceOf('src/cli/doctor/**/*.ts').matchAll(/'((?:guides|reference)\/[\w-]+\.md)(?:#([\w-]+))?'/g)]
  assert.ok(links.length > 50)
  const broken = links.filter(([, page, anchor]) => {
    const headings = readPage(`docs/${page}`).matchAll(/^#+ (.+)/gm)
    return anchor !== undefined && !Array.from(headings, ([, text]) => anchorOf(text!)).includes(anchor)
  })
  assert.deepEqual(
    broken.map(([link]) => link),
    [],
  )
})

test('the reference lists every check', () => {
  const names = Array.from(
    sourceOf('src/cli/doctor/{checks/*,local*}.ts').matchAll(/Check: '([\w-]+)'/g),
    ([, name]) => name,
  )
  assert.ok(names.length > 30)
  const reference = readPage('docs/reference/doctor.md')
  assert.deepEqual(
    names.filter((name) => !reference.includes(`\`${name}\``)),
    [],
  )
})
