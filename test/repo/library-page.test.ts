/** Checks that docs/reference/library.md covers the library's exports, and names only methods that exist. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../src/api/index.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const PAGE = readFileSync(join(ROOT, 'docs/reference/library.md'), 'utf8')
const isMentioned = (name: string) => new RegExp(`\`${name}[\`(]`).test(PAGE)

test('every entry point has a section, and every value that it exports is mentioned', async () => {
  const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  for (const [subpath, targets] of Object.entries<Record<string, string>>(exports)) {
    assert.ok(PAGE.includes(`\n## proconsul${subpath.slice(1)}\n`), subpath)
    const names = Object.keys(await import(join(ROOT, targets['proconsul-source']!)))
    assert.ok(names.length > 0)
    assert.deepEqual(
      names.filter((name) => !isMentioned(name)),
      [],
    )
  }
})

test('every property of the client is mentioned, and every listed method exists', () => {
  const client: Record<string, object> = { ...connect() }
  assert.deepEqual(
    Object.keys(client).filter((name) => !isMentioned(name)),
    [],
  )
  const rows = PAGE.slice(PAGE.indexOf('| property | methods |'), PAGE.indexOf('| `ui`, '))
  const listed = [...rows.matchAll(/^\| `(\w+)` \|(.*)/gm)].flatMap(([, property, methods]) =>
    Array.from(methods!.matchAll(/`(\w+)`/g), ([, method]) => [property!, method!] as const),
  )
  assert.ok(listed.length > 100)
  assert.deepEqual(
    listed.filter(([property, method]) => !(method in client[property]!)),
    [],
  )
})
