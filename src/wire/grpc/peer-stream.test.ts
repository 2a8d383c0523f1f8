/** The peering stream's codecs: known bytes, round trips, and malformed or amplifying input. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import {
  type PeerMessage,
  type PeerResource,
  RESOURCE_URLS,
  resourceIdOf,
  UPSERT,
} from '../../model/peering/peer-stream.ts'
import { bytes, decode, message, ProtobufError } from '../protobuf/protobuf.ts'
import {
  decodeLeaderHint,
  decodePeerMessage,
  decodeResource,
  encodeLeaderHint,
  encodePeerMessage,
  encodeResource,
  encodeResourceInSteps,
} from './peer-stream.ts'
import { recordedMessages } from './recorded.testing.ts'
import { peerInstance, subscribeEvent } from './subscribe.ts'

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')
const repeated = (field: string, count: number) => Buffer.from(field.repeat(count), 'hex')

function finish<T>(steps: Generator<unknown, T>): T {
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value
}

const RECORDED = recordedMessages('server').flatMap(
  (bytes) => decode(subscribeEvent, bytes).ServiceHealth?.CheckServiceNode ?? [],
)
const NO_DEFINITION = decode(peerInstance, Buffer.from('1a00', 'hex')).Checks[0]!.Definition

const RESOURCES: PeerResource[] = [
  {
    type: 'service',
    Name: 'web',
    Nodes: RECORDED.map((each) => ({
      ...each,
      Checks: each.Checks.map((check) => ({ ...check, Definition: NO_DEFINITION })),
    })),
  },
  { type: 'service', Name: 'empty', Nodes: [] },
  { type: 'service-list', Services: ['web', 'db'] },
  { type: 'server-addresses', Addresses: ['[::1]:8503'] },
  {
    type: 'trust-bundle',
    Bundle: {
      TrustDomain: 'a.consul',
      PeerName: '',
      Partition: '',
      RootPEMs: ['pem'],
      ExportedPartition: '',
      CreateIndex: 0,
      ModifyIndex: 0,
    },
  },
]

const MESSAGES: PeerMessage[] = [
  {
    type: 'open',
    PeerID: 'id',
    StreamSecretID: 'secret',
    Remote: { Partition: '', Datacenter: 'dc2', Locality: null },
  },
  {
    type: 'request',
    PeerID: '',
    ResponseNonce: '01',
    ResourceURL: RESOURCE_URLS.service,
    Error: { Code: 3, Message: 'no' },
  },
  {
    type: 'response',
    Nonce: '01',
    ResourceURL: 'u',
    ResourceID: 'web',
    Resource: { TypeUrl: 'u', Value: new Uint8Array([1]) },
    Operation: UPSERT,
  },
  { type: 'terminated' },
  { type: 'heartbeat', IntervalMs: 1_000 },
]

suite('peering stream messages', () => {
  test("have Consul's field numbers", () => {
    assert.equal(hex(encodePeerMessage({ type: 'terminated' })), '2200')
    assert.equal(hex(encodePeerMessage({ type: 'heartbeat', IntervalMs: 0 })), '2a00')
    assert.equal(
      hex(encodePeerMessage({ type: 'open', PeerID: 'a', StreamSecretID: 'b', Remote: null })),
      '0a060a0161120162',
    )
    assert.deepEqual(decodePeerMessage(Buffer.from('3200', 'hex')), { type: 'unknown' })
  })

  test('survive a round trip', () => {
    for (const message of MESSAGES) assert.deepEqual(decodePeerMessage(encodePeerMessage(message)), message)
    for (const resource of RESOURCES) {
      assert.deepEqual(
        finish(decodeResource(resource.type, resourceIdOf(resource), encodeResource(resource).Value)),
        resource,
      )
    }
    assert.equal(decodeLeaderHint(encodeLeaderHint({ Code: 9, Message: 'follower' }, '10.0.0.1:8503')), '10.0.0.1:8503')
  })

  test('are encoded and decoded in steps if they are long, with the same bytes', () => {
    const long: PeerResource[] = [
      { type: 'service', Name: 'web', Nodes: Array(1_000).fill(RECORDED[0]) },
      { type: 'service-list', Services: Array.from({ length: 20_000 }, (_, n) => `s${n}`) },
    ]
    for (const resource of [...RESOURCES, ...long]) {
      const { Value } = encodeResource(resource)
      assert.equal(hex(finish(encodeResourceInSteps(resource)).Value), hex(Value))
      if (!long.includes(resource)) continue
      assert.ok([...encodeResourceInSteps(resource)].length >= 3)
      assert.ok([...decodeResource(resource.type, '', Value)].length >= 3)
    }
  })

  test('have no Proxy in an ordinary instance, and no Definition in a check', () => {
    const fields = (number: number) => message<{ items: Uint8Array }>({ items: bytes(number) })
    const field = (from: Uint8Array, number: number) => decode(fields(number), from).items
    for (const each of RECORDED) {
      const instance = field(encodeResource({ type: 'service', Name: 'web', Nodes: [each] }).Value, 1)
      assert.equal(field(field(instance, 2), 11).length > 0, each.Service.Kind === 'connect-proxy')
      assert.equal(field(field(instance, 3), 10).length, 0)
    }
  })

  test('are refused if they would decode to far more than their size', () => {
    assert.throws(() => decodePeerMessage(repeated('0a00', 1_000)), /too many fields/)
    assert.throws(() => finish(decodeResource('service', 'web', repeated('0a00', 200_000))), /at most 100000/)
    const manyChecks = Buffer.concat([Buffer.from('0a808001', 'hex'), repeated('1a00', 8_192)])
    assert.throws(() => finish(decodeResource('service', 'web', manyChecks)), /too many fields/)
    assert.throws(() => finish(decodeResource('service-list', '', repeated('0a00', 200_000))), /too many fields/)
  })

  test('decode or throw ProtobufError when mutated', () => {
    const random = seededRandom(Number(process.env.FUZZ_SEED ?? 1))
    const targets: [Uint8Array, (bytes: Uint8Array) => unknown][] = [
      [encodeLeaderHint({ Code: 9, Message: 'follower' }, 'a:1'), decodeLeaderHint],
    ]
    for (const message of MESSAGES) targets.push([encodePeerMessage(message), decodePeerMessage])
    for (const resource of RESOURCES) {
      targets.push([encodeResource(resource).Value, (bytes) => finish(decodeResource(resource.type, 'x', bytes))])
    }
    let refused = 0
    for (let round = 0; round < Number(process.env.FUZZ_ROUNDS ?? 3_000); round++) {
      const [valid, read] = targets[random.int(targets.length)]!
      const bytes = new Uint8Array(valid).subarray(0, random.int(4) === 0 ? random.int(valid.length + 1) : undefined)
      for (let left = random.int(4); left > 0; left--) bytes[random.int(bytes.length)] = random.int(256)
      try {
        read(bytes)
      } catch (error) {
        assert.ok(error instanceof ProtobufError, `${hex(bytes)}: ${error}`)
        refused += 1
      }
    }
    assert.ok(refused > 0)
  })
})
