/** The format of encrypted backups. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { masterKey } from '../encryption/key-file.ts'
import { decryptBackup, encryptBackup } from './envelope.ts'

const [KEY, OTHER] = [masterKey(Buffer.alloc(32, 1)), masterKey(Buffer.alloc(32, 2))]
const random = seededRandom(35)
const FRAME = 1 << 18

function inPieces(bytes: Uint8Array): AsyncIterable<Uint8Array> {
  const pieces: Uint8Array[] = []
  for (let at = 0; at < bytes.length; at += pieces.at(-1)!.length) {
    pieces.push(bytes.subarray(at, at + 1 + random.int(at < 100 ? 20 : 100_000)))
  }
  return Readable.from(pieces)
}
const encrypt = (plain: Uint8Array) => buffer(encryptBackup(KEY, inPieces(plain)))
const decrypt = (file: Uint8Array, keys = [OTHER, KEY]) => buffer(decryptBackup(keys, inPieces(file)))

test('any size survives the round trip, in any chunks, with any key of the file', async () => {
  for (const size of [0, 1, FRAME - 1, FRAME, FRAME + 1, 2 * FRAME]) {
    const plain = Buffer.alloc(size, 'plaintext')
    assert.ok((await decrypt(await encrypt(plain))).equals(plain), `${size} bytes`)
  }
})

test('a backup of the first version keeps opening', async () => {
  const file =
    'UENCQUNLVVABNmFkZjJlNmE1M2E3UENTRUFMRUQl9Sq+Tqyiyj1vNWBaEMutAQAAAB2umseHyIobG36YGoPUG20BorIZEQ4AAAAAAAGSI8VUH/XTvTf6qeXqm0yazi+25SIwTw=='
  assert.equal(String(await decrypt(Buffer.from(file, 'base64'))), 'archive')
})

test('every changed bit, truncation and addition is rejected', async () => {
  const small = await encrypt(Buffer.from('archive'))
  for (let at = 0; at < small.length; at++) {
    const changed = Buffer.from(small)
    changed[at]! ^= 1 << random.int(8)
    await assert.rejects(decrypt(changed), /decryption failed|encrypt/, `byte ${at}`)
    await assert.rejects(decrypt(small.subarray(0, at)), /decryption failed|encrypt/, `${at} bytes`)
  }
  await assert.rejects(decrypt(Buffer.concat([small, Buffer.of(0)])), /decryption failed/)
  const twoFrames = await encrypt(Buffer.alloc(FRAME + 10))
  await assert.rejects(decrypt(twoFrames.subarray(0, -58)), /decryption failed/)
})

test('the error for a missing key names it', async () => {
  await assert.rejects(decrypt(await encrypt(Buffer.of(1)), [OTHER]), {
    message: `the backup is encrypted with the key whose ID is ${KEY.id}, but the key file has only: ${OTHER.id}`,
  })
})
