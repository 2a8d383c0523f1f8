/** Tests against events and requests recorded from Consul 1.16.4. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { decode, encode } from '../protobuf/protobuf.ts'
import { recordedMessages } from './recorded.testing.ts'
import { subscribeEvent, subscribeRequest } from './subscribe.ts'

suite('streaming messages', () => {
  test('recorded events re-encode to the same bytes', () => {
    const events = recordedMessages('server')
    assert.ok(events.length > 10)
    for (const bytes of events) {
      const event = decode(subscribeEvent, bytes)
      assert.equal(Buffer.from(encode(subscribeEvent, event)).toString('hex'), Buffer.from(bytes).toString('hex'))
    }
  })

  test('an event decodes to the registered instance', () => {
    const { Index, ServiceHealth } = decode(subscribeEvent, recordedMessages('server')[0]!)
    assert.equal(Index, 10)
    const { Node, Service, Checks } = ServiceHealth!.CheckServiceNode
    assert.equal(Node.Address, '10.1.1.1')
    assert.equal(Node.ModifyIndex, 10)
    assert.deepEqual(Service.Tags, ['a'])
    assert.deepEqual({ ...Service.TaggedAddresses }, { wan: { Address: '1.2.3.4', Port: 9 } })
    assert.deepEqual({ ...Checks[0]!.Definition.Header }, { A: ['b', 'c'] })
    assert.equal(Checks[0]!.Definition.Interval, 10e9)
  })

  test("a proxy's configuration keeps its numbers, lists and objects", () => {
    const proxies = recordedMessages('server')
      .map((bytes) => decode(subscribeEvent, bytes).ServiceHealth?.CheckServiceNode.Service.Proxy)
      .filter((proxy) => proxy?.DestinationServiceName === 'web')
    assert.deepEqual(JSON.parse(JSON.stringify(proxies[0]!.Config)), { n: 1, s: 'x', l: [true, 2] })
    assert.equal(proxies[0]!.Upstreams![0]!.DestinationName, 'db')
  })

  test('a request names topic, datacenter and service', () => {
    const requests = recordedMessages('client').map((bytes) => decode(subscribeRequest, bytes))
    assert.deepEqual(
      requests.map(({ Topic, Datacenter, NamedSubject }) => [Topic, Datacenter, NamedSubject!.Key]),
      [
        [1, 'dc1', 'web'],
        [2, 'dc1', 'web'],
        [2, 'dc1', 'web'],
        [1, 'dc1', 'web'],
      ],
    )
  })
})
