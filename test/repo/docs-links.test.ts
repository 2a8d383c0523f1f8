/**
 * Checks that every link in the README, the changelog, docs/, examples/ and bench/ points to an existing file and
 * heading, and that users' pages do not link into the internals.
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

/** The files to which a page links, relative to the root. */
const targetsOf = (page: string) =>
  Array.from(prose(join(ROOT, page)).matchAll(LINK), ([, link]) =>
    relative(ROOT, resolve(ROOT, dirname(page), link!.split('#')[0]!)),
  )

test('no guide or reference page links into the internals', () => {
  const internals = join('docs', 'internals')
  const links = globSync('docs/{guides,reference}/**/*.md', { cwd: ROOT }).flatMap((page) =>
    targetsOf(page)
      .filter((target) => target.startsWith(internals))
      .map((target) => `${page}: ${target}`),
  )
  assert.deepEqual(links, [])
})

test('every page can be reached from the README', () => {
  const reached = new Set(['README.md'])
  for (const page of reached) {
    for (const target of targetsOf(page)) {
      if (pages.includes(target)) reached.add(target)
    }
  }
  assert.deepEqual(
    pages.filter((page) => !reached.has(page)),
    [],
  )
})
