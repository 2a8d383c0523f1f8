/** A writer that borrows large values gives the same bytes as one that copies them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Writer } from './writer.ts'

for (const take of ['take', 'takeRetained'] as const) {
  test(`${take}: borrowed values get their places, also when the buffer grows or was cleared`, () => {
    const borrowing = new Writer(16).borrowing()
    borrowing.bytes(new Uint8Array(50_000))
    borrowing.clear()
    for (const sizes of [[20_000], [3, 16_383, 16_384, 0, 2 << 20, 70_000, 5], [1], []]) {
      const [actual, expected] = [borrowing, new Writer(16)].map((w) => {
        for (const [i, size] of sizes.entries()) w.bytes(new Uint8Array(size).fill(i + 1))
        return w[take]()
      })
      assert.equal(Buffer.compare(actual!, expected!), 0)
    }
  })
}
