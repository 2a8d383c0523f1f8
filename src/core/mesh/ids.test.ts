/** SPIFFE IDs in Consul's format. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { type MeshId, meshIdText, parseMeshId } from './ids.ts'

const host = '1234.consul'
const dc = { host, datacenter: 'dc1' }
const KNOWN: [string, MeshId][] = [
  [
    'spiffe://1234.consul/ns/default/dc/dc1/svc/web',
    { kind: 'service', ...dc, partition: 'default', namespace: 'default', service: 'web' },
  ],
  [
    'spiffe://1234.consul/ap/billing/ns/default/dc/dc1/svc/web',
    { kind: 'service', ...dc, partition: 'billing', namespace: 'default', service: 'web' },
  ],
  ['spiffe://1234.consul/agent/client/dc/dc1/id/n%201', { kind: 'agent', ...dc, partition: 'default', agent: 'n 1' }],
  ['spiffe://1234.consul/gateway/mesh/dc/dc1', { kind: 'mesh-gateway', ...dc, partition: 'default' }],
  ['spiffe://1234.consul/agent/server/dc/dc1', { kind: 'server', ...dc }],
  ['spiffe://1234.consul', { kind: 'authority', host }],
]

suite('SPIFFE IDs', () => {
  test('are parsed and formatted', () => {
    for (const [text, id] of KNOWN) {
      assert.deepEqual(parseMeshId(text), id)
      assert.equal(meshIdText(id), text)
    }
  })

  test('round-trip any service name', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'grapheme', minLength: 1 }), (service) => {
        const id: MeshId = { kind: 'service', ...dc, partition: 'default', namespace: 'default', service }
        assert.deepEqual(parseMeshId(meshIdText(id)), id)
      }),
    )
  })

  test('are rejected if malformed', () => {
    const refused = (text: string, message: RegExp) => assert.throws(() => parseMeshId(text), { message })
    refused('https://1234.consul/x', /must have 'spiffe' scheme/)
    refused('', /must have 'spiffe' scheme/)
    refused('spiffe://1234.consul/ns/default/svc/web', /not in the expected format/)
    refused('spiffe://1234.consul/ns/default/dc/dc1/svc/%zz', /invalid escape/)
  })
})
