/** Mesh certificates have the same content and encoding as Consul's. */
import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import * as x509 from '../../../test/support/x509-library.ts'
import { crossSign, factsOf, makeRoot, type RootOptions, readNames, request, signAuthority, signLeaf } from './mesh.ts'

const FILE = new URL('../../wire/json/testdata/ca-roots.json', import.meta.url)
const [recorded] = (JSON.parse(readFileSync(FILE, 'utf8')) as { Roots: Record<string, string | number>[] }).Roots
const consulRoot = String(recorded!.RootCert)

const OPTIONS: RootOptions = {
  privateKey: '',
  keyType: 'ec',
  keyBits: 256,
  certificate: '',
  clusterId: String(recorded!.ExternalTrustDomain),
  serial: 7,
  lifeMs: 87_600 * 3_600_000,
  now: Date.UTC(2026, 0, 1),
}

/** OID, criticality and length of each extension. */
const shapeOf = (pem: string) =>
  new x509.X509Certificate(pem).extensions.map(({ type, critical, value }) => [type, critical, value.byteLength])

suite('a root certificate', () => {
  test("is generated like Consul's", async () => {
    const root = await makeRoot(OPTIONS)
    const parsed = new X509Certificate(root.certificate)
    assert.ok(parsed.ca && parsed.verify(parsed.publicKey))
    assert.equal(parsed.subjectAltName, new X509Certificate(consulRoot).subjectAltName)
    assert.match(parsed.subject, /^CN=pri-[0-9a-z]{8}\.consul\.ca\.\w{8}\.consul$/)
    assert.deepEqual(shapeOf(root.certificate), shapeOf(consulRoot))
    assert.deepEqual([root.serial, root.notBefore, root.notAfter - root.notBefore], ['7', OPTIONS.now, OPTIONS.lifeMs])
    assert.match(root.privateKey, /^-----BEGIN EC PRIVATE KEY-----/)
  })

  test('recorded from Consul is parsed as Consul parses it', () => {
    const root = factsOf(consulRoot)
    const { ID, SerialNumber, SigningKeyID, NotBefore, NotAfter, RootCert, PrivateKeyType, PrivateKeyBits } = recorded!
    assert.deepEqual([root.id, root.serial, root.keyId], [ID, String(SerialNumber), SigningKeyID])
    assert.deepEqual([root.notBefore, root.notAfter].map(goTime), [NotBefore, NotAfter])
    assert.deepEqual([root.certificate, root.keyType, root.keyBits], [RootCert, PrivateKeyType, PrivateKeyBits])
  })

  test('is rejected if it is malformed or does not match the key', async () => {
    const { privateKey, certificate } = await makeRoot(OPTIONS)
    assert.equal((await makeRoot({ ...OPTIONS, privateKey, certificate })).certificate, certificate)
    const refused = (overrides: Partial<typeof OPTIONS>, message: RegExp) =>
      assert.rejects(makeRoot({ ...OPTIONS, privateKey, certificate, ...overrides }), { message })
    await refused({ certificate: consulRoot }, /^the private key does not match the root certificate$/)
    await refused({ certificate: 'x' }, /^failed to parse the root certificate as PEM$/)
    await refused({ privateKey: 'x' }, /^failed to parse the private key as PEM$/)
  })

  test('can use an RSA key; an unsupported curve is rejected', async () => {
    const root = await makeRoot({ ...OPTIONS, keyType: 'rsa', keyBits: 2048 })
    assert.deepEqual([root.keyType, root.keyBits], ['rsa', 2048])
    await assert.rejects(makeRoot({ ...OPTIONS, keyBits: 224 }), /224 bits are not supported/)
  })
})

suite('a CA', () => {
  const id = (host: string) => ({ type: 'url', value: `spiffe://${host}/ns/default/dc/dc1/svc/web` }) as const
  const at = { serial: 8, now: OPTIONS.now, lifeMs: 3_600_000 }
  const csrOptions = { authority: false, keyType: 'ec', keyBits: 256 }

  test('signs leaf certificates', async () => {
    const root = await makeRoot(OPTIONS)
    const { request: pem, privateKey } = await request({ ...csrOptions, names: [id('a.consul')] })
    assert.deepEqual(await readNames({ request: pem }), [id('a.consul')])
    const leaf = await signLeaf({ ...at, request: pem, authority: root, names: [id('b.consul')] })
    const parsed = new X509Certificate(leaf.certificate)
    assert.ok(parsed.checkIssued(new X509Certificate(root.certificate)))
    assert.ok(parsed.checkPrivateKey(createPrivateKey(privateKey)))
    assert.deepEqual([parsed.subject ?? '', parsed.subjectAltName], ['', `URI:${id('b.consul').value}`])
    assert.deepEqual([leaf.serial, leaf.signerId], ['8', root.keyId])
    assert.deepEqual([leaf.notBefore, leaf.notAfter], [OPTIONS.now - 60_000, OPTIONS.now + 3_540_000])
  })

  test('signs an intermediate for a secondary datacenter, and cross-signs its successor', async () => {
    const root = await makeRoot(OPTIONS)
    const authority = { type: 'url', value: `spiffe://${OPTIONS.clusterId}.consul` } as const
    const options = { ...csrOptions, authority: true, names: [authority] }
    const { request: pem, privateKey } = await request(options)
    const certificate = await signAuthority({ ...at, request: pem, authority: root })
    const other = await request({ ...csrOptions, names: [id('a.consul')] })
    const leaf = await signLeaf({ ...at, request: other.request, authority: { certificate, privateKey }, names: [] })
    assert.ok(new X509Certificate(leaf.certificate).checkIssued(new X509Certificate(certificate)))
    assert.ok(new X509Certificate(certificate).checkIssued(new X509Certificate(root.certificate)))

    const next = await makeRoot(OPTIONS)
    const crossed = new X509Certificate(await crossSign({ ...at, certificate: next.certificate, authority: root }))
    const nextRoot = new X509Certificate(next.certificate)
    assert.ok(crossed.checkIssued(new X509Certificate(root.certificate)))
    assert.deepEqual(
      [crossed.subject, crossed.subjectAltName, crossed.publicKey.export({ format: 'jwk' })],
      [nextRoot.subject, nextRoot.subjectAltName, nextRoot.publicKey.export({ format: 'jwk' })],
    )
  })
})

function goTime(ms: number): string {
  return new Date(ms).toISOString().replace('.000', '')
}
