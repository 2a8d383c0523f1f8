import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import { drain } from '../../../base/slices.ts'
import { normalize } from '../../../model/envoy/normalize.ts'
import { routesFor } from '../older-envoys.ts'
import { circuitBreakers, outlierDetection } from './clusters.ts'
import { parseGatewayConfig, parseProxyConfig, parseUpstreamConfig } from './config.ts'
import { headerMutations } from './headers.ts'
import { tlsParameters } from './tls.ts'
import { duration } from './values.ts'

const unexpected = (message: string) => assert.fail(message)

test('settings are weakly typed, in the spellings of registrations and of central configuration', () => {
  const registered = {
    Protocol: 'HTTP',
    limits: [{ max_connections: '7' }],
    passive_health_check: [{ interval: '2s' }],
  }
  const central = {
    protocol: 'http',
    limits: { MaxConnections: 7n },
    passive_health_check: { Interval: 2_000_000_000n },
  }
  const parsed = parseUpstreamConfig(registered, 'api', unexpected)
  assert.deepEqual(
    [parsed.protocol, parsed.limits?.MaxConnections, parsed.passiveHealthCheck?.Interval],
    ['http', 7, 2e9],
  )
  assert.deepEqual(parseUpstreamConfig(central, 'api', unexpected), parsed)

  const addresses = [{ lan_1: [{ address: '10.0.0.1', port: '443' }] }]
  const gateway = parseGatewayConfig(
    { envoy_mesh_gateway_bind_addresses: addresses, envoy_gateway_no_default_bind: 'true' },
    unexpected,
  )
  assert.deepEqual(
    [gateway.bindAddresses, gateway.noDefaultBind],
    [{ lan_1: { Address: '10.0.0.1', Port: 443 } }, true],
  )
})

test('an invalid value is reported, and the other keys still apply', () => {
  const warnings: string[] = []
  const parsed = parseProxyConfig({ bind_port: 70_000, protocol: 'http' }, (message) => warnings.push(message))
  assert.deepEqual([parsed.bindPort, parsed.protocol], [0, 'http'])
  assert.deepEqual(warnings, ['ignoring Proxy.Config.bind_port: it must be an integer from 0 to 65535'])
})

test('any upstream configuration gives a valid cluster', () => {
  const random = seededRandom(1)
  const values = [
    null,
    true,
    -1,
    0,
    1.5,
    101,
    2 ** 40,
    1e30,
    Number.NaN,
    5n,
    '',
    '3',
    'x',
    '-1s',
    '1h',
    [],
    [[]],
    {},
    [1, 2],
  ]
  const pick = () => values[random.int(values.length)]
  const block = (...keys: string[]) => (random.int(4) ? Object.fromEntries(keys.map((key) => [key, pick()])) : pick())
  for (let round = 0; round < 300; round++) {
    const config = {
      limits: block('max_connections', 'max_pending_requests', 'max_concurrent_requests'),
      passive_health_check: block('interval', 'max_failures', 'max_ejection_percent', 'base_ejection_time'),
    }
    const { limits, passiveHealthCheck } = parseUpstreamConfig(config, 'api', () => {})
    const outlier_detection = outlierDetection(passiveHealthCheck)
    normalize('envoy.config.cluster.v3.Cluster', { ...circuitBreakers(limits), outlier_detection })
    assert.ok((outlier_detection.max_ejection_percent ?? 0) <= 100 && outlier_detection.interval !== '0s')
  }
})

test('durations have no exponent', () => {
  assert.deepEqual([0, 1, 1.5e9, 100e9].map(duration), ['0s', '0.000000001s', '1.5s', '100s'])
})

test("TLS parameters use OpenSSL's names, and leave a version to negotiate", () => {
  const CipherSuites = ['TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256', 'TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA']
  assert.deepEqual(tlsParameters({ TLSMinVersion: 'TLS_AUTO', TLSMaxVersion: '', CipherSuites }), {
    cipher_suites: ['ECDHE-RSA-CHACHA20-POLY1305', 'ECDHE-ECDSA-AES256-SHA'],
  })
  const parameters = tlsParameters({ TLSMinVersion: 'TLSv1_3', TLSMaxVersion: '', CipherSuites: null })
  assert.equal(parameters?.tls_maximum_protocol_version, 'TLSv1_3')
})

test('Envoy 1.23 gets the total weight and the older way to replace a header', () => {
  const headers = headerMutations({ RequestHeaders: { Add: null, Set: { a: 'b' }, Remove: null } }, unexpected)
  const clusters = [{ weight: 9000 }, { weight: 999, ...headers }]
  const routes = [{ virtual_hosts: [{ routes: [{ route: { weighted_clusters: { clusters } } }] }] }]
  assert.equal(drain(routesFor('1.36.2', routes)), routes)
  assert.deepEqual(drain(routesFor('1.23.12', routes))[0]?.virtual_hosts?.[0]?.routes?.[0]?.route?.weighted_clusters, {
    clusters: [
      { weight: 9000 },
      { weight: 999, request_headers_to_add: [{ append: false, header: { key: 'a', value: 'b' } }] },
    ],
    total_weight: 9999,
  })
})
