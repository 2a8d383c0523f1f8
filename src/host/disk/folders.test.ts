import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { makeFolders } from './folders.ts'

suite('makeFolders', () => {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-folders-'))
  after(() => rmSync(root, { recursive: true }))

  test('creates parents and returns the topmost new directory', async () => {
    const path = join(root, 'a/b/c')
    assert.equal(await makeFolders(path, 0o700), join(root, 'a'))
    assert.equal(statSync(path).mode & 0o777, 0o700)
    assert.equal(await makeFolders(path), undefined)
    assert.equal(await makeFolders(`${path}/d/`), `${path}/d/`)
  })

  test('is safe to call concurrently', async () => {
    await Promise.all(['x/y/1', 'x/y/2', 'x/y', 'x/y/1'].map((name) => makeFolders(join(root, name))))
    assert.ok(statSync(join(root, 'x/y/2')).isDirectory())
  })

  test('fails with the system error where no directory can be created', async () => {
    writeFileSync(join(root, 'file'), '')
    symlinkSync('/nowhere/at/all', join(root, 'dangling'))
    await assert.rejects(makeFolders(join(root, 'file')), { code: 'EEXIST' })
    await assert.rejects(makeFolders(join(root, 'file/below')), { code: 'ENOTDIR' })
    await assert.rejects(makeFolders(join(root, 'dangling')), { code: 'EEXIST' })
    if (existsSync('/proc/self/fd')) await assert.rejects(makeFolders('/proc/none/below'), { code: 'ENOENT' })
  })
})
