import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  closeSync,
  createReadStream,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { makeLog, silentLog } from '../../base/logging/log.ts'
import { type LogFileOptions, openLogFile } from './log-file.ts'

suite('log file', () => {
  let root = ''
  let now = 1_600_000_000_000
  before(() => {
    root = mkdtempSync(join(tmpdir(), 'proconsul-log-'))
  })
  after(() => rmSync(root, { recursive: true, force: true }))

  async function open(name: string, options: Partial<LogFileOptions>, folder = mkdtempSync(join(root, 'x-'))) {
    const file = await openLogFile({
      path: `${folder}/${name}`,
      rotateBytes: 0,
      rotateMs: 0,
      maxFiles: 0,
      clock: () => now++,
      log: silentLog,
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

  test('a file that cannot be deleted is reported, and stops neither the start nor the rotation', async () => {
    const folder = mkdtempSync(join(root, 'x-'))
    mkdirSync(join(folder, 'a-1000000000000000000.log'))
    const warnings: string[] = []
    const log = makeLog(
      'agent',
      ({ message }) => warnings.push(message),
      () => 'warn',
    )
    const { file } = await open('a.log', { rotateBytes: 1, maxFiles: -1, log }, folder)
    for (const line of ['one', 'two', 'three']) file.write(line)
    await file.close()
    assert.deepEqual(readdirSync(folder).sort(), ['a-1000000000000000000.log', 'a.log'])
    assert.deepEqual(
      [readFileSync(join(folder, 'a.log'), 'utf8'), warnings],
      ['three\n', ['failed to delete an old log file']],
    )
  })

  test('a full disk is reported once', { skip: !existsSync('/dev/full') }, async () => {
    const warnings: string[] = []
    const log = makeLog(
      'agent',
      ({ message }) => warnings.push(message),
      () => 'warn',
    )
    const { file } = await open('full', { log }, '/dev')
    for (const line of ['one', 'two', 'three']) file.write(line)
    await file.close()
    assert.deepEqual(warnings, ['failed to write to the log file, so lines are lost'])
  })

  test('uses the configured name and appends after a restart', async () => {
    for (const [given, shown] of [
      ['a.txt', 'a.txt'],
      ['a', 'a'],
      ['', 'consul.log'],
    ] as const) {
      const first = await open(given, {})
      first.file.write('one')
      await first.file.close()
      const { file, texts } = await open(given, {}, first.folder)
      file.write('two')
      await file.close()
      assert.deepEqual(texts(), [[shown, 'one\ntwo\n']])
    }
  })

  test('rotates by size, and prunes old files on rotation and at startup', async () => {
    const { file, texts, folder } = await open('a.log', { rotateBytes: 8, maxFiles: 2 })
    for (let i = 0; i < 10; i++) file.write(`line ${i}`)
    await file.close()
    assert.deepEqual(texts(), [
      ['a-TIME.log', 'line 4\nline 5\n'],
      ['a-TIME.log', 'line 6\nline 7\n'],
      ['a.log', 'line 8\nline 9\n'],
    ])
    writeFileSync(join(folder, 'a-readme.log'), 'of somebody else')
    await (await open('a.log', { maxFiles: 1 }, folder)).file.close()
    assert.deepEqual(
      texts().map(([name, text]) => `${name} ${text}`),
      ['a-TIME.log line 6\nline 7\n', 'a-readme.log of somebody else', 'a.log line 8\nline 9\n'],
    )
  })

  test('keeps both files when two rotations have the same timestamp', async () => {
    const { file, texts } = await open('a', { rotateBytes: 1, clock: () => 5 })
    for (const text of ['one', 'two', 'three']) file.write(text)
    await file.close()
    assert.deepEqual(
      texts().map(([, text]) => text),
      ['three\n', 'one\n', 'two\n'],
    )
  })

  test('rotates by age, and keeps no old files if maxFiles is negative', async () => {
    const { file, texts } = await open('a.log', { rotateMs: 60_000, maxFiles: -1 })
    file.write('old')
    await file.flush()
    now += 60_000
    file.write('new')
    await file.close()
    assert.deepEqual(texts(), [['a.log', 'new\n']])
  })

  test('recreates a moved file at the next rotation', async () => {
    const { file, texts, folder } = await open('a.log', { rotateMs: 60_000 })
    file.write('old')
    await file.flush()
    renameSync(join(folder, 'a.log'), join(folder, 'b'))
    now += 60_000
    file.write('new')
    await file.close()
    assert.deepEqual(texts(), [
      ['a.log', 'new\n'],
      ['b', 'old\n'],
    ])
  })

  /** Writes two lines, of which the first makes rotation due. */
  async function writeTwice(folder: string): Promise<void> {
    const { file } = await open('out', { rotateBytes: 1, maxFiles: 1 }, folder)
    for (const line of ['one', 'two']) file.write(line)
    await file.close()
  }

  test('does not rotate a named pipe', async () => {
    const folder = mkdtempSync(join(root, 'x-'))
    spawnSync('mkfifo', [join(folder, 'out')])
    const [read] = await Promise.all([text(createReadStream(join(folder, 'out'))), writeTwice(folder)])
    assert.deepEqual([read, readdirSync(folder)], ['one\ntwo\n', ['out']])
  })

  test('does not rotate a link to a descriptor, as /dev/stdout is, even if that is a regular file', async () => {
    const folder = mkdtempSync(join(root, 'x-'))
    const fd = openSync(join(folder, 'redirected'), 'a')
    symlinkSync(`/dev/fd/${fd}`, join(folder, 'out'))
    await writeTwice(folder).finally(() => closeSync(fd))
    assert.deepEqual(readdirSync(folder).sort(), ['out', 'redirected'])
    assert.equal(readFileSync(join(folder, 'redirected'), 'utf8'), 'one\ntwo\n')
  })

  test('rotates the target of a link, and keeps the link', async () => {
    const [folder, other] = [mkdtempSync(join(root, 'x-')), mkdtempSync(join(root, 'x-'))]
    symlinkSync(join(other, 'real.log'), join(folder, 'out'))
    await writeTwice(folder)
    assert.ok(lstatSync(join(folder, 'out')).isSymbolicLink())
    assert.equal(readFileSync(join(folder, 'out'), 'utf8'), 'two\n')
    assert.match(readdirSync(other).sort().join(' '), /^real-\d+\.log real\.log$/)
  })

  test('ends a line that a full disk has cut off, also after a restart', {
    skip: process.platform !== 'linux',
  }, async () => {
    const folder = mkdtempSync(join(root, 'x-'))
    // A limit on the file's size acts as the full disk.
    const program = `
      import { spawnSync } from 'node:child_process'
      const { openLogFile } = await import(${JSON.stringify(import.meta.resolve('./log-file.ts'))})
      const limit = (bytes) => spawnSync('prlimit', ['--pid=' + process.pid, '--fsize=' + bytes + ':'])
      const options = { rotateBytes: 0, rotateMs: 0, maxFiles: 0, clock: Date.now, log: { warn() {} } }
      const file = await openLogFile({ path: process.argv[1], ...options })
      for (const [bytes, line] of [[3, 'first'], [3, 'lost'], [14, 'second'], [14, 'third']]) {
        limit(bytes)
        file.write(line)
        await file.flush(10_000)
      }`
    const { stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program, join(folder, 'a.log')])
    const { file, texts } = await open('a.log', {}, folder)
    file.write('restarted')
    await file.close()
    assert.deepEqual(texts(), [['a.log', 'fir\nsecond\nthi\nrestarted\n']], String(stderr))
  })

  test('has the last lines before an uncaught exception', () => {
    const path = join(root, 'crash.log')
    const program = `
      const { openLogFile } = await import(${JSON.stringify(import.meta.resolve('./log-file.ts'))})
      const file = await openLogFile({ path: process.argv[1], rotateBytes: 0, rotateMs: 0, maxFiles: 0, clock: Date.now })
      setImmediate(() => {
        for (const line of ['one', 'two', 'three']) file.write(line)
        throw new Error('crash')
      })`
    const { stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program, path], { encoding: 'utf8' })
    assert.match(stderr, /Error: crash/)
    assert.equal(readFileSync(path, 'utf8'), 'one\ntwo\nthree\n')
  })

  test('reports a missing directory', async () => {
    await assert.rejects(
      () =>
        openLogFile({
          path: `${root}/none/a.log`,
          rotateBytes: 0,
          rotateMs: 0,
          maxFiles: 0,
          clock: () => 0,
          log: silentLog,
        }),
      /^Error: Failed to setup logging: open .*: no such file or directory$/,
    )
  })
})
