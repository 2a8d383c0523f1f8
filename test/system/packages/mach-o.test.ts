import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { suite, test } from 'node:test'
import { signed } from '../../../scripts/package/mach-o.ts'

/** A Mach-O executable with two segments and 10,001 bytes. */
function aProgram(): Buffer {
  const program = Buffer.alloc(10_001, 'x')
  program.fill(0, 0, 32 + 72 * 2 + 16)
  program.writeUInt32LE(0xfeedfacf, 0)
  program.writeUInt32LE(2, 16)
  program.writeUInt32LE(72 * 2, 20)
  for (const [i, [name, begin, length]] of (
    [
      ['__TEXT', 0, 8192],
      ['__LINKEDIT', 8192, 1809],
    ] as const
  ).entries()) {
    const at = 32 + 72 * i
    program.writeUInt32LE(0x19, at)
    program.writeUInt32LE(72, at + 4)
    program.write(name, at + 8)
    program.writeBigUInt64LE(BigInt(begin), at + 40)
    program.writeBigUInt64LE(BigInt(length), at + 48)
  }
  return program
}

suite('macOS code signatures', () => {
  test('contain the hash of every page, and end the last segment', () => {
    const program = signed(aProgram(), 'consul')
    assert.deepEqual(
      [16, 20, 176, 180].map((at) => program.readUInt32LE(at)),
      [3, 160, 0x1d, 16],
    )
    const [begin, size] = [program.readUInt32LE(184), program.readUInt32LE(188)]
    assert.deepEqual([begin, begin + size], [10_016, program.length])
    assert.equal(Number(program.readBigUInt64LE(32 + 72 + 48)), program.length - 8192)
    assert.equal(Number(program.readBigUInt64LE(32 + 72 + 32)), 16_384)

    const directory = program.subarray(begin + 20)
    assert.equal(directory.toString('latin1', 88, 95), 'consul\0')
    const [hashes, count, covered] = [16, 28, 32].map((at) => directory.readUInt32BE(at))
    assert.deepEqual([count, covered], [3, begin])
    for (const page of [0, 1, 2]) {
      const bytes = program.subarray(page * 4096, Math.min(begin, page * 4096 + 4096))
      const at = hashes! + page * 32
      assert.equal(directory.toString('hex', at, at + 32), createHash('sha256').update(bytes).digest('hex'))
    }
  })

  test('are not added to other formats', () => {
    const other = Buffer.from('\x7fELF and so on')
    assert.equal(signed(other, 'consul'), other)
  })
})
