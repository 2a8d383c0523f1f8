import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import type { EnvoyExtension } from '../../../model/config-entries/common.ts'
import { findMessage } from '../../../model/envoy/schema.ts'
import { startTestAgent } from '../../../testing.ts'
import { parseConstraints } from '../common/versions.ts'
import { extensionError } from './built-in.ts'
import { patched } from './patch.ts'

const extension = (name: string, Arguments: object) =>
  ({ Name: `builtin/${name}`, Required: false, Arguments, EnvoyVersion: '', ConsulVersion: '' }) as EnvoyExtension
const target = (Target: object) => ({ Config: { GrpcService: { Target } } })
const code = (Code: object) => ({ Protocol: 'tcp', ListenerType: 'inbound', PluginConfig: { VmConfig: { Code } } })
const override = (Path: string, Value: unknown, ResourceType = 'cluster') => ({
  Patches: [{ ResourceFilter: { ResourceType, TrafficDirection: 'inbound' }, Op: 'add', Path, Value }],
})

const VALID = [
  extension('lua', { script: 'x', LISTENER: 'inbound', Unknown: 1 }),
  extension('aws/lambda', { ARN: 'arn:aws:lambda:eu-west-1:1:function:f', PayloadPassthrough: true }),
  // Blocks of HCL are lists.
  extension('ext-authz', { Config: [{ GrpcService: [{ Target: [{ URI: ':9191', Timeout: '1s' }] }] }] }),
  extension('wasm', code({ Remote: { HttpURI: { Service: { Name: 'a' }, URI: 'http://a' }, SHA256: 'a' } })),
  extension('property-override', override('/outlier_detection', { consecutive_5xx: 3, interval: '1s' })),
]

test('invalid arguments are refused with their cause', () => {
  for (const each of VALID) assert.equal(extensionError(each), undefined)
  const cases: [string, object, RegExp][] = [
    ['lua', { Listener: 'inbound' }, /missing Script value/],
    ['lua', { Script: 'x', Listener: 'both' }, /unexpected Listener "both"/],
    ['lua', { Script: 1 }, /Script must be a string/],
    ['aws/lambda', {}, /ARN is required/],
    ['ext-authz', {}, /exactly one of GrpcService or HttpService/],
    ['ext-authz', { ...target({ URI: ':1' }), ProxyType: 'mesh-gateway' }, /unexpected ProxyType/],
    ['ext-authz', target({ URI: 'example.com:80' }), /invalid host for Target.URI/],
    ['ext-authz', target({ URI: 'localhost' }), /expected host:port/],
    ['ext-authz', { Config: { ...target({ URI: ':1' }).Config, StatusOnError: 1 } }, /status code 1 is not supported/],
    ['wasm', code({}), /exactly one of Local or Remote/],
    ['wasm', code({ Remote: { HttpURI: { Service: { Name: 'a' }, URI: 'http://a' } } }), /SHA256 checksum is required/],
    ['property-override', {}, /at least one patch/],
    ['property-override', override('/nothing', 1), /invalid Patches\[0\]: no match for field 'nothing'/],
    ['property-override', override('/lb_policy', 'BEST'), /invalid Value for \/lb_policy/],
    // No patch may add a filter.
    ['property-override', override('/filter_chains', [{ filters: [] }], 'listener'), /unsupported target field type/],
    ['property-override', override('/default_filter_chain', { filters: [{}] }, 'listener'), /unsupported target/],
    ['property-override', override('/transport_socket/typed_config', { '@type': 'x' }), /unsupported target/],
    ['property-override', override('/typed_per_filter_config', { lua: {} }, 'route'), /unsupported target/],
    ['property-override', override('/filter_chains/0/name', 'x', 'listener'), /repeated or map field/],
  ]
  for (const [name, args, expected] of cases) assert.match(extensionError(extension(name, args)) ?? '', expected)
  assert.equal(extensionError({ ...VALID[0]!, EnvoyVersion: 'new' }), '.EnvoyVersion: Malformed constraint: new')
})

test('mutated arguments are accepted or refused, and cause no other error', () => {
  const random = seededRandom(1)
  const junk: unknown[] = [
    null,
    '',
    'x',
    '/',
    -1,
    1.5,
    2n ** 60n,
    true,
    [],
    [null],
    [[]],
    {},
    { constructor: 1 },
    new Uint8Array(1),
  ]
  const mutated = (value: unknown): unknown => {
    if (random.int(12) === 0) return junk[random.int(junk.length)]
    if (Array.isArray(value)) return value.map(mutated)
    if (typeof value !== 'object') return value
    return Object.fromEntries(Object.entries(value!).map(([key, each]) => [key, mutated(each)]))
  }
  const results = Array.from({ length: 1000 }, (_, i) => {
    const valid = VALID[i % VALID.length]!
    return typeof extensionError({ ...valid, Arguments: mutated(valid.Arguments) as never })
  })
  assert.deepEqual([...new Set(results)].sort(), ['string', 'undefined'])
})

test('a patch replaces the other fields of its oneof, and creates no parents to remove a field', () => {
  const type = findMessage('envoy.config.cluster.v3.Cluster')!
  const cluster = Object.freeze({ ring_hash_lb_config: {} })
  const result = patched(type, cluster, { path: '/maglev_lb_config/table_size', value: 7, debug: false })
  assert.deepEqual(result, { maglev_lb_config: { table_size: 7 } })
  assert.deepEqual(patched(type, cluster, { path: '/maglev_lb_config/table_size', debug: false }), cluster)
})

test('version constraints', () => {
  const meets = (constraints: string) => parseConstraints(constraints)?.('1.16.4')
  for (const text of ['1.16.4', '= v1.16.4', '!=1.16', '>1.9, <=1.16.4', '~> 1.2', '~> 1.16.1', '>= 1.16.4-dev'])
    assert.equal(meets(text), true, text)
  for (const text of ['1.16', '> 1.16.4', '>=1, <1.10', '~> 1.15.1', '~> 1.17', '= 1.16.4-dev'])
    assert.equal(meets(text), false, text)
  for (const text of ['', '>', '=> 1', '1,', '^1.2']) assert.equal(meets(text), undefined, text)
})

test('a write refuses invalid arguments, but not those that are already stored', async (t) => {
  const invalid = { Name: 'builtin/lua', Arguments: { Listener: 'inbound' } }
  const entry = { Kind: 'service-defaults', Name: 'web', EnvoyExtensions: [invalid] }
  const agent = await startTestAgent({ config: { config_entries: { bootstrap: [entry] } } })
  t.after(() => agent.stop())
  const write = async (fields: object) =>
    (await fetch(`${agent.http}/v1/config`, { method: 'PUT', body: JSON.stringify({ ...entry, ...fields }) })).text()
  // Blocks until the leader has written the bootstrap entry.
  for (let index = '0', found = false; !found;) {
    const response = await fetch(`${agent.http}/v1/config/service-defaults?index=${index}`)
    index = response.headers.get('x-consul-index')!
    found = (await response.text()).includes('builtin/lua')
  }
  assert.equal((await write({ Protocol: 'http' })).trim(), 'true')
  assert.match(await write({ Name: 'api' }), /invalid EnvoyExtensions\[0\]\[builtin\/lua\]: missing Script value/)
})
