/** The queue in front of a reader that is slow or stalled. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeOutputQueue, QUEUE_BYTES_MAX } from './output-queue.ts'

function slowReader() {
  const state = { room: 0, read: [] as Buffer[], dropped: 0 }
  const queue = makeOutputQueue(
    (bytes) => {
      const length = Math.min(state.room, bytes.length)
      state.room -= length
      state.read.push(Buffer.from(bytes.subarray(0, length)))
      return length
    },
    { dropped: () => void state.dropped++, resumed: (lines) => queue.write(Buffer.from(`lost ${lines}\n`)) },
  )
  const line = (i: number) => `${String(i).padEnd(1023)}\n`
  return { state, queue, line, text: () => Buffer.concat(state.read).toString() }
}

const LINES_MAX = QUEUE_BYTES_MAX / 1024

test('a reader that stays behind within the bound gets every line, whole and in order', () => {
  const { state, queue, line, text } = slowReader()
  const lines = Array.from({ length: 2 * LINES_MAX }, (_, i) => line(i))
  for (const each of lines) {
    state.room += 700
    queue.write(Buffer.from(each))
    queue.drain()
  }
  state.room = QUEUE_BYTES_MAX
  assert.equal(queue.drain(), true)
  assert.ok(text() === lines.join(''))
})

test('beyond the bound, lines are dropped and counted until the reader has caught up', () => {
  const { state, queue, line, text } = slowReader()
  const lines = Array.from({ length: LINES_MAX + 10 }, (_, i) => line(i))
  for (const each of lines) queue.write(Buffer.from(each))
  state.room = 5000
  assert.equal(queue.drain(), false)
  queue.write(Buffer.from('also dropped\n'))
  state.room = 2 * QUEUE_BYTES_MAX
  queue.drain()
  queue.write(Buffer.from('next\n'))
  assert.equal(state.dropped, 11)
  assert.ok(text() === `${lines.slice(0, LINES_MAX).join('')}lost 11\nnext\n`)
})
