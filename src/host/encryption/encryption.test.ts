import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { makeLog, silentLog } from '../../base/logging/log.ts'
import { openDisk } from '../disk/disk.ts'
import type { Disk, DiskEncryption } from '../host.ts'
import { DataCipher, OVERHEAD, SECRET_BYTES } from './data-cipher.ts'
import { masterKey, readKeyFile } from './key-file.ts'
import { newStreamId, openStream, plaintextBytes, sealStream } from './sealed-stream.ts'

const newCipher = () => new DataCipher([randomBytes(SECRET_BYTES)])
const keyText = (n: number) => Buffer.alloc(32, n).toString('base64')
const idOf = (n: number) => masterKey(Buffer.alloc(32, n)).id
const text = (value: Uint8Array | undefined) => value && Buffer.from(value).toString()
const bytes = (value: string) => new Uint8Array(Buffer.from(value))

async function collected(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = []
  for await (const chunk of chunks) all.push(chunk)
  return Buffer.concat(all)
}

let folder: string
let keyFile: string
let path: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'proconsul-sealed-'))
  keyFile = join(folder, 'keys')
  path = join(folder, 'data')
})
afterEach(() => rmSync(folder, { recursive: true, force: true }))

suite('the data cipher', () => {
  test('never reuses a nonce, even within one millisecond', (t) => {
    t.mock.timers.enable({ apis: ['Date'], now: 1_700_000_000_000 })
    const cipher = newCipher()
    // The same key and nonce would give the same bytes.
    const sealed = Array.from({ length: 1000 }, () =>
      Buffer.from(cipher.seal(bytes('same'), bytes('here'))).toString('hex'),
    )
    assert.equal(new Set(sealed).size, 1000)
  })

  test('decrypts only with the same associated data, also after a data key is added', () => {
    const cipher = newCipher()
    const aad = bytes('here')
    const sealed = cipher.seal(bytes('secret'), aad)
    assert.equal(sealed.length, 6 + OVERHEAD)
    assert.equal(text(cipher.open(sealed, aad)), 'secret')
    assert.throws(() => cipher.open(sealed, bytes('there')), /wrong key or corrupt data/)
    assert.throws(() => newCipher().open(sealed, aad), /wrong key or corrupt data/)
    cipher.add(randomBytes(SECRET_BYTES))
    assert.equal(cipher.isCurrent(sealed), false)
    const next = cipher.seal(bytes('next'), aad)
    assert.equal(cipher.isCurrent(next), true)
    const again = new DataCipher(cipher.secrets)
    assert.deepEqual(
      [sealed, next].map((each) => text(again.open(each, aad))),
      ['secret', 'next'],
    )
  })

  test('gives different ciphertexts for the same input, and detects any change', () => {
    const cipher = newCipher()
    const sealed = cipher.seal(bytes('secret'), bytes(''))
    assert.notDeepEqual(cipher.seal(bytes('secret'), bytes('')), sealed)
    for (let at = 0; at < sealed.length; at++) {
      const changed = Uint8Array.from(sealed)
      changed[at]! ^= 1
      assert.throws(() => cipher.open(changed, bytes('')), /^Error: decryption failed/)
      assert.throws(() => cipher.open(sealed.subarray(0, at), bytes('')), /^Error: decryption failed/)
    }
  })
})

test('a stream round-trips at any length and chunk size, and detects truncation', async () => {
  const cipher = newCipher()
  const around = fc.constantFrom(0, 1, 2 ** 18 - 1, 2 ** 18, 2 ** 18 + 1, 2 ** 19, 600_000)
  await fc.assert(
    fc.property(around, fc.integer({ min: 1, max: 300_000 }), async (length, piece) => {
      const plain = Buffer.alloc(length, 'abcdefg')
      const pieces = function* (all: Buffer) {
        for (let at = 0; at < all.length; at += piece) yield all.subarray(at, at + piece)
      }
      const sealed = await collected(sealStream(cipher, newStreamId(), pieces(plain)))
      assert.equal(plaintextBytes(sealed.length), length)
      assert.ok(plain.equals(await collected(openStream(cipher, pieces(sealed)))))
      const cut = sealed.subarray(0, sealed.length - (length > 2 ** 18 ? (length % 2 ** 18 || 2 ** 18) + OVERHEAD : 1))
      await assert.rejects(collected(openStream(cipher, pieces(cut))), /decryption failed/)
    }),
    { numRuns: 20 },
  )
})

suite('a key file', () => {
  test('is read in common encodings and line endings', async () => {
    const lines = `# made in 2026\r\n${keyText(1)}\r\n\r\n  ${keyText(2)}\r\n`
    const forms = [
      Buffer.from(lines),
      Buffer.from(`\ufeff${lines}`),
      Buffer.from(`\ufeff${lines}`, 'utf16le'),
      Buffer.from(lines.replaceAll('\r', '')),
    ]
    for (const form of forms) {
      writeFileSync(keyFile, form)
      assert.deepEqual(
        (await readKeyFile(keyFile)).map(({ id }) => id),
        [idOf(1), idOf(2)],
      )
    }
  })

  test('that is invalid is rejected with the reason, before anything is created', async () => {
    const cases: [string | undefined, RegExp][] = [
      [undefined, /no such file$/],
      ['', /contains no key/],
      [`${keyText(1)}\nhunter2\n`, /line 2 is not a valid key: expected 32 bytes in base64/],
      [Buffer.alloc(16).toString('base64'), /line 1 is not a valid key/],
    ]
    for (const [content, message] of cases) {
      if (content !== undefined) writeFileSync(keyFile, content)
      await assert.rejects(openDisk(path, silentLog, { keyFile, enabled: true }), (error: Error) => {
        assert.match(error.message, message)
        assert.ok(error.message.startsWith(`encryption key file "${keyFile}": `) && !error.message.includes('hunter'))
        return true
      })
      assert.deepEqual(
        readdirSync(folder).filter((name) => name !== 'keys'),
        [],
      )
    }
  })
})

suite('an encrypted data directory', () => {
  const ON = () => ({ keyFile, enabled: true })
  const SECRET = 'a secret that is easily found'

  async function withDisk<T>(encryption: DiskEncryption | undefined, use: (disk: Disk) => Promise<T>): Promise<T> {
    const disk = await openDisk(path, silentLog, encryption)
    try {
      return await use(disk)
    } finally {
      await disk.close()
    }
  }

  async function fill(disk: Disk): Promise<void> {
    await disk.writeFile('node-id', bytes('id'))
    for (const name of ['services/a', 'checks/state/b', 'acl-tokens.json', 'serf/local.keyring', 'auto-config.json'])
      await disk.writeFile(name, bytes(SECRET))
    const log = await disk.openLog()
    const entry = { index: 1, term: 1, type: 'command' as const, data: bytes(SECRET), extensions: null }
    await log.write({ truncateFrom: null, entries: [entry], hardState: null, compactTo: null })
    await (await disk.openSnapshots()).save('1-1-1', bytes(`meta ${SECRET}`), [bytes(SECRET)] as never)
  }

  async function check(disk: Disk): Promise<void> {
    assert.equal(text(await disk.readFile('node-id')), 'id')
    for (const name of ['services/a', 'checks/state/b', 'acl-tokens.json', 'serf/local.keyring', 'auto-config.json'])
      assert.equal(text(await disk.readFile(name)), SECRET)
    const { entries, lost } = await (await disk.openLog()).load()
    assert.deepEqual([entries.map(({ data }) => text(data)), lost], [[SECRET], undefined])
    const found = (await (await disk.openSnapshots()).open())!
    const state = await collected(found.state)
    assert.deepEqual([text(found.meta), text(state), found.size], [`meta ${SECRET}`, SECRET, SECRET.length])
  }

  /** Files that contain the secret in plaintext. */
  function plaintextFiles(): string[] {
    return readdirSync(path, { recursive: true, encoding: 'utf8' })
      .filter((name) => statSync(join(path, name)).isFile() && readFileSync(join(path, name)).includes(SECRET))
      .sort()
  }

  test('contains no plaintext secret, and reads back completely', async () => {
    writeFileSync(keyFile, keyText(1))
    await withDisk(ON(), fill)
    assert.deepEqual(plaintextFiles(), [])
    assert.equal(readFileSync(join(path, 'node-id'), 'utf8'), 'id')
    await withDisk(ON(), check)
  })

  test('can be converted from and to a plaintext one', async () => {
    writeFileSync(keyFile, keyText(1))
    await withDisk(undefined, fill)
    assert.equal(plaintextFiles().length, 8)
    await withDisk(ON(), check)
    assert.deepEqual(plaintextFiles(), [])
    await withDisk({ keyFile, enabled: false }, check)
    assert.equal(plaintextFiles().length, 8)
    await withDisk(undefined, check)
  })

  test('is rejected unchanged without its key', async () => {
    writeFileSync(keyFile, keyText(1))
    await withDisk(ON(), fill)
    const snapshot = () =>
      readdirSync(path, { recursive: true, encoding: 'utf8' })
        .filter((name) => statSync(join(path, name)).isFile())
        .map((name) => [name, readFileSync(join(path, name), 'base64')])
    const before = snapshot()
    const named = `data directory "${path}" is encrypted with the key whose ID is ${idOf(1)}, but `
    await assert.rejects(openDisk(path, silentLog), {
      kind: 'permission',
      message: `${named}proconsul.encryption.key_file is not set`,
    })
    writeFileSync(keyFile, `${keyText(2)}\n${keyText(3)}`)
    await assert.rejects(openDisk(path, silentLog, ON()), {
      kind: 'permission',
      message: `${named}"${keyFile}" does not contain it (its key IDs: ${idOf(2)}, ${idOf(3)})`,
    })
    assert.deepEqual(snapshot(), before)
  })

  test('rotates to a new key while open, and then needs no other', async () => {
    const logged: unknown[] = []
    const log = makeLog(
      '',
      ({ fields }) => logged.push(fields),
      () => 'info',
    )
    writeFileSync(keyFile, keyText(1))
    const disk = await openDisk(path, log, ON())
    await fill(disk)
    const before = readFileSync(join(path, 'services', 'a'))
    writeFileSync(keyFile, 'no key')
    await assert.rejects(disk.changeKeys!(ON()), /line 1 is not a valid key/)
    writeFileSync(keyFile, `${keyText(2)}\n${keyText(1)}\n`)
    await disk.changeKeys!(ON())
    await disk.changeKeys!(ON())
    assert.notDeepEqual(readFileSync(join(path, 'services', 'a')), before)
    await disk.close()
    assert.deepEqual(logged, [{ key: idOf(1) }, { key: idOf(2), before: idOf(1) }])
    writeFileSync(keyFile, keyText(2))
    await withDisk(ON(), check)
    // Rotation also works at startup.
    writeFileSync(keyFile, `${keyText(3)}\n${keyText(2)}\n`)
    await withDisk(ON(), check)
    writeFileSync(keyFile, keyText(3))
    await withDisk(ON(), check)
    assert.deepEqual(plaintextFiles(), [])
  })

  test('detects a renamed file', async () => {
    writeFileSync(keyFile, keyText(1))
    await withDisk(ON(), fill)
    renameSync(join(path, 'services', 'a'), join(path, 'services', 'b'))
    await withDisk(ON(), (disk) => assert.rejects(disk.readFile('services/b'), { kind: 'corrupt' }))
  })
})
