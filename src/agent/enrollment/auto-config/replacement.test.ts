/** When a client agent takes a certificate from another CA than the one that issued its own. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { timeOf } from '../../../model/time.ts'
import { setUpLeafCerts } from '../../mesh/leaf-certs.testing.ts'
import { CertificateReplacement } from './replacement.ts'
import type { AgentCertificate } from './stored-certificate.ts'

function issuedBy(ID: string, createdAt: number, CreateIndex: number): AgentCertificate {
  const Roots = [{ ID, Active: true, NotBefore: timeOf(createdAt), CreateIndex }]
  return { issued: { ModifyIndex: CreateIndex + 20 }, roots: { ActiveRootID: ID, Roots } } as AgentCertificate
}

const [ORIGINAL, EMPTY, COPY] = [issuedBy('a', 1_000, 9), issuedBy('b', 2_000, 9), issuedBy('c', 3_000, 500)]

async function outcome(held: AgentCertificate, certificate: AgentCertificate, servers: 'reject' | 'respond' | 'stop') {
  const { host, advance } = setUpLeafCerts()
  const events: string[] = []
  async function offer() {
    events.push('offered')
    return { certificate, accept: async () => events.push('accepted') }
  }
  async function ping(): Promise<void> {
    if (servers === 'reject') replacement.onRejected()
    if (servers !== 'respond') throw new Error('EOF')
  }
  const { signal } = new AbortController()
  const deps = { host, bootstrap: { offer }, ping, servers: () => [], onReplaced() {}, signal, log: silentLog }
  const replacement = new CertificateReplacement(deps, held)
  if (servers === 'respond') replacement.update({ ...held, roots: certificate.roots })
  else replacement.onRejected()
  await advance(25_000)
  return events.join(' ')
}

for (const servers of ['reject', 'respond'] as const) {
  test(`with servers that ${servers}, an agent follows a restore, but not an empty cluster`, async () => {
    assert.equal(await outcome(EMPTY, ORIGINAL, servers), 'offered accepted')
    assert.equal(await outcome(ORIGINAL, COPY, servers), 'offered accepted')
    assert.equal(await outcome(ORIGINAL, EMPTY, servers), 'offered')
  })
}

test('a server that stops causes no request', async () => {
  assert.equal(await outcome(ORIGINAL, ORIGINAL, 'stop'), '')
})
