import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { decodeByMark, textOfFile } from './file-text.ts'

const utf16 = (text: string) => Buffer.from(text, 'utf16le')
const swapped = (text: string) => Buffer.from(utf16(text)).swap16()
const encoders: Record<string, (text: string) => Buffer> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a BOM': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16, little-endian, with a BOM': (text) => utf16(`\ufeff${text}`),
  'UTF-16, big-endian, with a BOM': (text) => swapped(`\ufeff${text}`),
}

for (const [encoding, save] of Object.entries(encoders)) {
  test(`decodes a file saved as ${encoding}`, async () => {
    const text = fc.string({ unit: 'grapheme' }).map((rest) => `{"${rest}\r`)
    await fc.assert(fc.property(text, (written) => assert.equal(textOfFile(save(written)), written)))
  })
}

test('decodes empty and single-byte files', () => {
  assert.equal(textOfFile(new Uint8Array()), '')
  assert.equal(textOfFile(Uint8Array.of(0x61)), 'a')
  assert.equal(textOfFile(Uint8Array.of(0)), '\0')
})

test('UTF-16 without a byte-order mark is refused with the cause, and never guessed', () => {
  for (const bytes of [utf16('12'), swapped('12')]) {
    assert.throws(() => textOfFile(bytes), /UTF-16 without a byte-order mark: save it as UTF-8/)
    assert.equal(decodeByMark(bytes), bytes.toString())
  }
})

test('null bytes elsewhere are left to the parsers: after a PEM block, or in a file that a power cut has zeroed', () => {
  for (const text of ['-----END CERTIFICATE-----\n\0', '\0\0\0\0']) assert.equal(textOfFile(Buffer.from(text)), text)
})
