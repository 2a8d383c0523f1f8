import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { formatJoinToken, makeVoucher, parseJoinToken, randomHex, vouchedAt } from './secrets.ts'

test('a join token survives a round trip, and a damaged one is refused or parses to other parts', () => {
  const random = seededRandom(78)
  for (let n = 0; n < 500; n++) {
    const [caFingerprint, id, secret] = [32, 6, 32].map((bytes) => randomHex(random, bytes)) as [string, string, string]
    const parts = { role: n % 2 === 0 ? 'server' : 'client', caFingerprint, id, secret } as const
    const text = formatJoinToken(parts)
    assert.deepEqual(parseJoinToken(text), parts)
    const at = random.int(text.length)
    assert.equal(parseJoinToken(text.slice(0, at)), undefined)
    const damaged = text.slice(0, at) + String.fromCharCode(random.int(128)) + text.slice(at + 1)
    const parsed = parseJoinToken(damaged)
    if (parsed !== undefined) assert.equal(formatJoinToken(parsed), damaged)
    assert.deepEqual(parseJoinToken(`{"Token": "${text}"} and more`), parts)
  }
})

test('a voucher holds only for its node, role, credential and time, and only while its key is in use', () => {
  const identity = { Node: 'a', Role: 'client', Credential: 'c' } as const
  const claim = { ...identity, Voucher: makeVoucher('old', identity, 7) }
  assert.equal(vouchedAt(['new', 'old'], claim), 7)
  assert.equal(vouchedAt(['new'], claim), undefined)
  const changes = [
    { Node: 'b' },
    { Role: 'server' },
    { Credential: 'd' },
    { Voucher: { ...claim.Voucher, JoinedAt: 8 } },
  ] as const
  for (const change of changes) assert.equal(vouchedAt(['old'], { ...claim, ...change }), undefined)
  // An adopted cluster has "" for the CAs whose keys it lacks.
  assert.equal(vouchedAt(['new', ''], { ...identity, Voucher: makeVoucher('', identity, 7) }), undefined)
})
