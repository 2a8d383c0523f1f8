/** Framing of gossip packets on a connection. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { framePacket, PACKET_BYTES_MAX, PacketFrameReader } from './packet-frames.ts'
import { GossipError } from './structs.ts'

test('a frame is a big-endian length and the packet', () => {
  assert.deepEqual([...framePacket(Uint8Array.of(7, 8))], [0, 0, 0, 2, 7, 8])
})

test('packets survive any split into chunks', () => {
  const random = seededRandom(1)
  for (let round = 0; round < 100; round++) {
    const packets = Array.from({ length: 1 + random.int(5) }, () => Uint8Array.from(random.bytes(1 + random.int(40))))
    const bytes = Buffer.concat(packets.map(framePacket))
    const reader = new PacketFrameReader()
    const read: Uint8Array[] = []
    for (let at = 0; at < bytes.length;) {
      const end = at + 1 + random.int(round + 1)
      read.push(...reader.feed(bytes.subarray(at, end)))
      at = end
    }
    assert.deepEqual(read, packets)
  }
})

test('an empty or oversized packet is refused at its prefix', () => {
  const prefix = (length: number) => framePacket(new Uint8Array(length)).subarray(0, 4)
  assert.deepEqual(new PacketFrameReader().feed(prefix(PACKET_BYTES_MAX)), [])
  for (const length of [0, PACKET_BYTES_MAX + 1]) {
    assert.throws(() => new PacketFrameReader().feed(prefix(length)), GossipError)
  }
})
