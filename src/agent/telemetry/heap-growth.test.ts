/** A collection is requested when the heap has outgrown its live size. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Memory } from '../../host/process/memory.ts'
import { limitHeapGrowth } from './heap-growth.ts'

const MB = 1 << 20

test('the allowed growth follows the live size', () => {
  let [heapMb, collections] = [20, 0]
  let [poll, onCollected] = [() => {}, () => {}]
  const memory: Pick<Memory, 'usage' | 'collect' | 'onCollected'> = {
    usage: () => ({ heapBytes: heapMb * MB, bufferBytes: 0 }),
    collect: () => void collections++,
    onCollected(listener) {
      onCollected = listener
      return () => {}
    },
  }
  const wake = (_: number, run: () => void) => {
    poll = run
    return () => {}
  }
  limitHeapGrowth({ now: () => 0, wake, memory: memory as Memory })
  const collectsAt = (mb: number) => {
    ;[heapMb, collections] = [mb, 0]
    poll()
    return collections > 0
  }
  assert.deepEqual([35, 37].map(collectsAt), [false, true])
  heapMb = 200
  onCollected()
  assert.deepEqual([249, 251].map(collectsAt), [false, true])
})
