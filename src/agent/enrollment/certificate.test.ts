import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeAgentCa, makeServerCertificate } from '../../host/x509/agent-ca.ts'
import type { Trust } from '../../model/cluster/enrollment.ts'
import { issueCertificate, renewalReason } from './certificate.ts'

const DAY_MS = 86_400_000
const NOW = Date.UTC(2030, 0, 1)
const spec = { names: ['server.dc1.consul', '*.example.com', '10.0.0.1', 'fd00::1'], ttlMs: 90 * DAY_MS }

async function authority() {
  const { certificate, privateKey } = await makeAgentCa({ now: NOW })
  return { Trust: { Roots: [certificate], Chain: [] } as unknown as Trust, CAKeys: [privateKey] }
}

test('a certificate is replaced at half its lifetime, and when the clock, the CA, the names or the TTL change', async () => {
  const own = await authority()
  const { certificate } = await issueCertificate(makeServerCertificate, own, spec, NOW)
  const onDay = (day: number) => renewalReason(certificate, own, spec, NOW + day * DAY_MS)
  assert.deepEqual([0, 44, 45, 90, -1].map(onDay), [
    undefined,
    undefined,
    'half of its lifetime has passed',
    'it has expired',
    'the clock has been set back',
  ])
  assert.match(renewalReason(certificate, await authority(), spec, NOW)!, /the CA has changed/)
  assert.match(renewalReason(certificate, own, { ...spec, names: ['10.0.0.2'] }, NOW)!, /name or address/)
  assert.match(renewalReason(certificate, own, { ...spec, ttlMs: DAY_MS }, NOW)!, /longer than certificate_ttl/)
})

test('an expired CA signs nothing', async () => {
  await assert.rejects(
    issueCertificate(makeServerCertificate, await authority(), spec, NOW + 4_000 * DAY_MS),
    /expired/,
  )
})
