/** Which stored certificates an agent may start with. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { timeOf } from '../../../model/time.ts'
import type { AgentCertificate } from './stored-certificate.ts'
import { loadCertificate, storeCertificate } from './stored-certificate.ts'

test('a stored certificate counts only for the same subject, and until it expires', async () => {
  const files = new Map<string, Uint8Array>()
  const disk = {
    readFile: async (name: string) => files.get(name),
    writeFile: async (name: string, bytes: Uint8Array) => void files.set(name, bytes),
  }
  const validity = { ValidAfter: timeOf(1_000), ValidBefore: timeOf(9_000), CreateIndex: 1, ModifyIndex: 1 }
  const issued = { CertPEM: 'certificate', PrivateKeyPEM: 'key', ...validity }
  const certificate = { issued, roots: { ActiveRootID: 'root', Roots: [], Index: 1 } } as unknown as AgentCertificate
  const extra = { caPems: ['ca'], verifyServerHostname: true }
  assert.equal(await loadCertificate(disk, { Node: 'a' }, 5_000), undefined)
  await storeCertificate(disk, { Node: 'a' }, { certificate, extra })
  const found = await loadCertificate(disk, { Node: 'a' }, 5_000)
  assert.deepEqual([found?.certificate.issued.PrivateKeyPEM, found?.extra], ['key', extra])
  assert.equal(await loadCertificate(disk, { Node: 'b' }, 5_000), undefined)
  assert.equal(await loadCertificate(disk, { Node: 'a' }, 9_000), undefined)
})
