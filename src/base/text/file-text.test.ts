import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { textOfFile } from './file-text.ts'

const utf16 = (text: string) => Buffer.from(text, 'utf16le')
const swapped = (text: string) => Buffer.from(utf16(text)).swap16()
const encoders: Record<string, (text: string) => Buffer> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a BOM': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16, little-endian, with a BOM': (text) => utf16(`\ufeff${text}`),
  'UTF-16, big-endian, with a BOM': (text) => swapped(`\ufeff${text}`),
  'UTF-16, little-endian': utf16,
  'UTF-16, big-endian': swapped,
}

for (const [encoding, save] of Object.entries(encoders)) {
  test(`decodes a file saved as ${encoding}`, async () => {
    const text = fc.string({ unit: 'grapheme' }).map((rest) => `{${rest.replaceAll('\r', '')}`)
    await fc.assert(fc.property(text, (written) => assert.equal(textOfFile(save(written)), written)))
  })
}

test('decodes empty and single-byte files', () => {
  assert.equal(textOfFile(new Uint8Array()), '')
  assert.equal(textOfFile(Uint8Array.of(0x61)), 'a')
  assert.equal(textOfFile(Uint8Array.of(0)), '\0')
})

test('converts CR-only line endings in every encoding', () => {
  for (const save of Object.values(encoders)) {
    assert.equal(textOfFile(save('# note\ra = 1\r')), '# note\na = 1\n')
    assert.equal(textOfFile(save('# note\ra = 1\n')), '# note\na = 1\n')
    for (const unchanged of ['a = 1\r\nb = 2\r\n', 'a = "x\r"\nb = 2\n'])
      assert.equal(textOfFile(save(unchanged)), unchanged)
  }
})
