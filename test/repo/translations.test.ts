/**
 * Checks that each Chinese page has the commands, output and files of its English original, which other tests run. Only
 * trailing comments may differ.
 */
import assert from 'node:assert/strict'
import { globSync } from 'node:fs'
import { basename } from 'node:path'
import { test } from 'node:test'
import { blocksOf, readPage } from '../support/pages.ts'
import { ROOT } from '../support/process.ts'

const blocks = (page: string) =>
  blocksOf(readPage(page)).map(({ language, text }) => `${language}\n${text.replaceAll(/(?<=\S) +# .*/g, '')}`)

for (const page of globSync('docs/zh-CN/*.md', { cwd: ROOT })) {
  const original = basename(page) === 'README.md' ? 'README.md' : `docs/guides/${basename(page)}`
  test(`${page} has the code blocks of ${original}`, () => {
    assert.ok(blocks(original).length > 0)
    assert.deepEqual(blocks(page), blocks(original))
  })
}

test('the Chinese README has the figures of the English one', () => {
  const figures = (page: string) => readPage(page).match(/<!--.*/g)
  assert.notEqual(figures('README.md'), null)
  assert.deepEqual(figures('docs/zh-CN/README.md'), figures('README.md'))
})
