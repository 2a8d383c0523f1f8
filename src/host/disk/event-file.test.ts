import assert from 'node:assert/strict'
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { open as openFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { makeLog } from '../../base/logging/log.ts'
import type { EventFile, EventFileOptions } from '../host.ts'
import { openEventFile } from './event-file.ts'
import { pruneRotated, rotatedNames } from './log-path.ts'

suite('an event file', () => {
  let folder = ''
  let now = 1_700_000_000_000
  const reports: string[] = []
  const warnings: string[] = []
  const log = makeLog(
    'agent',
    ({ message }) => warnings.push(message),
    () => 'warn',
  )
  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'proconsul-events-'))
  })
  after(() => rmSync(folder, { recursive: true, force: true }))

  function open(path: string, options: Partial<EventFileOptions> = {}): Promise<EventFile> {
    reports.length = 0
    warnings.length = 0
    return openEventFile(
      {
        path,
        mode: 0o600,
        rotateBytes: 0,
        rotateMs: 0,
        maxFiles: 0,
        clock: () => now,
        failed: (error) => reports.push(error),
        recovered: (lost) => reports.push(`${lost} lost`),
        ...options,
      },
      log,
    )
  }

  /** Writes the lines and flushes them. */
  async function write(file: EventFile, ...lines: string[]): Promise<void> {
    for (const line of lines) file.write(line)
    await file.flush()
  }

  test('neither rotates nor changes the mode of a link to a descriptor, as /dev/stdout is', async () => {
    const own = mkdtempSync(join(folder, 'x-'))
    const redirected = join(own, 'redirected')
    const fd = openSync(redirected, 'a', 0o600)
    symlinkSync(`/dev/fd/${fd}`, join(own, 'out'))
    const file = await open(join(own, 'out'), { rotateBytes: 1, mode: 0o644 })
    for (const line of ['one', 'two']) await write(file, line)
    await file.close()
    closeSync(fd)
    assert.deepEqual(readdirSync(own).sort(), ['out', 'redirected'])
    assert.deepEqual([readFileSync(redirected, 'utf8'), statSync(redirected).mode & 0o777], ['one\ntwo\n', 0o600])
  })

  test('a file that cannot be deleted is reported once, and does not keep the others', async () => {
    const own = mkdtempSync(join(folder, 'x-'))
    const stuck = 'audit-1000000000000000000.json'
    mkdirSync(join(own, stuck))
    const file = await open(join(own, 'audit.json'), { rotateBytes: 1, maxFiles: 1 })
    for (let n = 0; n < 6; n++) await write(file, 'event')
    await file.close()
    assert.deepEqual([readdirSync(own).length, warnings], [3, ['failed to delete an old audit file']])
  })

  test('the error for a file that cannot be deleted is that of the deletion', async () => {
    const own = mkdtempSync(join(folder, 'x-'))
    mkdirSync(join(own, 'audit-1000000000000000000.json'))
    await assert.rejects(pruneRotated(rotatedNames(join(own, 'audit.json')), -1), { syscall: 'unlink' })
  })

  test('a failed rotation is reported once, and loses nothing', async () => {
    const own = mkdtempSync(join(folder, 'x-'))
    const file = await open(join(own, 'audit.json'), { rotateBytes: 1 })
    const [first] = readdirSync(own)
    // The clock stands still, so the next names are those that follow.
    for (const step of [1n, 2n])
      mkdirSync(
        join(
          own,
          first!.replace(/\d+/, (nanos) => String(BigInt(nanos) + step)),
        ),
      )
    for (const line of ['one', 'two', 'three']) await write(file, line)
    await file.close()
    assert.equal(readFileSync(join(own, first!), 'utf8'), 'one\ntwo\nthree\n')
    assert.deepEqual(warnings, ['failed to rotate the audit file, so it keeps growing'])
  })

  test("another user's empty file, whose mode cannot be set, is reported and written to", async (t) => {
    const path = join(mkdtempSync(join(folder, 'x-')), 'audit.json')
    const file = await open(path)
    await file.reopen()
    const handle = await openFile(path)
    t.mock.method(Object.getPrototypeOf(handle), 'chmod', () => Promise.reject(new Error('EPERM')))
    await handle.close()
    await write(file, 'event')
    await file.close()
    assert.deepEqual([readFileSync(path, 'utf8'), reports], ['event\n', []])
    assert.deepEqual(warnings, ['failed to set the mode of the audit file'])
  })

  test('fails promptly at a path that cannot be created', { timeout: 10_000 }, () =>
    assert.rejects(open('/proc/new/events.json'), { code: /^E(NOENT|ACCES|ROFS)$/ }),
  )

  test('is readable only by its owner, and is appended to after a restart', async () => {
    const path = join(folder, 'new/plain.json')
    for (const line of ['one', 'two']) {
      const file = await open(path)
      file.write(line)
      await file.close()
    }
    assert.equal(readFileSync(path, 'utf8'), 'one\ntwo\n')
    assert.equal(statSync(path).mode & 0o777, 0o600)
  })

  test('is recreated after being moved, and on reopen', async () => {
    const path = join(folder, 'moved.json')
    const file = await open(path)
    await write(file, 'one')
    renameSync(path, `${path}.1`)
    now += 2000
    await write(file, 'two')
    renameSync(path, `${path}.2`)
    await file.reopen()
    await write(file, 'three')
    await file.close()
    assert.deepEqual(
      [`${path}.1`, `${path}.2`, path].map((each) => readFileSync(each, 'utf8')),
      ['one\n', 'two\n', 'three\n'],
    )
  })

  for (const rotateBytes of [0, 1000]) {
    test(`stays in use if a reopen cannot create a file, with a limit of ${rotateBytes} bytes`, async () => {
      const own = join(folder, `blocked-${rotateBytes}`)
      const texts = (at: string) => readdirSync(at).map((name) => readFileSync(join(at, name), 'utf8'))
      const file = await open(join(own, 'audit.json'), { rotateBytes })
      await write(file, 'one')
      // Unlike a read-only directory, this also stops root.
      renameSync(own, `${own}.moved`)
      writeFileSync(own, '')
      await file.reopen()
      await write(file, 'two')
      assert.deepEqual([texts(`${own}.moved`), reports], [['one\ntwo\n'], []])
      rmSync(`${own}.moved`, { recursive: true })
      await write(file, 'lost')
      rmSync(own)
      await write(file, 'three')
      await file.close()
      assert.deepEqual([texts(own), reports.slice(1)], [['three\n'], ['1 lost']])
    })
  }

  test('ends the partial line that a full disk has left before a restart', async () => {
    const path = join(folder, 'torn.json')
    writeFileSync(path, 'one\ntw')
    const file = await open(path)
    await write(file, 'three')
    await file.close()
    assert.equal(readFileSync(path, 'utf8'), 'one\ntw\nthree\n')
  })

  test('rotates by size and age, and prunes the oldest files', async () => {
    const own = join(folder, 'rotated')
    const file = await open(join(own, 'audit.json'), { rotateBytes: 5, rotateMs: 1000, maxFiles: 2 })
    await write(file, 'first')
    await write(file, '2nd')
    now += 1000
    await write(file, '3rd')
    now += 1000
    await write(file, '4th')
    await file.close()
    const names = readdirSync(own).sort()
    for (const name of names) assert.match(name, /^audit-\d{19}\.json$/)
    assert.deepEqual(
      names.map((name) => readFileSync(join(own, name), 'utf8')),
      ['2nd\n', '3rd\n', '4th\n'],
    )
  })

  test('reports a full disk only once', { skip: !existsSync('/dev/full') && 'needs /dev/full' }, async () => {
    const file = await open('/dev/full')
    await write(file, 'one')
    await write(file, 'two')
    assert.equal(reports.length, 1)
    assert.match(reports[0]!, /no space left/i)
    await file.close()
  })
})
