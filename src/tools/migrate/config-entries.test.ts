/**
 * The config entry fields of later versions: from the request body to the feature gate, the codec and `migrate check`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestUse } from '../../core/methods/feature-uses.ts'
import type { ConfigEntry, KnownEntry } from '../../model/config-entries/config-entry.ts'
import { withHash } from '../../model/config-entries/content-hash.ts'
import { configEntryError, normalizedEntry } from '../../model/config-entries/rules.ts'
import { readEntry } from '../../serve/http/decode/config-bodies.ts'
import { configEntryJson } from '../../wire/json/mesh.ts'
import { Reader, Writer } from '../../wire/msgpack/msgpack.ts'
import { configEntryRequest } from '../../wire/structs/config-entry.ts'
import { entryFindings } from './config-entries.ts'

const contentHash = (entry: ConfigEntry) => withHash(entry as KnownEntry).Hash
const named = (body: object) => ('Kind' in body && body.Kind === 'mesh' ? body : { Name: 'a', ...body })

function decoded(body: object): ConfigEntry {
  const entry = readEntry(named(body))
  return typeof entry === 'string' ? assert.fail(entry) : entry
}

const listener = (more: object) => ({
  Kind: 'api-gateway',
  Listeners: [{ Name: 'l', Port: 80, Protocol: 'http', ...more }],
})
const rule = (more: object) => ({ Kind: 'http-route', Rules: [more] })
const extension = (Name: string, Arguments: object) => ({
  Kind: 'proxy-defaults',
  EnvoyExtensions: [{ Name, Arguments }],
})
const header = (more: object) => ({
  Kind: 'service-intentions',
  Sources: [{ Name: 'b', Permissions: [{ Action: 'allow', HTTP: { Header: [{ Name: 'h', ...more }] } }] }],
})
const normalization = (request_normalization: object) => ({
  Kind: 'mesh',
  http: { incoming: { request_normalization } },
})
const check = (passive_health_check: object) => ({
  Kind: 'service-defaults',
  upstream_config: { defaults: { passive_health_check } },
})

test('a write needs the latest version that it uses, and survives the codec', () => {
  const cases: [version: string, body: object][] = [
    ['1.17', rule({ Filters: { RetryFilter: { NumRetries: 1 } } })],
    ['1.17', rule({ Services: [{ Name: 'b', ResponseFilters: { Headers: [{ Remove: ['h'] }] } }] })],
    ['1.17', extension('builtin/ext-authz', { listenertype: 'outbound' })],
    ['1.17', extension('builtin/otel-access-logging', {})],
    ['1.18', { Kind: 'terminating-gateway', Services: [{ Name: 'b', DisableAutoHostRewrite: true }] }],
    ['1.18', { Kind: 'service-resolver', RequestTimeout: '-1s' }],
    ['1.19', { Kind: 'file-system-certificate', certificate: '/c', private_key: '/k' }],
    ['1.19', listener({ TLS: { Certificates: [{ Kind: 'file-system-certificate', Name: 'c' }] } })],
    ['1.20', header({ contains: 'x', ignore_case: true })],
    ['1.20', normalization({})],
    ['1.21', extension('builtin/lua', { ProxyType: 'api-gateway' })],
    ['1.21', { Kind: 'jwt-provider', JSONWebKeySet: { Remote: { URI: 'https://a.test', use_sni: true } } }],
    ['2.0', check({ consecutive_5xx: 1, enforcing_consecutive_gateway_failure: 0 })],
    ['2.1', listener({ Protocol: 'GRPC', MaxRequestHeadersKB: 96 })],
    ['2.1', { Kind: 'mesh', tls: { incoming: { ecdh_curves: ['X25519'] } }, validate_clusters: true }],
  ]
  for (const [version, body] of cases) {
    const Entry = normalizedEntry(decoded(body))
    assert.equal(configEntryError(Entry), undefined)
    const use = requestUse('ConfigEntry.Apply', { Op: 'upsert', Entry: decoded(body) })
    assert.deepEqual(use, { feature: `entries-${version}`, federated: true }, JSON.stringify(body))
    const writer = new Writer()
    configEntryRequest.write(writer, { Op: 'upsert', Entry })
    const { Entry: read } = configEntryRequest.read(new Reader(writer.take()))
    assert.deepEqual([configEntryJson(read, -1), contentHash(read)], [configEntryJson(Entry, -1), contentHash(Entry)])
  }
})

test('unset later fields, as the Go client sends them, change nothing; set ones change the hash', () => {
  const plain = decoded(rule({}))
  const sent = decoded(rule({ Filters: { RetryFilter: null, JWT: null }, ResponseFilters: { Headers: null } }))
  assert.deepEqual(sent, plain)
  assert.equal(requestUse('ConfigEntry.Apply', { Op: 'upsert', Entry: sent }), undefined)
  assert.deepEqual(decoded({ ...listener({}), TLS: { Enabled: false } }), decoded(listener({})))
  assert.notEqual(contentHash(decoded(rule({ Filters: { RetryFilter: { NumRetries: 1 } } }))), contentHash(plain))
})

test('invalid values and Enterprise fields are refused', () => {
  const SDS = { ClusterName: 'c', CertResource: 'r' }
  const cases: [error: RegExp, body: object][] = [
    [/must be paths/, { Kind: 'file-system-certificate', Certificate: '/c' }],
    [/mutually exclusive/, listener({ TLS: { SDS, Certificates: [{ Name: 'c' }] } })],
    [/ClusterName is required/, listener({ TLS: { SDS: { CertResource: 'r' } } })],
    [/Defaults.MaxConnections cannot be negative/, { ...listener({}), Defaults: { MaxConnections: -1 } }],
    [/invalid retry condition/, rule({ Filters: { RetryFilter: { RetryOn: ['always'] } } })],
    [/cannot be negative/, rule({ Services: [{ Name: 'b', Filters: { TimeoutFilter: { IdleTimeout: -1 } } }] })],
    [/CertResource is required/, { Kind: 'tcp-route', Services: [{ Name: 'b', TLS: { SDS: { ClusterName: 'c' } } }] }],
    [/only contain one of/, header({ Contains: 'x', Exact: 'x' })],
    [/when using IgnoreCase/, header({ Regex: 'x', IgnoreCase: true })],
    [/percentage/, check({ EnforcingConsecutiveGatewayFailure: 101 })],
    [/must be one of/, normalization({ HeadersWithUnderscoresAction: 'DROP' })],
    [/unsupported curve/, { Kind: 'mesh', TLS: { Outgoing: { ECDHCurves: ['P-192'] } } }],
    [/enterprise/, rule({ Filters: { JWT: { Providers: [{ Name: 'p' }] } } })],
    [/enterprise/, listener({ Override: { JWT: { Providers: [{ Name: 'p' }] } } })],
    [/enterprise/, { Kind: 'service-defaults', RateLimits: { InstanceLevel: { RequestsPerSecond: 1 } } }],
    [/enterprise/, { Kind: 'inference-gateway' }],
  ]
  for (const [error, body] of cases) {
    const read = readEntry(named(body))
    assert.match((typeof read === 'string' ? read : configEntryError(normalizedEntry(read))) ?? '', error)
  }
})

test('a weight of 0 is kept beside a positive one, and an omitted one is 1', () => {
  const stored = (...weights: (number | undefined)[]) => {
    const entry = decoded(rule({ Services: weights.map((Weight) => ({ Name: 'b', Weight })) }))
    return configEntryJson(normalizedEntry(entry), -1)
      .match(/(?<="Weight":)\d+/g)!
      .map(Number)
  }
  assert.deepEqual(stored(100, 0), [100, 0])
  assert.deepEqual(stored(100, undefined), [100, 1])
  assert.deepEqual(stored(undefined, 0), [1, 0])
  assert.deepEqual(stored(0, 0), [1, 1])
})

test('weights that are all 0 are written as 1 without the setting, which migrate check names', () => {
  const entry = decoded(rule({ Services: [0, -1].map((Weight) => ({ Name: 'b', Weight })) }))
  const weights = (keepsZeroWeights: boolean) =>
    configEntryJson(normalizedEntry(entry, { keepsZeroWeights }), -1).match(/(?<="Weight":)\d/g)
  assert.deepEqual(
    [weights(false), weights(true)],
    [
      ['1', '1'],
      ['0', '1'],
    ],
  )
  const zero = decoded(rule({ Services: [{ Name: 'b', Weight: 0 }] }))
  assert.match(entryFindings([zero])[0]!.says, /^http-route a: .*proconsul\.keep_zero_route_weights/)
})

test("migrate check names a service's URLRewrite that Consul ignores", () => {
  const rewriting = { Name: 'b', Weight: 1, Filters: { URLRewrite: { Path: '/b' } } }
  const findings = (...Services: object[]) => entryFindings([decoded(rule({ Services }))])
  assert.deepEqual(findings(rewriting), [])
  assert.match(findings(rewriting, { Name: 'c' })[0]!.says, /^http-route a: .*URLRewrite/)
})

test("migrate check tells supported, unknown and unset fields apart in another Consul's JSON", () => {
  const Filters = { RetryFilter: { NumRetries: 1 }, JWT: null, ExtAuthz: { Enabled: false }, Mirror: 'b' }
  const findings = entryFindings([
    { Name: 'a', ...rule({ Filters, Services: [{ Name: 'b', Weight: 1 }] }) },
    { Kind: 'service-router', Name: 'b' },
  ] as never)
  assert.deepEqual(
    findings.map(({ standing, says }) => [standing, says.replace(/: (supported|Consul 2).*/, '')]),
    [
      ['missing', 'http-route "a": Rules[0].Filters.Mirror is unknown, so it has no effect'],
      ['differs', 'http-route Rules[].Filters.RetryFilter (1.17)'],
      ['differs', 'service-router b'],
    ],
  )
  assert.match(findings[1]!.says, /They are in: http-route a$/)
})
