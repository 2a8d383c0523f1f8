import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { makeFolders } from './folders.ts'

suite('making folders', () => {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-folders-'))
  after(() => rmSync(root, { recursive: true }))

  test('makes those above too, and tells the uppermost', async () => {
    const path = join(root, 'a/b/c')
    assert.equal(await makeFolders(path, 0o700), join(root, 'a'))
    assert.equal(statSync(path).mode & 0o777, 0o700)
    assert.equal(await makeFolders(path), undefined)
    assert.equal(await makeFolders(`${path}/d/`), `${path}/d/`)
  })

  test('two at once do not disturb each other', async () => {
    await Promise.all(['x/y/1', 'x/y/2', 'x/y', 'x/y/1'].map((name) => makeFolders(join(root, name))))
    assert.ok(statSync(join(root, 'x/y/2')).isDirectory())
  })

  test('where none can be made it ends, and says why', async () => {
    writeFileSync(join(root, 'file'), '')
    symlinkSync('/nowhere/at/all', join(root, 'dangling'))
    await assert.rejects(makeFolders(join(root, 'file')), { code: 'EEXIST' })
    await assert.rejects(makeFolders(join(root, 'file/below')), { code: 'ENOTDIR' })
    await assert.rejects(makeFolders(join(root, 'dangling')), { code: 'EEXIST' })
    if (existsSync('/proc/self')) await assert.rejects(makeFolders('/proc/none/below'), { code: 'ENOENT' })
  })
})
