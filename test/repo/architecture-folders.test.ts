/** Checks the table of folders in docs/architecture.md against the first two levels of `src`. */
import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const SRC = resolve(import.meta.dirname, '../../src')
const [, section = ''] =
  /^## Folders\n([\s\S]*?)^## /m.exec(readFileSync(join(SRC, '../docs/architecture.md'), 'utf8')) ?? []

const namesIn = (cell: string) => [...cell.matchAll(/`([^`]+)`/g)].map(([, name]) => name!)

const rows = [...section.matchAll(/^\| (`.*?) \| (.*) \|$/gm)].map(([, folders, content]) => ({
  folders: namesIn(folders!),
  mentioned: namesIn(content!),
}))

test('every folder has a row, or is named in the row of its parent', () => {
  const listed = new Set(
    rows.flatMap(({ folders, mentioned }) =>
      folders.flatMap((folder) => [folder, ...mentioned.map((name) => `${folder}/${name}`)]),
    ),
  )
  // Folders count by their source files, which leaves out test data.
  const folders = globSync('*/**/*.ts', { cwd: SRC }).map((file) => file.split('/').slice(0, -1).slice(0, 2).join('/'))
  assert.deepEqual(
    [...new Set(folders)].filter((folder) => !listed.has(folder) && !folder.endsWith('/testdata')),
    [],
  )
})

test('every row is of a folder that exists', () => {
  assert.deepEqual(
    rows.flatMap(({ folders }) => folders).filter((folder) => !existsSync(join(SRC, folder))),
    [],
  )
})
