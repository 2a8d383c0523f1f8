/** Snapshot archives: Consul's, ours, and damaged ones. */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { suite, test } from 'node:test'
import { gunzipSync, gzipSync } from 'node:zlib'
import { vectorFile } from '../testdata/vectors.ts'
import { readArchive, writeArchive } from './archive.ts'
import { SnapshotError } from './snapshot.ts'
import { TAR_END, type TarPart, TarReader, tarHeader, tarPadding } from './tar.ts'

const META = {
  index: 250,
  term: 4,
  configurationIndex: 1,
  configuration: { servers: [{ id: 'a', address: '127.0.0.1:8300', suffrage: 'voter' as const }] },
}
const STATE = Buffer.alloc(100_000, 'state ')

async function* pieces(bytes: Uint8Array, size = 1000): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

async function collect(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = []
  for await (const chunk of chunks) all.push(chunk)
  return Buffer.concat(all)
}

const ours = () =>
  collect(writeArchive({ meta: META, size: STATE.length, state: pieces(STATE), now: 1_700_000_000_123 }))

const sum = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex')

/** Builds an archive of arbitrary files. */
function archiveOf(files: [name: string, bytes: Uint8Array][], end: Uint8Array = TAR_END): Buffer {
  const parts = files.flatMap(([name, bytes]) => [
    tarHeader({ name, size: bytes.length, mode: 0o600, mtime: 0 }),
    bytes,
    tarPadding(bytes.length),
  ])
  return gzipSync(Buffer.concat([...parts, end]))
}

function metaOf(size: number): Buffer {
  const { configuration: _, ...rest } = META
  return Buffer.from(
    JSON.stringify({
      Version: 1,
      ID: 'x',
      Index: rest.index,
      Term: rest.term,
      ConfigurationIndex: 1,
      Configuration: { Servers: [] },
      Size: size,
    }),
  )
}

function sumsOf(...files: [string, Uint8Array][]): [string, Uint8Array] {
  return ['SHA256SUMS', Buffer.from(files.map(([name, bytes]) => `${sum(bytes)}  ${name}\n`).join(''))]
}

suite('a valid archive is read', () => {
  test('our own archive, in chunks of any size', async () => {
    const archive = await ours()
    for (const size of [1, 7, 512, 100_000]) {
      const state: Uint8Array[] = []
      const meta = await readArchive(pieces(archive, size), (bytes) => void state.push(bytes.slice()))
      assert.deepEqual({ ...meta, id: '', size: 0 }, { ...META, id: '', size: 0 })
      assert.equal(meta.id, '4-250-1700000000123')
      assert.equal(meta.size, STATE.length)
      assert.ok(Buffer.concat(state).equals(STATE))
    }
  })

  test('the tar ends with exactly two zero blocks, as Consul expects', async () => {
    const tar = gunzipSync(await ours())
    assert.equal(tar.length % 512, 0)
    const files: string[] = []
    const reader = new TarReader()
    for (const part of reader.push(tar)) if (part.kind !== 'data') files.push(part.kind === 'file' ? part.name : 'end')
    reader.finish()
    assert.deepEqual(files, ['meta.json', 'state.bin', 'SHA256SUMS'])
    assert.ok(tar.subarray(-1024).every((byte) => byte === 0) && tar.subarray(-1536, -1024).some((byte) => byte !== 0))
  })

  test('archives written by Consul', async () => {
    for (const [name, index] of [
      ['a', 250],
      ['b', undefined],
    ] as const) {
      let size = 0
      const meta = await readArchive(pieces(vectorFile('snapshot', `snapshot-${name}.tgz`)), (bytes) => {
        size += bytes.length
      })
      assert.equal(meta.size, size)
      if (index !== undefined) assert.equal(meta.index, index)
    }
  })
})

suite('a damaged archive is rejected', () => {
  const assertRejected = (archive: Uint8Array | Promise<Uint8Array>, message: RegExp) =>
    assert.rejects(
      async () => readArchive(pieces(await archive)),
      (error: Error) => {
        assert.ok(error instanceof SnapshotError, `${error.stack}`)
        assert.match(error.message, message)
        return true
      },
    )
  const good = (size = STATE.length): [string, Uint8Array][] => [
    ['meta.json', metaOf(size)],
    ['state.bin', STATE],
  ]

  test('the fixtures of these tests form a valid archive', async () => {
    assert.equal((await readArchive(pieces(archiveOf([...good(), sumsOf(...good())])))).index, 250)
  })
  test('empty or not gzip', async () => {
    await assertRejected(new Uint8Array(0), /^failed to decompress snapshot: EOF$/)
    await assertRejected(Buffer.from('hello, world'), /^failed to decompress snapshot: gzip: invalid header$/)
  })
  test('truncated anywhere', async () => {
    const archiveBytes = await ours()
    for (let at = 1; at < archiveBytes.length; at += 37)
      await assertRejected(archiveBytes.subarray(0, at), /unexpected EOF|EOF/)
    const tar = gunzipSync(archiveBytes)
    for (const at of [100, 512, 1000, 5000, tar.length - 1024, tar.length - 512]) {
      await assertRejected(gzipSync(tar.subarray(0, at)), /failed reading snapshot: unexpected EOF/)
    }
  })
  test('a flipped bit in the state', async () => {
    const tar = gunzipSync(await ours())
    tar[5000]! ^= 1
    await assertRejected(gzipSync(tar), /failed checking integrity of snapshot: hash check failed for "state.bin"/)
  })
  test('a flipped bit in a header', async () => {
    const tar = gunzipSync(await ours())
    tar[3]! ^= 1
    await assertRejected(gzipSync(tar), /invalid tar header/)
  })
  test('trailing bytes', async () => {
    const archiveBytes = await ours()
    await assertRejected(Buffer.concat([archiveBytes, Buffer.from('more')]), /gzip: invalid header/)
    await assertRejected(
      gzipSync(Buffer.concat([gunzipSync(archiveBytes), new Uint8Array(512), Buffer.from('x')])),
      /unread uncompressed bytes remain/,
    )
  })
  test('unexpected files, paths and links', async () => {
    await assertRejected(archiveOf([['../../etc/passwd', STATE]]), /unexpected file "..\/..\/etc\/passwd" in snapshot/)
    await assertRejected(archiveOf([['/state.bin', STATE]]), /unexpected file "\/state.bin"/)
    await assertRejected(archiveOf([...good(), ...good()]), /duplicate file "meta.json"/)
    const link = tarHeader({ name: 'state.bin', type: 'link', link: '/etc/passwd', size: 0, mode: 0o777, mtime: 0 })
    await assertRejected(gzipSync(Buffer.concat([link, TAR_END])), /not a regular file/)
  })
  test('missing, wrong or extra checksums', async () => {
    await assertRejected(archiveOf(good()), /file missing for "meta.json"/)
    await assertRejected(archiveOf([...good(), sumsOf(good()[0]!)]), /file missing for "state.bin"/)
    await assertRejected(archiveOf([...good(), sumsOf(...good(), ['more', STATE])]), /list missing hash for "more"/)
    await assertRejected(archiveOf([...good(), ['SHA256SUMS', Buffer.from('rubbish\n')]]), /malformed line/)
    await assertRejected(archiveOf([good()[0]!, sumsOf(...good())]), /hash check failed for "state.bin"/)
  })
  test('a state whose size differs from the metadata', async () => {
    const files = good(5)
    await assertRejected(archiveOf([...files, sumsOf(...files)]), /state.bin has 100000 bytes, not 5/)
  })
  test('invalid or oversized metadata', async () => {
    const files: [string, Uint8Array][] = [
      ['meta.json', Buffer.from('{')],
      ['state.bin', STATE],
    ]
    await assertRejected(archiveOf([...files, sumsOf(...files)]), /not valid JSON/)
    await assertRejected(archiveOf([['meta.json', Buffer.alloc(2 << 20)]]), /at most 1048576 are allowed/)
  })
  test('a decompression bomb is inflated lazily and stops when the consumer throws', async () => {
    const bomb = gzipSync(
      Buffer.concat([tarHeader({ name: 'state.bin', size: 64 << 20, mode: 0, mtime: 0 }), Buffer.alloc(64 << 20)]),
    )
    assert.ok(bomb.length < 100_000)
    let received = 0
    const rejection = new SnapshotError('not a state')
    await assert.rejects(
      readArchive(pieces(bomb), (bytes) => {
        received += bytes.length
        throw rejection
      }),
      (error) => error === rejection,
    )
    assert.ok(received < 1 << 20, `${received} bytes were decompressed`)
  })
})

test('the tar reader accepts headers split across chunks', () => {
  const tar = Buffer.concat([
    tarHeader({ name: 'f', size: 3, mode: 0o600, mtime: 1 }),
    Buffer.from('abc'),
    tarPadding(3),
    TAR_END,
  ])
  const found: TarPart[] = []
  const reader = new TarReader()
  for (const byte of tar) found.push(...reader.push(Uint8Array.of(byte)))
  reader.finish()
  assert.deepEqual(
    found.map((part) => (part.kind === 'data' ? Buffer.from(part.bytes).toString() : part.kind)),
    ['file', 'a', 'b', 'c'],
  )
})

test('a tar header supports names of up to 255 characters', () => {
  const nameOf = (name: string) => {
    const [part] = new TarReader().push(tarHeader({ name, size: 0, mode: 0o600, mtime: 0 }))
    assert.equal(part?.kind, 'file')
    return part.name
  }
  const [long, longer] = [`${'folder/'.repeat(22)}${'f'.repeat(100)}`, `${'f'.repeat(155)}/${'f'.repeat(100)}`]
  for (const name of ['f'.repeat(99), long, longer]) assert.equal(nameOf(name), name)
  for (const name of ['f'.repeat(101), `f${longer}`]) assert.throws(() => nameOf(name), /too long/)
})
