/**
 * Tests chain verification against the recorded verdicts of Go's crypto/x509, the verdict cache, and the limits of path
 * building.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeTrustStore } from '../../../src/host/x509/trust-store.ts'
import { DAY_MS, type Spec, toPem } from './build.ts'
import { LEAF, MIDDLE, ROOT } from './cases.ts'
import { type Built, built, NOW, ourVerdict, verdictTests } from './verdicts.suite.ts'

verdictTests('recorded')

test('a cached verdict is bound to usage, name, chain and the validity of each certificate', () => {
  const longLived = { days: [-1, 9] } as const
  const chain = [{ ...LEAF, ...longLived, usages: ['server'] as const }, MIDDLE]
  const request = built({ chain, anchors: [{ ...ROOT, ...longLived }] })
  const store = makeTrustStore([toPem(request.anchors)])
  const verdict = (changes: Partial<Built>) => {
    assert.equal(ourVerdict(request, store), 'ok')
    return ourVerdict({ ...request, ...changes }, store)
  }
  assert.equal(store.verify(request.chain, request)[0], store.verify(request.chain, request)[0], 'parsed once')
  assert.match(verdict({ usage: 'client' }), /incompatible key usage/)
  assert.match(verdict({ name: 'other' }), /not other$/)
  assert.match(verdict({ chain: request.chain.slice(0, 1) }), /unknown authority/)
  assert.match(verdict({ now: NOW + 2 * DAY_MS }), /has expired.*"middle"/)
})

test('path building is bounded', () => {
  const sameNameCas = (count: number, issuer: Spec) =>
    Array.from({ length: count }, (_, at): Spec => ({ ...MIDDLE, key: `ed25519 ${at}`, issuer }))
  const verdict = (others: Spec[]) => ourVerdict(built({ chain: [LEAF, ...others], anchors: [ROOT] }))
  // 40! orders of CAs that name each other, and 40 that each need a signature check.
  assert.match(verdict(sameNameCas(40, MIDDLE)), /limit reached/)
  assert.match(verdict(sameNameCas(40, { ...ROOT, key: 'ed25519 forger' })), /limit reached/)
  assert.match(verdict(sameNameCas(64, ROOT)), /more than 64 certificates/)
})
