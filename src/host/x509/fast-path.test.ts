/** The fast path produces the same certificates as the library, byte for byte, and falls back for unsupported input. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { suite, test } from 'node:test'
import { valuesOf } from './der.ts'
import * as quick from './fast-path.ts'
import * as mesh from './mesh.ts'
import type { AlternativeName } from './names.ts'

const NOW = Date.UTC(2026, 0, 1)
const NAMES: AlternativeName[] = [
  { type: 'url', value: 'spiffe://a.consul/ns/default/dc/dc1/svc/web' },
  { type: 'dns', value: 'web.internal' },
  { type: 'ip', value: '127.0.0.1' },
]
const ROOT = { privateKey: '', certificate: '', clusterId: 'a', serial: 200, lifeMs: 1e12, now: NOW }
const SERVICE = { authority: false, keyType: 'ec', keyBits: 256 }

/** The certificate without its signature, which differs each time. */
function contentOf(pem: string): string {
  const [certificate] = valuesOf(new X509Certificate(pem).raw)!
  return valuesOf(certificate!.body)![0]!.raw.toString('hex')
}

suite('root certificates', () => {
  /** Masks the random part of the common name. */
  const maskedContentOf = (pem: string) => contentOf(pem).replaceAll(/7072692d.{16}2e/g, 'name')

  for (const [keyType, keyBits] of [
    ['ec', 256],
    ['ec', 384],
    ['ec', 521],
    ['rsa', 2048],
  ] as const) {
    test(`are identical on both paths with a ${keyType} key of ${keyBits} bits`, async () => {
      const options = { ...ROOT, clusterId: '11111111-AAAA-3333-4444-555555555555', keyType, keyBits }
      const generated = await quick.makeRoot(options)
      assert.equal(generated?.keyBits, keyType === 'ec' ? keyBits : undefined)
      const { privateKey } = generated ?? (await mesh.makeRoot(options))
      const given = { ...options, privateKey }
      const [one, other] = [(await quick.makeRoot(given))!, await mesh.makeRoot(given)]
      assert.equal(maskedContentOf(one.certificate), maskedContentOf(other.certificate))
      assert.ok(new X509Certificate(one.certificate).verify(new X509Certificate(other.certificate).publicKey))
      assert.deepEqual(await quick.makeRoot({ ...given, certificate: other.certificate }), other)
      assert.deepEqual(await mesh.makeRoot({ ...given, certificate: one.certificate }), one)
    })
  }

  test('the fast path declines a certificate of another key', async () => {
    const options = { ...ROOT, keyType: 'ec', keyBits: 256 }
    const [{ privateKey }, { certificate }] = [await mesh.makeRoot(options), await mesh.makeRoot(options)]
    assert.equal(await quick.makeRoot({ ...options, privateKey, certificate }), undefined)
  })
})

suite('service certificates', () => {
  for (const [keyType, keyBits] of [
    ['ec', 256],
    ['ec', 521],
    ['rsa', 2048],
  ] as const) {
    test(`are identical on both paths with a ${keyType} CA key of ${keyBits} bits`, async () => {
      const authority = await mesh.makeRoot({ ...ROOT, keyType, keyBits })
      const { request } = (await quick.request({ ...SERVICE, names: NAMES }))!
      assert.deepEqual(await mesh.readNames({ request }), NAMES)
      // The second lifetime needs GeneralizedTime.
      for (const lifeMs of [3_600_000, 1e12]) {
        const options = { request, names: NAMES, authority, serial: 255, now: NOW, lifeMs }
        const [one, other] = [(await quick.signLeaf(options))!, await mesh.signLeaf(options)]
        assert.equal(contentOf(one.certificate), contentOf(other.certificate))
        assert.ok(new X509Certificate(one.certificate).verify(new X509Certificate(authority.certificate).publicKey))
        assert.deepEqual(quick.factsOf(other.certificate), mesh.factsOf(other.certificate))
      }
    })
  }

  test("the fast path reads the library's CSRs and rejects corrupted ones", async () => {
    const { request } = await mesh.request({ ...SERVICE, names: NAMES })
    assert.deepEqual(await quick.readNames({ request }), NAMES)
    const bytes = Buffer.from(request.split('\n').slice(1, -2).join(''), 'base64')
    for (let at = 0; at < bytes.length; at++) {
      const other = Buffer.from(bytes)
      other[at]! ^= 1
      const text = `-----BEGIN CERTIFICATE REQUEST-----\n${other.toString('base64')}\n-----END CERTIFICATE REQUEST-----\n`
      assert.equal(await quick.readNames({ request: text }), undefined, `byte ${at}`)
    }
    const short = bytes.subarray(0, 40).toString('base64')
    for (const text of [
      '',
      'x',
      `-----BEGIN CERTIFICATE REQUEST-----\n${short}\n-----END CERTIFICATE REQUEST-----\n`,
    ]) {
      assert.equal(await quick.readNames({ request: text }), undefined)
    }
  })

  test('the fast path declines unsupported CSRs', async () => {
    assert.equal(await quick.request({ ...SERVICE, authority: true, names: NAMES }), undefined)
    assert.equal(await quick.request({ ...SERVICE, keyType: 'rsa', keyBits: 2048, names: NAMES }), undefined)
    assert.equal(await quick.request({ ...SERVICE, names: [{ type: 'dns', value: 'é' }] }), undefined)
    const { request } = await mesh.request({ ...SERVICE, authority: true, names: NAMES })
    assert.equal(await quick.readNames({ request }), undefined)
  })
})

test('the fast path declines a CSR that the library refuses for its length', async () => {
  const { request } = await mesh.request({ ...SERVICE, names: [{ type: 'dns', value: 'a'.repeat(99_000) }] })
  assert.equal((await quick.readNames({ request }))?.length, undefined)
  await assert.rejects(mesh.readNames({ request }), /the CSR is longer than/)
})
