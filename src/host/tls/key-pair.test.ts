import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeTestCa, selfSigned } from '../../../test/support/certificates.ts'
import { validateKeyPair } from './key-pair.ts'

test('the key must match the certificate, and its names must be valid hostnames', async () => {
  const good = await selfSigned({ names: ['a.b', 'a.b.'], ips: ['127.0.0.1'] })
  assert.equal(validateKeyPair(good.cert, good.key), undefined)
  const other = await selfSigned()
  assert.equal(validateKeyPair(good.cert, other.key), 'private key does not match public key')
  const bad = await selfSigned({ names: ['a..b'] })
  assert.equal(validateKeyPair(bad.cert, bad.key), 'host "a..b" must be a valid DNS hostname')
  const long = await selfSigned({ names: [`${'x'.repeat(64)}.b`] })
  assert.match(validateKeyPair(long.cert, long.key)!, /must be a valid DNS hostname/)
  const weak = await selfSigned({ key: 'weak' })
  assert.equal(validateKeyPair(weak.cert, weak.key), 'key length must be at least 2048 bits')
  const nameless = await makeTestCa('')
  assert.equal(validateKeyPair(nameless.cert, nameless.key), 'host "" must be a valid DNS hostname')
})
