/**
 * testdata/logs.json holds compressed files written by the previous version with the npm package `lmdb` 3.5.6, along
 * with what that version read from them: the hard state, the index range and a hash of the entries.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { brotliDecompressSync } from 'node:zlib'
import { seededRandom } from '../../base/random.ts'
import type { HardState } from '../../core/raft/messages.ts'
import { BEGUN, openOldLog } from './old-log.ts'

interface Recorded {
  hardState: HardState
  first: number
  last: number
  sha256: string
  file: string
}
const recorded = JSON.parse(readFileSync(new URL('testdata/logs.json', import.meta.url), 'utf8')) as Record<
  string,
  Recorded
>
const fileOf = (name: string) => brotliDecompressSync(Buffer.from(recorded[name]!.file, 'base64'))

const folder = mkdtempSync(join(tmpdir(), 'proconsul-old-log-'))
const path = join(folder, 'log.mdb')
after(() => rmSync(folder, { recursive: true, force: true }))

function read(): Omit<Recorded, 'file'> {
  const log = openOldLog(path)!
  try {
    const sum = createHash('sha256')
    for (const { index, term, type, data, extensions } of log.entries()) {
      sum.update(`${index} ${term} ${type} ${extensions?.length ?? -1} `)
      sum.update(extensions ?? '').update(data)
    }
    const { hardState, first, last } = log
    return { hardState, first, last, sha256: sum.digest('hex') }
  } finally {
    log.close()
  }
}

suite('the raft log of formats 1 and 2', () => {
  for (const [name, { file: _, ...expected }] of Object.entries(recorded)) {
    test(`is read: ${name}`, () => {
      writeFileSync(path, fileOf(name))
      assert.deepEqual(read(), expected)
    })
  }

  test('is read completely or rejected when damaged, never read in part', () => {
    const name = 'killed while writing'
    const good = fileOf(name)
    const { file: _, ...expected } = recorded[name]!
    const random = seededRandom(3)
    const errors = new Set<string>()
    for (let round = 0; round < 600; round++) {
      const bytes = Buffer.from(good)
      const page = random.int(bytes.length / 4096) * 4096
      // Truncation, a zeroed page, a misplaced page, or a flipped bit, usually in a header.
      const kind = random.int(5)
      if (kind === 1) bytes.fill(0, page, page + 4096)
      if (kind === 2) good.copy(bytes, page, random.int(bytes.length / 4096) * 4096)
      if (kind > 2) bytes[(kind === 3 ? page : 4096 * random.int(2)) + random.int(200)]! ^= 1 << random.int(8)
      writeFileSync(path, kind === 0 ? bytes.subarray(0, 1 + random.int(bytes.length)) : bytes)
      try {
        assert.deepEqual(read(), expected)
      } catch (error) {
        const { kind, message } = error as Error & { kind?: string }
        assert.equal(kind, 'corrupt', message)
        assert.ok(message.startsWith(`raft log "${path}": `), message)
        errors.add(message.replaceAll(/\d+/g, 'N'))
      }
    }
    assert.ok(errors.size > 5, [...errors].join('\n'))
  })

  test('distinguishes a missing or empty log from one that never existed', () => {
    rmSync(path, { force: true })
    assert.equal(openOldLog(path), undefined)
    writeFileSync(path + BEGUN, '')
    assert.throws(() => openOldLog(path), { kind: 'corrupt', message: /missing or empty/ })
    writeFileSync(path, '')
    assert.throws(() => openOldLog(path), { kind: 'corrupt', message: /missing or empty/ })
  })
})
