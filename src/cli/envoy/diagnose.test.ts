/** The problems that a healthy mesh cannot show. test/interop/envoy/command.test.ts diagnoses real proxies. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pack } from '../../model/envoy/any.ts'
import type { ActiveConfig, EnvoyStatus } from './admin.ts'
import { diagnose } from './diagnose.ts'

const manager = pack('envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager', {
  rds: { route_config_name: 'db' },
})
const failover = pack('envoy.extensions.clusters.aggregate.v3.ClusterConfig', { clusters: ['near', 'far'] })
const weighted_clusters = { clusters: [{ name: 'db' }] }
const CONFIG: ActiveConfig = {
  listeners: [
    {
      name: 'db:/run/db.sock',
      address: { pipe: { path: '/run/db.sock' } },
      filter_chains: [{ filters: [{ typed_config: manager }] }],
    },
  ],
  routes: [{ name: 'db', virtual_hosts: [{ routes: [{ route: { weighted_clusters } }] }] }],
  clusters: [{ name: 'db', cluster_type: { typed_config: failover } }],
  missingSecrets: [],
}
const VALID = { valid_from: '2030-01-01T00:00:00Z', expiration_time: '2030-01-04T00:00:00Z' }
const STATUS: EnvoyStatus = {
  certificates: [{ ca_cert: [VALID], cert_chain: [VALID] }],
  healthy: new Map([['far', 1]]),
  connected: true,
  rejectedUpdates: 0,
  connectionFailures: 3,
}

function problems(config: Partial<ActiveConfig>, status: Partial<EnvoyStatus> = {}, day = '2030-01-02') {
  const results = diagnose({ ...CONFIG, ...config }, { ...STATUS, ...status }, { id: 'db', ip: '' }, Date.parse(day))
  return results.flatMap(({ message, advice }) => (advice ? [message] : []))
}

test('one healthy failover target is enough', () => {
  assert.deepEqual(problems({}), [])
  assert.deepEqual(problems({}, { healthy: new Map() }), [
    'No healthy endpoints for aggregate cluster "db" for upstream "db"',
  ])
})

test('reports missing resources', () => {
  assert.deepEqual(problems({ listeners: [] }), ['No listener for upstream "db"'])
  assert.deepEqual(problems({ routes: [] }), ['No route for upstream "db"', 'No clusters found on route or listener'])
  assert.deepEqual(problems({ clusters: [] }), ['No cluster "db" for upstream "db"'])
  assert.deepEqual(problems({}, { connected: false, rejectedUpdates: 2 }), [
    'Envoy is not connected to its agent',
    'Envoy has 2 rejected configurations',
  ])
})

test("reports invalid certificates, and does not take the agent's CA for the proxy's certificate", () => {
  assert.deepEqual(problems({}, {}, '2030-01-05'), ['CA certificate is expired', 'Certificate chain is expired'])
  assert.deepEqual(problems({}, {}, '2029-12-31'), ['Certificate chain is not valid yet'])
  assert.deepEqual(problems({ missingSecrets: ['leaf'] }, { certificates: [{ ca_cert: [VALID] }] }), [
    'Envoy has not received the secret "leaf"',
    'No certificates found',
  ])
})
