/** Services and their hashes, recorded from Consul 1.16.4. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serviceHash } from './service-hash.ts'

const WEIGHTS = { Weights: { Passing: 1, Warning: 1 }, EnableTagOverride: false }

test("a service's hash matches Consul's", () => {
  const service = {
    ID: 'foo',
    Service: 'foo',
    Tags: ['bar', 'baz'],
    Meta: { a: 'b' },
    Port: 8000,
    Address: '',
    TaggedAddresses: { lan: { Address: '1.2.3.4', Port: 5 } },
    ...WEIGHTS,
  }
  assert.equal(serviceHash(JSON.stringify(service)), 'e348db89b7cbada8')
  assert.equal(
    serviceHash(JSON.stringify({ ...service, Meta: {}, TaggedAddresses: undefined })),
    '3e352f348d44f7eb',
    'the official Go client’s tests expect it',
  )
})

test("a proxy's hash matches Consul's", () => {
  const proxy = {
    Kind: 'connect-proxy',
    ID: 'foo-sidecar-proxy',
    Service: 'foo-sidecar-proxy',
    Tags: ['bar', 'baz'],
    Meta: { a: 'b' },
    Port: 21000,
    Address: '',
    ...WEIGHTS,
    Proxy: {
      DestinationServiceName: 'foo',
      DestinationServiceID: 'foo',
      LocalServiceAddress: '127.0.0.1',
      LocalServicePort: 8000,
      Config: { a: 1, b: 'x', c: { d: [1, true] } },
      Upstreams: [
        { DestinationType: 'service', DestinationName: 'db', LocalBindPort: 99, Config: { t: 5 }, MeshGateway: {} },
      ],
      MeshGateway: {},
      Expose: { Paths: [{ ListenerPort: 2, Path: '/m', LocalPathPort: 1, ParsedFromCheck: false }] },
    },
  }
  assert.equal(serviceHash(JSON.stringify(proxy)), '9077f16cf7e35044')
})
