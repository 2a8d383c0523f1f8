import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { textOfFile } from './file-text.ts'

const utf16 = (text: string) => Buffer.from(text, 'utf16le')
const swapped = (text: string) => Buffer.from(utf16(text)).swap16()
const saved: Record<string, (text: string) => Buffer> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16, little end first, with a mark': (text) => utf16(`\ufeff${text}`),
  'UTF-16, big end first, with a mark': (text) => swapped(`\ufeff${text}`),
  'UTF-16, little end first': utf16,
  'UTF-16, big end first': swapped,
}

for (const [how, save] of Object.entries(saved)) {
  test(`a file saved as ${how} reads as it was written`, () => {
    const text = fc.string({ unit: 'grapheme' }).map((rest) => `{${rest.replaceAll('\r', '')}`)
    fc.assert(fc.property(text, (written) => assert.equal(textOfFile(save(written)), written)))
  })
}

test('an empty file is empty text, and a lone byte is kept', () => {
  assert.equal(textOfFile(new Uint8Array()), '')
  assert.equal(textOfFile(Uint8Array.of(0x61)), 'a')
  assert.equal(textOfFile(Uint8Array.of(0)), '\0')
})

test('lines that end in CR alone are read as lines, in every encoding', () => {
  for (const save of Object.values(saved)) {
    assert.equal(textOfFile(save('# note\ra = 1\r')), '# note\na = 1\n')
    assert.equal(textOfFile(save('# note\ra = 1\n')), '# note\na = 1\n')
    for (const kept of ['a = 1\r\nb = 2\r\n', 'a = "x\r"\nb = 2\n']) assert.equal(textOfFile(save(kept)), kept)
  }
})
