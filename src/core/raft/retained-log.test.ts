/** Compares the summary of a leader's retained entries with the entries themselves. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { RaftLog } from './log.ts'
import { RetainedLog } from './retained-log.ts'
import { command } from './script.suite.ts'

const MIB = 1 << 20
const DATA = new Uint8Array(MIB / 2)

test('it has the term of each retained entry, and keeps at most a span more than it must', () => {
  const random = seededRandom(1)
  const log = new RaftLog(0, 0, [])
  const retained = new RetainedLog(0, 0)
  const bytesAfter = (index: number) =>
    log.slice(index + 1, log.lastIndex).reduce((sum, entry) => sum + log.bytesAt(entry.index), 0)
  let [term, needed] = [1, 0]
  for (let step = 0; step < 100; step++) {
    for (let n = random.int(12); n > 0; n--) {
      if (random.int(10) === 0) term++
      log.append({ ...command(log.lastIndex + 1, term), data: DATA.subarray(random.int(DATA.length)) })
    }
    retained.extend(log, log.lastIndex)
    needed += random.int(log.lastIndex - needed + 1)
    const promised = retained.bytesAfter(needed)
    retained.dropTo(needed)
    const { base } = retained
    assert.equal(promised, bytesAfter(base))
    assert.ok(base <= needed && promised - bytesAfter(needed) < MIB)
    if (needed === log.lastIndex) assert.equal(base, needed)
    for (let index = base - 1; index <= log.lastIndex + 1; index++)
      assert.equal(retained.termAt(index), index < base ? undefined : log.termAt(index))
  }
})
