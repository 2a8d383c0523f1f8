/** Services and their hashes, recorded from Consul 1.16.4. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drain } from '../../../../base/slices.ts'
import { sampleService } from '../../../../core/store/testing/samples.ts'
import { agentServiceJson } from '../../../../wire/json/rows.ts'
import { serviceHash } from './service-hash.ts'

const hashOf = (service: object) => drain(serviceHash(() => JSON.stringify(service)))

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
  assert.equal(hashOf(service), 'e348db89b7cbada8')
  assert.equal(
    hashOf({ ...service, Meta: {}, TaggedAddresses: undefined }),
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
  assert.equal(hashOf(proxy), '9077f16cf7e35044')
})

test('a large service is hashed in steps, with the result of one', () => {
  const { Service } = sampleService('n', 'web')
  const proxy = (Config: Record<string, unknown>) => ({
    Kind: 'connect-proxy' as const,
    Proxy: { ...Service.Proxy, Config },
  })
  const services = [
    [{ Tags: Array.from({ length: 50_000 }, (_, n) => `tag-${n}`) }, 'd98b14b163ac6d7a'],
    [{ Tags: Array.from({ length: 16 }, (_, n) => `<é${n}`.repeat(50_000)) }, 'b35b9760c8a701c1'],
    [
      proxy({ a: { b: Array.from({ length: 10_000 }, (_, n) => ({ n: BigInt(n), x: [null, 0.5] })) } }),
      'f3797fec0f1a59f5',
    ],
  ] as const
  for (const [fields, expected] of services) {
    const steps = serviceHash(() => agentServiceJson({ ...Service, ...fields }, ''))
    let [step, count] = [steps.next(), 0]
    for (; step.done !== true; step = steps.next()) count++
    assert.ok(count >= 32, `${count} steps`)
    assert.equal(step.value, expected)
  }
})
