import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { JsonError } from './decode.ts'
import { decodePeeringToken, encodePeeringToken } from './peering-token.ts'

const text = fc.string({ unit: 'grapheme' })
const texts = fc.option(fc.array(text, { minLength: 1 }))
const record = <T>(fields: { [K in keyof T]: fc.Arbitrary<T[K]> }) => fc.record<T>(fields, { noNullPrototype: true })
const token = record({
  CA: texts,
  ManualServerAddresses: texts,
  ServerAddresses: texts,
  ServerName: text,
  PeerID: text,
  EstablishmentSecret: text,
  Remote: record({ Partition: text, Datacenter: text, Locality: fc.option(record({ Region: text, Zone: text })) }),
})

test('a token survives encoding, line wrapping, indentation and surrounding space', async () => {
  const property = fc.property(token, (value) => {
    const wrapped = encodePeeringToken(value).replace(/.{76}/g, '$&\r\n \t')
    assert.deepEqual(decodePeeringToken(` ${wrapped}\n`), value)
  })
  await fc.assert(property, { seed: 1 })
})

test('fields of later versions are ignored, and omitted ones are empty', () => {
  const { CA, PeerID, Remote } = decodePeeringToken(
    btoa('{"PeerID":"a","Later":[1],"Remote":{"Locality":{"Zone":"z"}}}'),
  )
  assert.deepEqual(
    [CA, PeerID, Remote],
    [null, 'a', { Partition: '', Datacenter: '', Locality: { Region: '', Zone: 'z' } }],
  )
})

test('any other input gives a token with all its fields, or a JsonError', async () => {
  const fields = ['CA', 'ServerAddresses', 'ServerName', 'PeerID', 'Remote']
  const documents = fc.oneof(fc.jsonValue(), fc.dictionary(fc.constantFrom(...fields), fc.jsonValue({ maxDepth: 2 })))
  const encoded = documents.map((value) => Buffer.from(JSON.stringify(value)).toString('base64'))
  const property = fc.property(fc.oneof(fc.string(), fc.base64String(), encoded), (input) => {
    let decoded: ReturnType<typeof decodePeeringToken>
    try {
      decoded = decodePeeringToken(input)
    } catch (error) {
      return assert.ok(error instanceof JsonError, String(error))
    }
    const { CA, ServerAddresses, ServerName, PeerID, Remote } = decoded
    for (const each of [...(CA ?? []), ...(ServerAddresses ?? []), ServerName, PeerID, Remote.Datacenter]) {
      assert.equal(typeof each, 'string')
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 1_000 })
})
