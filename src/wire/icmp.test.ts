import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../base/random.ts'
import { type Echo, encodeEchoRequest, isEchoReply } from './icmp.ts'

const ECHO = { sequence: 0x0102, payload: Uint8Array.of(0xff, 0xff, 0x61) }
const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')

test('a request has the type of its family, and a checksum for IPv4', () => {
  assert.equal(hex(encodeEchoRequest({ ...ECHO, family: 4 })), '080095fd00000102ffff61')
  assert.equal(hex(encodeEchoRequest({ ...ECHO, family: 6 })), '8000000000000102ffff61')
})

test('only the reply is accepted: not the request, nor a changed, cut or random packet', () => {
  const random = seededRandom(1)
  for (let round = 0; round < 3_000; round++) {
    const family = random.int(2) === 0 ? 4 : 6
    const echo: Echo = { family, sequence: random.int(0x10000), payload: random.bytes(24) }
    const words = family === 4 && random.int(2) === 0 ? 5 + random.int(11) : 0
    const ipHeader = random.bytes(words * 4).fill(0x40 | words, 0, 1)
    const reply = Buffer.concat([ipHeader, encodeEchoRequest(echo)])
    const at = ipHeader.length
    const accepts = (packet: Uint8Array) => isEchoReply(packet, echo)
    assert.ok(!accepts(reply), `round ${round}: the request`)
    reply.set([family === 4 ? 0 : 129, 0, ...random.bytes(4)], at)
    assert.ok(accepts(reply), `round ${round}: the reply`)

    const changed = Buffer.from(reply)
    const position = random.int(reply.length)
    changed[position]! ^= 1 + random.int(255)
    // The rest of the IP header, the checksum and the identifier.
    const isIgnored = (position > 0 && position < at) || (position >= at + 2 && position < at + 6)
    assert.equal(accepts(changed), isIgnored, `round ${round}: byte ${position}`)
    const others = [reply.subarray(0, position), Buffer.concat([reply, random.bytes(1)]), random.bytes(random.int(100))]
    assert.ok(!others.some(accepts), `round ${round}`)
  }
})
