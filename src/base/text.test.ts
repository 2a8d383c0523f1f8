/** Case folding, against its definition. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fold } from './text.ts'

const keyOf = (text: string) => Buffer.from(text).toString('latin1')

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
