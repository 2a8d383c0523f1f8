import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { file, load } from '../build.testing.ts'
import { SAMPLE_FILES, withCertificates } from '../whole-files.testing.ts'
import { debugConfig } from './debug-config.ts'

suite('DebugConfig', () => {
  const debugConfigOf = (settings: Record<string, unknown>) =>
    debugConfig(load(file({ data_dir: '/d', ...settings })).config, 'id')

  test('contains no secrets from any setting', () => {
    const secret = 's3same'
    const check = { name: 'c', http: 'http://x', interval: '1s', token: secret, header: { Authorization: [secret] } }
    const shown = debugConfigOf({
      server: true,
      encrypt: 'pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=',
      retry_join: [`provider=aws access_key_id=${secret}`],
      retry_join_wan: [`provider=os password="${secret} ${secret}"`],
      acl: { tokens: { agent: secret, default: secret, initial_management: secret, replication: secret } },
      auto_config: { intro_token: secret, server_addresses: [`provider=azure secret_access_key=${secret}`] },
      primary_datacenter: 'other',
      primary_gateways: [`exec=gateways -p ${secret}`],
      cloud: { client_secret: secret },
      connect: {
        ca_provider: 'vault',
        ca_config: { token: secret, root_pki_path: 'pki', intermediate_pki_path: 'own' },
      },
      http_config: { response_headers: { 'X-Token': secret } },
      telemetry: { circonus_api_token: secret },
      tls: { defaults: { key_file: secret } },
      ui_config: { metrics_proxy: { add_headers: [{ name: 'Authorization', value: secret }] } },
      checks: [check],
      services: [{ name: 'web', token: secret, check, connect: { sidecar_service: { token: secret, check } } }],
      watches: [{ type: 'key', key: 'k', token: secret, args: ['true'] }],
    })
    const text = JSON.stringify(shown)
    assert.ok(!text.includes(secret), text.slice(text.indexOf(secret) - 60, text.indexOf(secret) + 10))
    assert.ok(!text.includes('pUqJrVyVRj5'))
    assert.deepEqual(shown.RetryJoinLAN, ['provider=aws access_key_id=hidden'])
  })

  test('has all fields and defaults of Consul 1.16.4', () => {
    const { config } = load({
      args: ['-dev', '-bind=127.9.4.1', '-client=127.9.4.1', '-node=n', '-hcl=disable_update_check=true'],
    })
    const { NodeID, BuildDate, ...ours } = JSON.parse(JSON.stringify(debugConfig(config, 'id'))) as Record<
      string,
      unknown
    >
    assert.equal(NodeID, 'id')
    assert.match(String(BuildDate), /^20\d\d-\d\d-\d\d \d\d:\d\d:\d\d \+0000 UTC$/)
    // Fields of Consul 1.8, which older tools read.
    for (const name of ['StartJoinAddrsLAN', 'StartJoinAddrsWAN', 'EncryptVerifyIncoming', 'EncryptVerifyOutgoing']) {
      assert.ok(name in ours)
      delete ours[name]
    }
    const recorded = join(import.meta.dirname, 'testdata/debug-config-1.16.4.json')
    assert.deepEqual(ours, JSON.parse(readFileSync(recorded, 'utf8')))
  })

  test('reports ACL settings like Consul 1.16.4', () => {
    const shown = debugConfigOf({
      node_name: 'x',
      acl: {
        enabled: true,
        default_policy: 'deny',
        down_policy: 'async-cache',
        enable_key_list_policy: true,
        policy_ttl: '1m',
        role_ttl: '2m',
        token_ttl: '3m',
        enable_token_persistence: true,
        enable_token_replication: true,
        tokens: { initial_management: 'a', default: 'b' },
      },
    })
    const hidden = 'hidden'
    assert.deepEqual(Object.fromEntries(Object.entries(shown).filter(([name]) => name.startsWith('ACL'))), {
      ACLEnableKeyListPolicy: true,
      ACLInitialManagementToken: hidden,
      ACLResolverSettings: {
        ACLDefaultPolicy: 'deny',
        ACLDownPolicy: 'async-cache',
        ACLPolicyTTL: '1m0s',
        ACLRoleTTL: '2m0s',
        ACLTokenTTL: '3m0s',
        ACLsEnabled: true,
        Datacenter: 'dc1',
        EnterpriseMeta: {},
        NodeName: 'x',
      },
      ACLTokenReplication: true,
      ACLTokens: {
        ACLAgentRecoveryToken: hidden,
        ACLAgentToken: hidden,
        ACLConfigFileRegistrationToken: hidden,
        ACLDefaultToken: hidden,
        ACLReplicationToken: hidden,
        DataDir: '/d',
        EnablePersistence: true,
        EnterpriseConfig: {},
      },
      ACLsEnabled: true,
    })
  })

  test('works for all sample configuration files', () => {
    for (const { name } of SAMPLE_FILES) {
      const { config } = load({ args: [`-config-file=${name}`], files: withCertificates(name) })
      assert.equal(debugConfig(config, 'id').Datacenter, config.datacenter, name)
    }
  })

  test('reports per-listener addresses and Unix sockets', () => {
    const shown = debugConfigOf({
      client_addr: '127.0.0.1',
      addresses: { http: '127.0.0.2 unix:///tmp/h.sock', https: '127.0.0.3', grpc: '127.0.0.4', grpc_tls: '127.0.0.5' },
      ports: { https: 8501, grpc: 8502, grpc_tls: 8503 },
    })
    assert.deepEqual(shown.HTTPAddrs, ['tcp://127.0.0.2:8500', 'unix:///tmp/h.sock'])
    assert.deepEqual(shown.HTTPSAddrs, ['tcp://127.0.0.3:8501'])
    assert.deepEqual(shown.GRPCAddrs, ['tcp://127.0.0.4:8502'])
    assert.deepEqual(shown.GRPCTLSAddrs, ['tcp://127.0.0.5:8503'])
  })

  test('reports configured values, including those of unimplemented features', () => {
    const shown = debugConfigOf({
      connect: { enabled: false },
      start_join: ['10.0.0.1'],
      limits: { request_limits: { mode: 'permissive', read_rate: 5 } },
      ui_config: { enabled: true, content_path: 'x' },
    })
    assert.equal(shown.ConnectEnabled, false)
    assert.deepEqual(shown.RetryJoinLAN, ['10.0.0.1'])
    assert.deepEqual([shown.RequestLimitsMode, shown.RequestLimitsReadRate], [1, 5])
    assert.equal((shown.UIConfig as { ContentPath: string }).ContentPath, '/x/')
  })
})
