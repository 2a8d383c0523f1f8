/** Snapshot archives that were unpacked, and packed again by a tar program. */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { gunzipSync, gzipSync } from 'node:zlib'
import fc from '../../../test/support/fast-check.ts'
import { vectorFile } from '../testdata/vectors.ts'
import { readArchive } from './archive.ts'
import { TAR_END, TarError, TarReader, tarHeader, tarPadding } from './tar.ts'

const ORIGINAL = vectorFile('snapshot', 'snapshot-a.tgz')
const MEMBERS = ['state.bin', 'SHA256SUMS', 'meta.json']
/** Too long for the name field of a header. */
const LONG_FOLDER = 'f'.repeat(120)

const root = mkdtempSync(join(tmpdir(), 'proconsul-repacked-'))
after(() => rmSync(root, { recursive: true }))
const folder = join(root, LONG_FOLDER)
mkdirSync(folder)
execFileSync('tar', ['xzf', '-'], { cwd: folder, input: ORIGINAL })
const pack = (args: string[], cwd = folder) => execFileSync('tar', ['czf', '-', ...args], { cwd })

async function read(archive: Uint8Array, chunkBytes = 100) {
  async function* chunks() {
    for (let at = 0; at < archive.length; at += chunkBytes) yield archive.subarray(at, at + chunkBytes)
  }
  const state: Buffer[] = []
  const meta = await readArchive(chunks(), (bytes) => void state.push(Buffer.from(bytes)))
  return { meta, state: Buffer.concat(state) }
}

const assertIntact = async (archive: Uint8Array) => assert.deepEqual(await read(archive), await read(ORIGINAL))

/** An entry of any type. */
function entry(type: string, name: string, content = '', patch = (_header: Buffer) => {}): Buffer {
  const header = Buffer.from(tarHeader({ name, size: content.length, mode: 0o600, mtime: 0 }))
  header.write(type, 156)
  patch(header)
  const sum = header.fill(' ', 148, 156).reduce((total, byte) => total + byte, 0)
  header.write(`${sum.toString(8).padStart(6, '0')}\0`, 148)
  return Buffer.concat([header, Buffer.from(content), tarPadding(content.length)])
}

const withPrefix = (...entries: Buffer[]) => gzipSync(Buffer.concat([...entries, gunzipSync(ORIGINAL)]))

test("the system's tar, in each format, with the files or their folder", async () => {
  for (const format of [[], ['--format=ustar'], ['--format=pax']]) {
    await assertIntact(pack([...format, ...MEMBERS]))
    await assertIntact(pack([...format, '.']))
    if (format[0] !== '--format=ustar') await assertIntact(pack([...format, LONG_FOLDER], root))
  }
})

test('what the tar of macOS adds: its own files, and zeros after the compressed stream', async () => {
  await assertIntact(withPrefix(entry('0', '._meta.json', 'attributes'), entry('0', './.DS_Store', 'icons')))
  await assertIntact(Buffer.concat([ORIGINAL, Buffer.alloc(10_000)]))
  await assert.rejects(read(Buffer.concat([ORIGINAL, Buffer.from('\0\0x')]), 1 << 20), /gzip: invalid header/)
})

test('checksums that were computed again', async (t) => {
  const path = join(folder, 'SHA256SUMS')
  const sums = readFileSync(path, 'utf8')
  t.after(() => writeFileSync(path, sums))
  for (const text of [sums.replaceAll('  ', '  ./'), sums.replaceAll('  ', ' *').replaceAll('\n', '\r\n')]) {
    writeFileSync(path, text)
    await assertIntact(pack(MEMBERS))
  }
})

test('a member in two folders is refused, as is an excess of what is skipped', async () => {
  await assert.rejects(read(withPrefix(entry('0', 'other/meta.json', '{}'))), /duplicate file "meta.json"/)
  await assert.rejects(read(withPrefix(...Array(17).fill(entry('0', '._a')))), /unexpected file "._a"/)
  const excess = /more than \d+ bytes of directories, extended headers and padding/
  await assert.rejects(read(withPrefix(...Array(9000).fill(entry('5', 'a/'))), 1 << 20), excess)
  await assert.rejects(read(withPrefix(entry('x', 'a', '', (header) => header.write('7', 124)))), /entry larger than/)
  await assert.rejects(read(gzipSync(Buffer.concat([gunzipSync(ORIGINAL), Buffer.alloc(5 << 20)]))), excess)
})

test('a size of 8 GiB or more is read from a pax header, or in binary', () => {
  const size = 2 ** 33 + 1
  const inBinary = (header: Buffer) => header.fill(0, 124, 136).fill(0x80, 124, 125).writeUIntBE(size, 130, 6)
  for (const bytes of [
    Buffer.concat([entry('x', 'pax', `19 size=${size}\n`), entry('0', 'state.bin')]),
    entry('0', 'state.bin', '', inBinary),
  ])
    assert.deepEqual([...new TarReader().push(bytes)], [{ kind: 'file', name: 'state.bin', size }])
})

test('arbitrary extended headers are read or refused', async () => {
  const words = fc.constantFrom('0', '1', '9', '11', ' ', '=', '\n', '\0', 'path', 'size', '9 size=0\n', '9 path=a\n')
  const extension = fc.tuple(fc.constantFrom('x', 'g', 'L', '5'), fc.array(words))
  await fc.assert(
    fc.property(fc.array(extension, { maxLength: 3 }), (extensions) => {
      const headers = extensions.map(([type, parts]) => entry(type, 'e', parts.join('')))
      try {
        const parts = [...new TarReader().push(Buffer.concat([...headers, entry('0', 'f'), TAR_END]))]
        assert.equal(parts[0]?.kind, 'file')
      } catch (error) {
        if (!(error instanceof TarError)) throw error
      }
    }),
  )
})
