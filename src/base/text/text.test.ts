/** Case folding, against its definition. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { byteKey, bytesFromText, fold, textFromByteKey, textFromBytes } from './text.ts'

const keyOf = (text: string) => Buffer.from(text).toString('latin1')

test('any bytes survive as text, and their valid sequences are decoded', async () => {
  const pieces = [
    [0xff],
    [0x80],
    [0xc3],
    [0xed, 0xa0, 0x80],
    [0xf0, 0x9f],
    ...['a', 'é', '€', '\ufffd', '😀', '\u{10480}'].map((text) => [...Buffer.from(text)]),
  ]
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...pieces)), (parts) => {
      const bytes = Uint8Array.from(parts.flat())
      const text = textFromBytes(bytes)
      assert.deepEqual(bytesFromText(text), bytes)
      assert.equal(textFromByteKey(byteKey(text)), text)
    }),
  )
  assert.equal(textFromBytes(Buffer.concat([Buffer.from('aé€😀'), Buffer.of(0xff)])), 'aé€😀\udcff')
  assert.deepEqual([...bytesFromText('\ud800a\udcff')], [0xef, 0xbf, 0xbd, 0x61, 0xff])
})

test('fold lowercases each code point on its own, in any context', () => {
  const cased = Array.from({ length: 0x2_0000 }, (_, code) => String.fromCodePoint(code)).filter(
    (char) => char !== char.toLowerCase(),
  )
  for (const char of cased) {
    const [lower] = char.toLowerCase()
    assert.equal(fold(`A${char} ${char}a${char}`), keyOf(`a${lower} ${lower}a${lower}`))
  }
})

test('fold takes long and ill-formed text', () => {
  assert.equal(fold('Ä\udc80'.repeat(100_000)), keyOf('ä\ufffd'.repeat(100_000)))
})

test('a long name that is looked up repeatedly is folded once', (t) => {
  const name = '\u0130😀'.repeat(5000)
  const lowered = t.mock.method(String.prototype, 'toLowerCase')
  const folded = [fold(name), fold(name), fold(name)]
  assert.equal(lowered.mock.callCount(), 1)
  assert.ok(folded.every((each) => each === keyOf('i😀'.repeat(5000))))
})
