/** External CA certificates: cross-signing them, signing with them, and reading their serial numbers. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { rootOf } from '../../core/leader/ca.ts'
import { certificatesIn } from './der.ts'
import * as mesh from './mesh.ts'
import { parseCertificate } from './parse.ts'
import { makeTrustStore } from './trust-store.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-cross-sign-'))
after(() => rmSync(folder, { recursive: true }))

const openssl = (args: string) => spawnSync('openssl', args.split(' '), { cwd: folder, encoding: 'utf8' })
const skip = openssl('version').status === 0 ? false : 'openssl is not installed'
const SERIAL = '4a0102030405060708090a0b0c0d0e0f10111213'
const KEY = { keyType: 'ec', keyBits: 256 }

/** Like a Vault root, it has a SHA-1 key identifier and a 20-byte serial number. */
function foreignRoot() {
  const result = openssl(
    `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -keyout key.pem -out root.pem -set_serial 0x${SERIAL} ` +
      '-utf8 -multivalue-rdn -subj /C=DE/O=Müller,+OU=PKI/CN=root -addext basicConstraints=critical,CA:true,pathlen:1 ' +
      '-addext subjectKeyIdentifier=hash -addext nameConstraints=permitted;URI:.consul',
  )
  assert.equal(result.status, 0, result.stderr)
  const read = (name: string) => readFileSync(join(folder, name), 'utf8')
  return { certificate: read('root.pem'), privateKey: read('key.pem') }
}

test('leaves of a cross-signed root verify against the old root', { skip }, async () => {
  const at = { serial: 2, now: Date.now(), lifeMs: 3_600_000 }
  const old = await mesh.makeRoot({ ...at, ...KEY, privateKey: '', certificate: '', clusterId: 'a' })
  const authority = foreignRoot()
  const crossed = await mesh.crossSign({ ...at, certificate: authority.certificate, authority: old })
  const names = [{ type: 'url', value: 'spiffe://a.consul/ns/default/dc/dc1/svc/web' } as const]
  const { request } = await mesh.request({ ...KEY, authority: false, names })
  writeFileSync(join(folder, 'old.pem'), old.certificate)
  writeFileSync(join(folder, 'crossed.pem'), crossed)
  const { certificate } = await mesh.signLeaf({ ...at, request, names, authority })
  writeFileSync(join(folder, 'leaf.pem'), certificate)
  const { stdout, stderr } = openssl('verify -CAfile old.pem -untrusted crossed.pem leaf.pem')
  assert.equal(stdout, 'leaf.pem: OK\n', stderr)
  const path = makeTrustStore([old.certificate]).verify(certificatesIn(certificate + crossed), { usage: 'server' })
  assert.equal(path.length, 3)
  // The old root grants no more than the new root claims for itself.
  const [original, granted] = certificatesIn(authority.certificate + crossed).map(parseCertificate)
  for (const field of ['subjectKeyId', 'basicConstraints', 'nameConstraints'] as const) {
    assert.ok(original![field])
    assert.deepEqual(granted![field], original![field], field)
  }
})

test('a serial number keeps its 20 bytes, except in the 64-bit field of a root', { skip }, () => {
  const { certificate } = foreignRoot()
  assert.equal(new X509Certificate(certificate).serialNumber.toLowerCase(), SERIAL)
  const facts = mesh.factsOf(certificate)
  assert.equal(BigInt(facts.serial).toString(16), SERIAL)
  assert.equal(rootOf(facts, 'vault', 'a').SerialNumber, 0x0c0d0e0f10111213n)
})

test('a CSR that OpenSSL has signed with RSA-PSS and its longest salt is read', { skip }, async () => {
  const pss = '-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max'
  const { stdout } = openssl(
    `req -new -newkey rsa:2048 -nodes -keyout pss.key -subj /CN=web -addext subjectAltName=DNS:web ${pss}`,
  )
  assert.deepEqual(await mesh.readNames({ request: stdout }), [{ type: 'dns', value: 'web' }])
})
