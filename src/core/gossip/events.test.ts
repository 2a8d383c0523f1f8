import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventRing } from './events.ts'

test('a remembered event does not keep the buffer of its payload alive', () => {
  const ring = new EventRing(4)
  const Payload = new Uint8Array(1 << 16).fill(7).subarray(8, 11)
  for (const Name of ['first', 'second']) assert.ok(ring.accept({ LTime: 1, Name, Payload }))
  const kept = ring.slots()[1]!.Events.map((event) => new Uint8Array(event.Payload!.buffer).length)
  assert.deepEqual(kept, [3, 3])
  assert.ok(!ring.accept({ LTime: 1, Name: 'first', Payload }))
})
