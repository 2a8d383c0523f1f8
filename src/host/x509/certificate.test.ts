/** Certificates and CSRs are encoded byte for byte as @peculiar/x509 encodes them, and we read what it writes. */
import assert from 'node:assert/strict'
import { createHash, generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto'
import { suite, test } from 'node:test'
import * as x509 from '../../../test/support/x509-library.ts'
import { type CertificateOptions, makeCertificate, reissue } from './certificate.ts'
import { makeCsr, readCsr } from './csr.ts'
import { onlyValue, pem, valuesOf } from './der.ts'
import { spkiOf } from './encode.ts'
import { factsOf } from './fields.ts'
import { newKey } from './keys.ts'
import type { AlternativeName } from './names.ts'

const NOW = Date.UTC(2026, 0, 1)
const NAMES: AlternativeName[] = [
  { type: 'url', value: 'spiffe://a.consul/ns/default/dc/dc1/svc/web' },
  { type: 'dns', value: 'web.internal' },
  { type: 'ip', value: '127.0.0.1' },
  { type: 'ip', value: '2001:db8::1' },
  { type: 'email', value: 'a@b' },
]
const KEYS = [await newKey('ec', 256), await newKey('ec', 384), await newKey('ec', 521), await newKey('rsa', 2048)]
const KEY = KEYS[0]!
const { digitalSignature, keyEncipherment, dataEncipherment, keyAgreement, keyCertSign, cRLSign } = x509.KeyUsageFlags

const bytesOf = (text: string) => Buffer.from(x509.PemConverter.decodeFirst(text))
/** Without the signature, which differs each time. */
const contentOf = (text: string) =>
  valuesOf(onlyValue(bytesOf(text), 'certificate').body)!
    .slice(0, 2)
    .map(({ raw }) => raw.toString('hex'))
const keyIdOf = (key: KeyObject) => createHash('sha256').update(spkiOf(key)).digest('hex')
const validity = { serial: 255n, notBefore: NOW, notAfter: NOW + 3_600_000 }

const rootOf = (key: KeyObject) =>
  ({ ...validity, subject: 'CA', publicKey: key, signer: { key }, use: 'authority' }) satisfies CertificateOptions

async function byLibrary(key: KeyObject, signer: KeyObject, params: Partial<x509.X509CertificateCreateParams>) {
  const { keys, signingAlgorithm } = x509.webKeysOf(signer)
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: 'ff',
    issuer: 'CN=CA',
    notBefore: new Date(validity.notBefore),
    notAfter: new Date(validity.notAfter),
    publicKey: x509.webKeysOf(key).keys.publicKey,
    signingKey: keys.privateKey,
    signingAlgorithm,
    ...params,
  } as x509.X509CertificateCreateParams)
  return certificate.toString('pem')
}

const keyIds = (key: KeyObject, signer: KeyObject) => [
  new x509.SubjectKeyIdentifierExtension(keyIdOf(key)),
  new x509.AuthorityKeyIdentifierExtension(keyIdOf(signer)),
]
const caUsage = () => new x509.KeyUsagesExtension(digitalSignature | keyCertSign | cRLSign, true)

suite('a certificate', () => {
  test('of a root is the same with every kind of key, also if it expires after 2049', async () => {
    const notAfter = Date.UTC(2050, 0, 1)
    for (const key of KEYS) {
      const ours = await makeCertificate({ ...rootOf(key), notAfter })
      const extensions = [caUsage(), new x509.BasicConstraintsExtension(true, undefined, true), ...keyIds(key, key)]
      const theirs = await byLibrary(key, key, { subject: 'CN=CA', notAfter: new Date(notAfter), extensions })
      assert.deepEqual(contentOf(ours), contentOf(theirs))
      assert.ok(new X509Certificate(ours).verify(new X509Certificate(theirs).publicKey))
    }
  })

  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage
  const cases: Record<string, [Partial<CertificateOptions>, subject: x509.Name | undefined, x509.Extension[]]> = {
    'a service': [
      { use: 'service', purposes: ['client', 'server'] },
      undefined,
      [
        new x509.KeyUsagesExtension(digitalSignature | keyEncipherment | dataEncipherment | keyAgreement, true),
        new x509.ExtendedKeyUsageExtension([clientAuth, serverAuth]),
        new x509.BasicConstraintsExtension(false, undefined, true),
      ],
    ],
    'an agent': [
      { use: 'agent', purposes: ['server', 'client'], subject: 'server.dc_1."é"' },
      new x509.Name([{ CN: [{ utf8String: 'server.dc_1."é"' }] }]),
      [
        new x509.KeyUsagesExtension(digitalSignature | keyEncipherment, true),
        new x509.ExtendedKeyUsageExtension([serverAuth, clientAuth]),
        new x509.BasicConstraintsExtension(false, undefined, true),
      ],
    ],
    "a secondary datacenter's CA": [
      { use: 'last-authority', subject: Buffer.from(new x509.Name('O=a, CN=b').toArrayBuffer()) },
      new x509.Name('O=a, CN=b'),
      [caUsage(), new x509.BasicConstraintsExtension(true, 0, true)],
    ],
  }
  for (const [role, [options, subject, usage]] of Object.entries(cases)) {
    test(`of ${role} is the same`, async () => {
      for (const key of KEYS) {
        const signer = { key, certificate: await makeCertificate(rootOf(key)) }
        const ours = await makeCertificate({
          ...validity,
          use: 'agent',
          publicKey: KEY,
          signer,
          names: NAMES,
          ...options,
        })
        const names = new x509.SubjectAlternativeNameExtension(NAMES, subject === undefined)
        const theirs = await byLibrary(KEY, key, { subject, extensions: [...usage, ...keyIds(KEY, key), names] })
        assert.deepEqual(contentOf(ours), contentOf(theirs))
        assert.ok(new X509Certificate(ours).verify(new X509Certificate(signer.certificate).publicKey))
      }
    })
  }

  test("has name constraints in the form of Go's", async () => {
    const certificate = await makeCertificate({ ...rootOf(KEY), permittedDomains: ['consul', 'a'] })
    const { type, critical, value } = new x509.X509Certificate(certificate).extensions.at(-1)!
    assert.deepEqual(
      [type, critical, Buffer.from(value).toString('hex')],
      ['2.5.29.30', true, '3011a00f30088206636f6e73756c3003820161'],
    )
  })

  test('that is cross-signed becomes a CA if it had no extensions', async () => {
    const signer = { key: KEYS[1]!, certificate: await makeCertificate(rootOf(KEYS[1]!)) }
    const crossed = await reissue(await byLibrary(KEY, KEY, { subject: 'CN=old' }), { ...validity, signer })
    const extensions = [new x509.BasicConstraintsExtension(true, undefined, true), keyIds(KEY, signer.key)[1]!]
    assert.deepEqual(contentOf(crossed), contentOf(await byLibrary(KEY, signer.key, { subject: 'CN=old', extensions })))
  })

  test('is read after other text, with CRLF and with an extension that verification would reject', async () => {
    const extensions = [new x509.SubjectKeyIdentifierExtension('0a0b', true)]
    const certificate = await byLibrary(KEYS[3]!, KEY, { subject: 'CN=a', extensions })
    const { serial, keyId, signerId, keyType, keyBits, notAfter } = factsOf(
      `a\n${certificate}`.replaceAll('\n', '\r\n'),
    )
    assert.deepEqual(
      [serial, keyId, signerId, keyType, keyBits, notAfter],
      ['255', '0a:0b', '', 'rsa', 2048, validity.notAfter],
    )
  })

  test('is refused with a name that it cannot hold, or a key that cannot sign', async () => {
    const withName = (name: AlternativeName) => makeCertificate({ ...rootOf(KEY), names: [name] })
    await assert.rejects(withName({ type: 'dns', value: 'é' }), /"é" cannot be encoded as an IA5String/)
    await assert.rejects(withName({ type: 'ip', value: 'web' }), /"web" is not an IP address/)
    await assert.rejects(makeCertificate(rootOf(generateKeyPairSync('ed25519').privateKey)), /key of type ed25519/)
  })
})

suite('a CSR', () => {
  async function csrByLibrary(key: KeyObject, params: Partial<x509.Pkcs10CertificateRequestCreateParams> = {}) {
    const extensions = [new x509.SubjectAlternativeNameExtension(NAMES, true)]
    const csr = await x509.Pkcs10CertificateRequestGenerator.create({ ...x509.webKeysOf(key), extensions, ...params })
    return csr.toString('pem')
  }

  test("is the same with every kind of key, and the library's is read", async () => {
    const extensions = [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.SubjectAlternativeNameExtension(NAMES, true),
    ]
    for (const key of KEYS) {
      const [ours, theirs] = [
        await makeCsr({ key, names: NAMES, authority: true }),
        await csrByLibrary(key, { extensions }),
      ]
      assert.deepEqual(contentOf(ours), contentOf(theirs))
      assert.ok(await new x509.Pkcs10CertificateRequest(ours).verify())
      assert.deepEqual(readCsr(theirs), { subject: undefined, publicKey: spkiOf(key), names: NAMES })
    }
  })

  test('may have a subject, a password, other names, SHA-1 and CRLF', async () => {
    const csr = await csrByLibrary(KEY, {
      name: 'O=a, CN=b',
      attributes: [new x509.ChallengePasswordAttribute('secret')],
      extensions: [new x509.SubjectAlternativeNameExtension([{ type: 'upn', value: 'a@b' }, ...NAMES])],
      signingAlgorithm: { name: 'ECDSA', hash: 'SHA-1' },
    })
    const { subject, names } = readCsr(`Certificate Request:\n${csr}`.replaceAll('\n', '\r\n'))
    assert.deepEqual([subject, names], [Buffer.from(new x509.Name('O=a, CN=b').toArrayBuffer()), NAMES])
  })

  test('may have no names, or 90 kB of them', async () => {
    assert.deepEqual(readCsr(await csrByLibrary(KEY, { extensions: [] })).names, [])
    const names = Array.from({ length: 1_000 }, (_, at) => ({ type: 'dns', value: `${at}`.padEnd(88, 'a') }) as const)
    assert.deepEqual(readCsr(`\n${await makeCsr({ key: KEY, names, authority: false })}`).names, names)
  })

  test('is rejected if any byte is changed', async () => {
    const bytes = bytesOf(await csrByLibrary(KEY))
    for (let at = 0; at < bytes.length; at++) {
      const other = Buffer.from(bytes)
      other[at]! ^= 1
      assert.throws(() => readCsr(pem('CERTIFICATE REQUEST', other)), `byte ${at}`)
    }
    assert.throws(() => readCsr(pem('CERTIFICATE REQUEST', bytes.subarray(0, 40))), /malformed CSR/)
  })
})
