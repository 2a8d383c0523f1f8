/** Compares a whole agent's Prometheus metrics with Consul's. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { makeUntil } from '../../test/support/until.ts'
import { makeLog } from '../base/logging/log.ts'
import { nodeHost } from '../host/node.ts'
import { type Agent, startAgentOn } from './agent.ts'
import { loadConfig } from './config/build.ts'
import { DESCRIPTIONS, SERVER_DESCRIPTIONS, WITHOUT_VALUE } from './telemetry/descriptions.ts'

const FREE_PORTS = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc: -1, grpc_tls: -1 }

/** Names that contain user-chosen parts: routes, events, kinds. */
const DYNAMIC_NAMES =
  /^consul_(http_[A-Z]|serf_(events|queries)_|(consul_)?cache_[a-z]+_|fsm_(config_entry|federation_state)_)/

/** Consul metrics that are missing or different here, as listed in docs/reference/telemetry.md. */
const LEFT_OUT = [
  /^consul_(leaf_certs|grpc_client)/,
  /^consul_(consul_)?(peering_|state_peerings|fsm_peering)/,
  /^consul_(consul_)?cache_(bypass|connect_ca)/,
  /^consul_fsm_(system_metadata|ca_leaf)/,
  /^consul_leader_replication_(?!config_entries|acl|federation_state)/,
  /^consul_raft_(boltdb|net|fsm_enqueue|rpc_appendEntries_processLogs)/,
  /^consul_(rpc_rate_limit_log_dropped|client_api_error_catalog_service_nodes|catalog_\w+_query_tag$)/,
  /^consul_runtime_(free_count|heap_objects|malloc_count|num_goroutines)$/,
  /^go_/,
]

suite('agent metrics', () => {
  let agent: Agent
  let text = ''
  let lines = new Set<string>()
  before(async () => {
    const log = makeLog(
      'agent',
      () => {},
      () => 'error',
    )
    const host = { ...nodeHost(log), hostname: () => 'host.example' }
    const telemetry = { prometheus_retention_time: '1h', enable_host_metrics: true }
    const { config } = loadConfig({
      args: ['-dev'],
      settings: { ports: FREE_PORTS, telemetry },
      hostname: 'host.example',
      interfaces: host.interfaces(),
    })
    agent = await startAgentOn(config, host)
    await agent.ready
    await agent.call('KVS.Apply', { Op: 'set', DirEnt: { Key: 'a', Value: Buffer.from('1') } } as never)
    await fetch(`${agent.http}/v1/health/service/consul`)
    text = await (await fetch(`${agent.http}/v1/agent/metrics?format=prometheus`)).text()
    lines = new Set(text.split('\n'))
  })
  after(() => agent?.stop())

  test('have descriptions, and each family is contiguous', () => {
    const undescribed = [...text.matchAll(/^# HELP (\S+) \1$/gm)].map(([, name]) => name!)
    assert.deepEqual(
      undescribed.filter((name) => !DYNAMIC_NAMES.test(name)),
      [],
    )
    const families = [...text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name)
    assert.equal(families.length, new Set(families).size)
  })

  test('exist from the start, with the value 0', () => {
    assert.ok(lines.has('consul_kvs_apply_count 1'))
    assert.ok(lines.has('consul_session_renew_count 0'))
    assert.ok(lines.has('consul_rpc_request_error 0'))
    // An unlabelled 0 next to labelled series would count as an extra series.
    assert.ok(lines.has('consul_health_service_query{service="consul"} 1'))
    assert.ok(!lines.has('consul_health_service_query 0'))
  })

  test('include gauges both with and without the host name', () => {
    assert.ok(lines.has('consul_host_example_server_isLeader 1'))
    assert.ok(lines.has('consul_server_isLeader 1'))
  })

  test("show a blocked main thread in Raft's saturation", async () => {
    for (const end = performance.now() + 600; performance.now() < end;);
    await makeUntil(15_000)('a sample of a busy second', async () => {
      const scrape = await (await fetch(`${agent.http}/v1/agent/metrics?format=prometheus`)).text()
      const [, highest] = /^consul_raft_thread_main_saturation\{quantile="0.99"\} (\S+)/m.exec(scrape)!
      return Number(highest) >= 0.3 && Number(highest) <= 1
    })
  })

  test('match those of Consul 1.16.4, apart from the documented differences', () => {
    const recorded = readFileSync(resolve(import.meta.dirname, 'testdata/consul-1.16.4-metrics.txt'), 'utf8')
    const theirs = recorded.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
    const kinds = new Map([...text.matchAll(/^# TYPE (\S+) (\w+)/gm)].map(([, name, kind]) => [name!, kind!]))
    // These appear with their first value.
    for (const name of Object.keys({ ...DESCRIPTIONS.sample, ...SERVER_DESCRIPTIONS.sample }))
      if (WITHOUT_VALUE.absent.sample!.test(name)) kinds.set(`consul_${name.replaceAll(/[.-]/g, '_')}`, 'summary')
    const differing = theirs.filter((line) => {
      const [kind, name = ''] = line.split(' ')
      // These come from /proc.
      if (process.platform !== 'linux' && /^process_(\w+_fds|virtual_memory)/.test(name)) return false
      return kinds.get(name) !== kind && ![DYNAMIC_NAMES, ...LEFT_OUT].some((pattern) => pattern.test(name))
    })
    assert.deepEqual(differing, [])
  })
})
