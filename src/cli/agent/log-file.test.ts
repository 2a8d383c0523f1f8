import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type LogFileOptions, openLogFile } from './log-file.ts'

suite('log file', () => {
  let root = ''
  let now = 1_600_000_000_000
  before(() => {
    root = mkdtempSync(join(tmpdir(), 'proconsul-log-'))
  })
  after(() => rmSync(root, { recursive: true, force: true }))

  function open(name: string, options: Partial<LogFileOptions>, folder = mkdtempSync(join(root, 'x-'))) {
    const file = openLogFile({
      path: `${folder}/${name}`,
      rotateBytes: 0,
      rotateMs: 0,
      maxFiles: 0,
      clock: () => now++,
      ...options,
    })
    return {
      file,
      folder,
      texts: () =>
        readdirSync(folder)
          .sort()
          .map((one) => [one.replace(/\d{19}/, 'TIME'), readFileSync(join(folder, one), 'utf8')]),
    }
  }

  test('uses the configured name and appends after a restart', () => {
    for (const [given, shown] of [
      ['a.txt', 'a.txt'],
      ['a', 'a'],
      ['', 'consul.log'],
    ] as const) {
      const first = open(given, {})
      first.file.write('one')
      first.file.close()
      const { file, texts } = open(given, {}, first.folder)
      file.write('two')
      file.close()
      assert.deepEqual(texts(), [[shown, 'one\ntwo\n']])
    }
  })

  test('rotates by size, and prunes old files on rotation and at startup', () => {
    const { file, texts, folder } = open('a.log', { rotateBytes: 8, maxFiles: 2 })
    for (let i = 0; i < 10; i++) file.write(`line ${i}`)
    file.close()
    assert.deepEqual(texts(), [
      ['a-TIME.log', 'line 4\nline 5\n'],
      ['a-TIME.log', 'line 6\nline 7\n'],
      ['a.log', 'line 8\nline 9\n'],
    ])
    writeFileSync(join(folder, 'a-readme.log'), 'of somebody else')
    open('a.log', { maxFiles: 1 }, folder).file.close()
    assert.deepEqual(
      texts().map(([name, text]) => `${name} ${text}`),
      ['a-TIME.log line 6\nline 7\n', 'a-readme.log of somebody else', 'a.log line 8\nline 9\n'],
    )
  })

  test('keeps both files when two rotations have the same timestamp', () => {
    const { file, texts } = open('a', { rotateBytes: 1, clock: () => 5 })
    for (const text of ['one', 'two', 'three']) file.write(text)
    file.close()
    assert.deepEqual(
      texts().map(([, text]) => text),
      ['three\n', 'one\n', 'two\n'],
    )
  })

  test('rotates by age, and keeps no old files if maxFiles is negative', () => {
    const { file, texts } = open('a.log', { rotateMs: 60_000, maxFiles: -1 })
    file.write('old')
    now += 60_000
    file.write('new')
    file.close()
    assert.deepEqual(texts(), [['a.log', 'new\n']])
  })

  test('recreates a moved file at the next rotation', () => {
    const { file, texts, folder } = open('a.log', { rotateMs: 60_000 })
    file.write('old')
    renameSync(join(folder, 'a.log'), join(folder, 'b'))
    now += 60_000
    file.write('new')
    file.close()
    assert.deepEqual(texts(), [
      ['a.log', 'new\n'],
      ['b', 'old\n'],
    ])
  })

  test('reports a missing directory', () => {
    assert.throws(
      () => openLogFile({ path: `${root}/none/a.log`, rotateBytes: 0, rotateMs: 0, maxFiles: 0, clock: () => 0 }),
      /^Error: Failed to setup logging: open .*: no such file or directory$/,
    )
  })
})
