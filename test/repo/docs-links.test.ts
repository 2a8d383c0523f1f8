/**
 * Checks that every link in the README, the changelog, docs/, examples/ and bench/ points to an existing file and
 * heading.
 */
import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { test } from 'node:test'
import { sectionsOf } from '../../src/cli/manual/sections.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const LINK = /\]\(([^)\s]+)\)/g

/** Strips fenced code, which has neither links nor headings. */
const prose = (path: string) => readFileSync(path, 'utf8').replace(/^ *```[\s\S]*?^ *```$/gm, '')

const anchors = (path: string) => new Set(sectionsOf(readFileSync(path, 'utf8')).map(({ anchor }) => anchor))

const pages = [...globSync('*.md', { cwd: ROOT }), ...globSync('{docs,examples,bench}/**/*.md', { cwd: ROOT })]

for (const page of pages) {
  test(`links of ${page}`, () => {
    const path = join(ROOT, page)
    const broken = [...prose(path).matchAll(LINK)]
      .map(([, link]) => link!)
      .filter((link) => !/^[a-z]+:/.test(link))
      .filter((link) => {
        const [file, anchor] = link.split('#')
        const target = file === '' ? path : resolve(dirname(path), decodeURI(file!))
        if (!existsSync(target) || relative(ROOT, target).startsWith('..')) return true
        return anchor !== undefined && !anchors(target).has(decodeURI(anchor))
      })
    assert.deepEqual(broken, [])
  })
}

test('every page can be reached from the README', () => {
  const reached = new Set(['README.md'])
  for (const page of reached) {
    for (const [, link] of prose(join(ROOT, page)).matchAll(LINK)) {
      const target = relative(ROOT, resolve(ROOT, dirname(page), link!.split('#')[0]!))
      if (pages.includes(target)) reached.add(target)
    }
  }
  assert.deepEqual(
    pages.filter((page) => !reached.has(page)),
    [],
  )
})
