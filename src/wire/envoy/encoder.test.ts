import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import protobuf from 'protobufjs'
import { generateSchema, loadProtos } from '../../../scripts/envoy-schema.ts'
import fc from '../../../test/support/fast-check.ts'
import { type Random, seededRandom } from '../../base/random.ts'
import { pack, typeNameOf } from '../../model/envoy/any.ts'
import { TYPE_URLS } from '../../model/envoy/discovery.ts'
import { normalize } from '../../model/envoy/normalize.ts'
import { findMessage } from '../../model/envoy/schema.ts'
import { SCHEMA_TABLE } from '../../model/envoy/schema-table.ts'
import type { Cluster, Listener, Struct } from '../../model/envoy/types.ts'
import { SchemaError } from '../../model/envoy/values.ts'
import { ProtobufError } from '../protobuf/reader.ts'
import { Writer } from '../protobuf/writer.ts'
import { decodeNode, decodeRequest, encodeResponse, REQUEST_NAMES_MAX } from './discovery.ts'
import { Encoder } from './encoder.ts'
import { encodeResource, encodeResourceInSteps } from './resources.ts'

const protos = loadProtos()
const MESSAGES = [...SCHEMA_TABLE.matchAll(/^message \S+ (\S+)/gm)].map(([, name]) => name!)
const CLUSTER = 'envoy.config.cluster.v3.Cluster'

function encode(typeName: string, json: unknown): Uint8Array {
  const writer = new Writer()
  new Encoder(writer).message(findMessage(typeName)!, json as Struct)
  return writer.take()
}

function theirEncoding(typeName: string, object: object): Uint8Array {
  const type = protos.lookupType(typeName)
  return type.encode(type.fromObject(object)).finish()
}

function theirDecoding(typeName: string, bytes: Uint8Array) {
  const type = protos.lookupType(typeName)
  return type.toObject(type.decode(bytes), { longs: String, bytes: String })
}

/** The share of fields that are set, by depth. */
const DENSITY = [0.9, 0.1]

/** One value in the JSON form and as an object of protobufjs. */
type Pair = [json: unknown, object: unknown]

/** Generates from the `.proto` files, so that it checks the table too. */
function randomMessage(random: Random, type: protobuf.Type, depth: number): [Struct, Struct] {
  const [json, object]: [Struct, Struct] = [{}, {}]
  const oneofs = new Set<unknown>()
  for (const field of type.fieldsArray) {
    if (random.float() > (DENSITY[depth] ?? 0) || (field.partOf && oneofs.has(field.partOf))) continue
    oneofs.add(field.partOf)
    const values = Array.from({ length: 2 }, () => randomValue(random, field, depth + 1))
    const keys = field instanceof protobuf.MapField && (field.keyType === 'string' ? ['', 'é'] : ['1', '7'])
    for (const [side, into] of [json, object].entries()) {
      const items = values.map((pair) => pair[side])
      into[field.name] = keys
        ? Object.fromEntries(keys.map((key, i) => [key, items[i]]))
        : field.repeated
          ? items
          : items[0]
    }
  }
  return [json, object]
}

const SCALARS: Record<string, unknown[]> = {
  string: ['', 'a', 'é😀', 'x'.repeat(200)],
  bytes: ['', 'AA==', '/+8='],
  bool: [true, false],
  double: [0, -1.25, 1e300],
  float: [0, 0.5, -3],
  int32: [0, -1, 2 ** 31 - 1, -(2 ** 31)],
  uint32: [0, 128, 2 ** 32 - 1],
  int64: [0, -5, 2 ** 40, '-9223372036854775808'],
  uint64: [0, 2 ** 53 - 1, '18446744073709551615'],
}
const STRUCT: Pair = [
  { a: [null, 0, ''], b: { c: false } },
  {
    fields: {
      a: { listValue: { values: [{ nullValue: 0 }, { numberValue: 0 }, { stringValue: '' }] } },
      b: { structValue: { fields: { c: { boolValue: false } } } },
    },
  },
]
const WELL_KNOWN: Record<string, Pair[]> = {
  Duration: [
    ['0s', {}],
    ['1.000000005s', { seconds: 1, nanos: 5 }],
    ['-0.25s', { nanos: -250_000_000 }],
  ],
  Timestamp: [['1970-01-01T01:00:01.5+01:00', { seconds: 1, nanos: 500_000_000 }]],
  Struct: [[{}, {}], STRUCT],
  Value: [['text', { stringValue: 'text' }]],
  Any: [
    [{}, {}],
    [
      { '@type': 'type.googleapis.com/google.protobuf.StringValue', value: 'a' },
      { type_url: 'type.googleapis.com/google.protobuf.StringValue', value: Uint8Array.of(10, 1, 97) },
    ],
    [
      { '@type': TYPE_URLS.routes, name: 'a' },
      { type_url: TYPE_URLS.routes, value: Uint8Array.of(10, 1, 97) },
    ],
  ],
}

function randomValue(random: Random, { resolvedType: type, type: scalar }: protobuf.Field, depth: number): Pair {
  const pick = <T>(items: T[]) => items[random.int(items.length)]!
  if (type instanceof protobuf.Enum) return pick(Object.entries(type.values))
  if (type === null) {
    const value = pick(SCALARS[scalar]!)
    return [value, value]
  }
  if (!type.fullName.startsWith('.google.protobuf.') || type.name === 'Empty') return randomMessage(random, type, depth)
  if (type.name in WELL_KNOWN) return pick(WELL_KNOWN[type.name]!)
  const [value] = randomValue(random, type.fields.value!, depth)
  return [value, { value }]
}

const reversed = (value: unknown): unknown =>
  Array.isArray(value)
    ? value.map(reversed)
    : typeof value === 'object' && value !== null
      ? Object.fromEntries(
          Object.entries(value)
            .map(([key, item]) => [key, reversed(item)])
            .reverse(),
        )
      : value

test('the generated types and schema table are current', () => {
  for (const [path, text] of Object.entries(generateSchema(protos))) {
    assert.ok(readFileSync(path, 'utf8') === text, `${path} is out of date: run scripts/envoy-schema.ts`)
  }
})

describe('the encoder', () => {
  test('agrees with protobufjs on random messages, whatever the order of the keys', () => {
    const random = seededRandom(1)
    // protobufjs compiles each type, which takes most of the time.
    for (const name of MESSAGES.filter((_, at) => process.env.PROCONSUL_LONG_TESTS || at % 8 === 0)) {
      const [json, object] = randomMessage(random, protos.lookupType(name), 0)
      const bytes = encode(name, json)
      assert.deepEqual(theirDecoding(name, bytes), theirDecoding(name, theirEncoding(name, object)), name)
      assert.deepEqual(encode(name, normalize(name, reversed(json))), bytes, name)
    }
  })

  test('wraps an extension that the table lacks in a TypedStruct', () => {
    const typed_config = { '@type': 'type.googleapis.com/example.Filter', ...(STRUCT[0] as object) }
    const any = theirDecoding(
      typeNameOf(TYPE_URLS.filters),
      encode(typeNameOf(TYPE_URLS.filters), { typed_config }),
    ).typed_config
    assert.equal(any.type_url, 'type.googleapis.com/xds.type.v3.TypedStruct')
    const expected = theirEncoding('xds.type.v3.TypedStruct', { type_url: typed_config['@type'], value: STRUCT[1] })
    assert.equal(any.value, Buffer.from(expected).toString('base64'))
  })

  test('it and normalize name the path of an invalid field', () => {
    const nested = (depth: number): unknown => (depth === 0 ? {} : { a: nested(depth - 1) })
    const cases: [Struct, RegExp][] = [
      [{ nam: 'a' }, /^unknown field "nam" in envoy.config.cluster.v3.Cluster$/],
      [{ connect_timeout: '5' }, /^connect_timeout: expected a duration such as "1.5s", got "5"$/],
      [{ lb_policy: 'FASTEST' }, /^lb_policy: expected one of ROUND_ROBIN, /],
      [{ type: 'EDS', cluster_type: {} }, /^only one of "type" and "cluster_type" may be set$/],
      [
        { health_checks: [{}, { healthy_threshold: -1 }] },
        /^health_checks\[1\].healthy_threshold: .* from 0 to 4294967295/,
      ],
      [{ typed_extension_protocol_options: { a: { b: 1 } } }, /^typed_extension_protocol_options\["a"\]: .*"@type"/],
      [{ metadata: { filter_metadata: { a: nested(5_000) } } }, /nested more than 100 levels deep$/],
    ]
    for (const [json, message] of cases) {
      assert.throws(() => encode(CLUSTER, json), { message })
      assert.throws(() => normalize(CLUSTER, json), { message })
    }
  })

  test('normalize accepts the other spellings of proto3 JSON', () => {
    const unknown = { '@type': 'type.googleapis.com/example.Socket', someField: '1' }
    const json = {
      '@type': TYPE_URLS.clusters,
      altStatName: null,
      lbPolicy: 2,
      perConnectionBufferLimitBytes: '1e3',
      outlierDetection: { consecutive5xx: '5' },
      transport_socket: { typedConfig: unknown },
    }
    assert.deepEqual(normalize(CLUSTER, json), {
      lb_policy: 'RING_HASH',
      per_connection_buffer_limit_bytes: 1000,
      outlier_detection: { consecutive_5xx: 5 },
      transport_socket: { typed_config: unknown },
    })
    assert.throws(() => normalize(CLUSTER, { lbPolicy: 1, lb_policy: 1 }), /set twice/)
    assert.throws(() => normalize(CLUSTER, { '@type': TYPE_URLS.listeners }), /"@type" must be/)
  })

  test('whatever normalize accepts can be encoded, and the rest is a SchemaError', async () => {
    const fields = [...findMessage(CLUSTER)!.fields.keys(), '__proto__', 'constructor']
    const value = fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.constantFrom('1', '1s', {}, [{}], { a: null }))
    const property = fc.property(fc.constantFrom(...fields), value, (name, value) => {
      let normalized: Cluster
      try {
        normalized = normalize(CLUSTER, Object.fromEntries([[name, value]]))
      } catch (error) {
        return assert.ok(error instanceof SchemaError)
      }
      theirDecoding(CLUSTER, encode(CLUSTER, normalized))
    })
    await fc.assert(property, { seed: 1, numRuns: 200 })
  })
})

describe('resources', () => {
  const ADS = { ads: {} }

  test('a response holds the resources with their names and versions', () => {
    const cluster: Cluster = {
      name: 'api',
      type: 'EDS',
      eds_cluster_config: { eds_config: ADS, service_name: 'api-1' },
    }
    const resource = encodeResource('clusters', cluster)
    assert.deepEqual(resource.children, [{ type: 'endpoints', name: 'api-1' }])
    assert.notEqual(encodeResource('clusters', { ...cluster, connect_timeout: '1s' }).version, resource.version)
    const response = encodeResponse({ type: 'clusters', nonce: '01', resources: [resource], removed: ['a', 'b'] })
    const any = { type_url: TYPE_URLS.clusters, value: Buffer.from(encode(CLUSTER, cluster)).toString('base64') }
    assert.deepEqual(theirDecoding('envoy.service.discovery.v3.DeltaDiscoveryResponse', response), {
      resources: [{ name: 'api', version: resource.version, resource: any }],
      type_url: TYPE_URLS.clusters,
      nonce: '01',
      removed_resources: ['a', 'b'],
    })
  })

  test('the children are the routes, filters and secrets that come over ADS', () => {
    const manager = pack('envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager', {
      rds: { route_config_name: 'web', config_source: ADS },
      http_filters: [{ name: 'rbac', config_discovery: { config_source: ADS } }],
    })
    const tls = pack('envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext', {
      common_tls_context: {
        tls_certificate_sds_secret_configs: [{ name: 'leaf', sds_config: ADS }, { name: 'static' }],
        validation_context_sds_secret_config: { name: 'file', sds_config: { path_config_source: { path: '/a' } } },
      },
    })
    const chain = { filters: [{ name: 'http', typed_config: manager }], transport_socket: { typed_config: tls } }
    const { children } = encodeResource('listeners', { name: 'in', filter_chains: [chain, chain] })
    assert.deepEqual(children.map(({ type, name }) => `${type}/${name}`).sort(), [
      'filters/rbac',
      'routes/web',
      'secrets/leaf',
    ])
  })

  test('a large resource is encoded in steps, to the same bytes', () => {
    const many = <T>(make: (name: string) => T) => Array.from({ length: 300 }, (_, n) => make(`n${n}`))
    const rbac = {
      '@type': 'type.googleapis.com/envoy.extensions.filters.network.rbac.v3.RBAC',
      rules: { policies: Object.fromEntries(many((name) => [name, { principals: [{ any: true }] }])) },
    }
    const listener = {
      name: 'in',
      filter_chains: [...many((name) => ({ name })), { filters: [{ typed_config: rbac }] }],
    } as Listener
    const writer = new Writer()
    new Encoder(writer).message(findMessage('envoy.config.listener.v3.Listener')!, listener)
    assert.ok(Buffer.from(encodeResource('listeners', listener).bytes).includes(Buffer.from(writer.take())))
    assert.ok([...encodeResourceInSteps('listeners', listener)].length >= 600)
    listener.filter_chains![7] = { name: 1 as never }
    assert.throws(() => encodeResource('listeners', listener), /filter_chains\[7\]\.name/)
  })

  test('an invalid resource is named, and leaves nothing behind in the next', () => {
    const before = encodeResource('listeners', { name: 'in' })
    assert.throws(() => encodeResource('listeners', { name: 'in', address: 1, stat_prefix: 'a' } as Listener), {
      message: 'invalid envoy.config.listener.v3.Listener "in": address: expected an object, got 1',
    })
    assert.deepEqual(encodeResource('listeners', { name: 'in' }), before)
  })
})

describe('requests', () => {
  const REQUEST = 'envoy.service.discovery.v3.DeltaDiscoveryRequest'
  const version = { major_number: 1, minor_number: 36 }
  const node = {
    id: 'web',
    user_agent_name: 'envoy',
    user_agent_build_version: { version },
    extensions: [{ name: 'a' }],
    metadata: { fields: { node_name: { stringValue: 'pod' }, other: { stringValue: 'x' } } },
  }
  const bytes = theirEncoding(REQUEST, {
    node,
    type_url: 'url',
    resource_names_subscribe: ['a', 'é'],
    resource_names_unsubscribe: ['b'],
    initial_resource_versions: { a: '1' },
    response_nonce: '7',
    error_detail: { code: 13, message: 'bad' },
  })

  test('decodes a request and its node', () => {
    assert.deepEqual(decodeRequest(bytes), {
      typeUrl: 'url',
      subscribe: ['a', 'é'],
      unsubscribe: ['b'],
      initialVersions: new Map([['a', '1']]),
      nonce: '7',
      error: 'bad',
    })
    assert.deepEqual(decodeNode(bytes), { id: 'web', nodeName: 'pod', envoyVersion: '1.36.0' })
    assert.equal(decodeNode(theirEncoding(REQUEST, { node: { ...node, user_agent_name: 'gRPC' } }))?.envoyVersion, '')
    assert.equal(decodeRequest(theirEncoding(REQUEST, { error_detail: {} })).error, '')
  })

  test('limits the number of names', () => {
    assert.throws(() => decodeRequest(Buffer.alloc(2 * REQUEST_NAMES_MAX + 2, '1a00', 'hex')), /more than 100000/)
  })

  test('a damaged request is decoded or rejected with a ProtobufError', () => {
    const random = seededRandom(1)
    for (let round = 0; round < 500; round++) {
      const damaged = Uint8Array.from(bytes.subarray(0, bytes.length - random.int(3)))
      damaged[random.int(damaged.length)] = random.int(256)
      for (const decode of [decodeRequest, decodeNode]) {
        try {
          decode(damaged)
        } catch (error) {
          assert.ok(error instanceof ProtobufError, String(error))
        }
      }
    }
  })
})
