/** Tests LZW against Go's output, by round trip, and with invalid input. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import type { Slices } from '../../base/slices.ts'
import { Reader } from '../msgpack/msgpack.ts'
import { vectorFile } from '../testdata/vectors.ts'
import { compressLzw, compressLzwInSlices, decompressLzw, decompressLzwInSlices, LzwError } from './lzw.ts'

/** A sequence that fills the code table several times. */
function pseudoRandom(length: number): Uint8Array {
  let x = 1
  return Uint8Array.from({ length }, () => {
    x = (Math.imul(x, 1103515245) + 12345) >>> 0
    return (x >>> 16) & 63
  })
}

suite('lzw', () => {
  test("a large message matches Go's output byte for byte", () => {
    const r = new Reader(vectorFile('memberlist', 'lzw-large.bin'), 1)
    assert.equal(r.mapHeader(), 2)
    assert.equal(r.text(), 'Algo')
    r.int()
    assert.equal(r.text(), 'Buf')
    const golden = r.bytes()!
    const plain = pseudoRandom(40_000)
    assert.equal(
      createHash('sha256').update(plain).digest('hex'),
      '9878df8e01bd87c3acbcc0fe725ff8fd0acca951406578c8a7d508a7bd8de699'.slice(0, 64),
    )
    assert.ok(Buffer.from(decompressLzw(golden, 40_000)).equals(plain))
    assert.ok(Buffer.from(compressLzw(plain, true)).equals(golden))
  })

  test('any input round-trips', async () => {
    const inputs = fc.oneof(
      fc.uint8Array({ maxLength: 300 }),
      fc.array(fc.nat(3), { maxLength: 3000 }).map((values) => Uint8Array.from(values)),
      fc.tuple(fc.nat(255), fc.nat(20_000)).map(([byte, length]) => new Uint8Array(length).fill(byte)),
    )
    await fc.assert(
      fc.property(inputs, (input) => {
        assert.deepEqual(decompressLzw(compressLzw(input), input.length), input)
      }),
      { numRuns: 300 },
    )
    const long = pseudoRandom(200_000)
    assert.ok(Buffer.from(decompressLzw(compressLzw(long), long.length)).equals(long))
  })

  test('decodes streams without a leading clear code', () => {
    // 'a' (9 bits), end (9 bits), low bits first.
    const bits = 97 | (257 << 9)
    assert.deepEqual(decompressLzw(Uint8Array.of(bits & 255, (bits >>> 8) & 255, bits >>> 16), 9), Uint8Array.of(97))
  })

  test('rejects oversized output, truncated input and invalid codes', async () => {
    const packed = compressLzw(new Uint8Array(10_000))
    assert.throws(() => decompressLzw(packed, 9999), LzwError)
    assert.throws(() => decompressLzw(packed.subarray(0, -2), 10_000), /unexpected end of input/)
    assert.throws(() => decompressLzw(Uint8Array.of(0xff, 0xff), 10), /invalid code/)
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), (input) => {
        try {
          assert.ok(decompressLzw(input, 5000).length <= 5000)
        } catch (error) {
          assert.ok(error instanceof LzwError)
        }
      }),
      { numRuns: 2000 },
    )
  })
})

test('work in slices is not disturbed by the packets that are handled in between', () => {
  const packet = pseudoRandom(1400).reverse()
  function interrupted(work: Slices<Uint8Array>): Uint8Array {
    for (let pauses = 0; ; pauses++) {
      const step = work.next()
      if (step.done === true) {
        assert.ok(pauses > 0)
        return step.value
      }
      assert.deepEqual(decompressLzw(compressLzw(packet), packet.length), packet)
    }
  }
  // The first fits the shared output buffer, and the second does not.
  for (const input of [pseudoRandom(9000), pseudoRandom(300_000)]) {
    const compressed = interrupted(compressLzwInSlices(input))
    assert.deepEqual(compressed, compressLzw(input))
    assert.deepEqual(interrupted(decompressLzwInSlices(compressed, input.length)), input)
  }
})
