/** Checks that the source files and pages that comments and docs cite exist in this repository. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const ROOT = resolve(import.meta.dirname, '../..')
const files = globSync(['*.md', '{src,test,ui,bench,scripts,docs}/**/*.{ts,tsx,md}'], { cwd: ROOT })

/** A citation may leave out leading folders. */
const citable = new Set(files.flatMap((file) => file.split('/').map((_, i, parts) => parts.slice(i).join('/'))))

const COMMENT_LINE = /^ *(\/?\*|\/\/).*/gm
/** Of Markdown pages only those under `docs/` are checked: others belong to the specifications of other projects. */
const CITATION = /(?<![\w./*-])((?:[\w-]+\/)*[a-z][\w.-]*\.tsx?|docs\/[\w/-]+\.md)\b/g

test('every cited file exists', () => {
  const missing = files.flatMap((file) => {
    const content = readFileSync(join(ROOT, file), 'utf8')
    const prose = file.endsWith('.md') ? content : (content.match(COMMENT_LINE) ?? []).join('\n')
    return (prose.match(CITATION) ?? []).filter((path) => !citable.has(path)).map((path) => `${file} cites ${path}`)
  })
  assert.deepEqual(missing, [])
})

test("the program does not link to Consul's site", () => {
  const sources = files.filter((file) => /^(src|ui)\//.test(file))
  const linking = sources.filter((file) => /\/\/(www\.)?consul\.io/.test(readFileSync(join(ROOT, file), 'utf8')))
  assert.deepEqual(linking, [])
})
