import assert from 'node:assert/strict'
import { test } from 'node:test'
import { file, load, loadError, one } from '../build.testing.ts'

test('connect is enabled unless a file disables it', () => {
  const off = load(file({ data_dir: '/d', connect: { enabled: false } }))
  assert.equal(off.config.connect.enabled, false)
  const needed = file({ data_dir: '/d', server: true, connect: { enabled: false }, auto_encrypt: { allow_tls: true } })
  assert.equal(load(needed).config.connect.enabled, true)
  assert.deepEqual(load({ args: ['-data-dir=/d'] }).config.connect, {
    enabled: true,
    caProvider: 'consul',
    caConfig: {},
    clusterId: '',
    vaultCredentialDirs: [],
    virtualRanges: { v4: '', v6: '' },
  })
})

test('directories for Vault credentials replace the default, and must be absolute', () => {
  const withDirs = (vault_credential_dirs: string[]) => file({ data_dir: '/d', proconsul: { vault_credential_dirs } })
  assert.deepEqual(load(withDirs(['/etc/vault'])).config.connect.vaultCredentialDirs, ['/etc/vault'])
  assert.deepEqual(load(withDirs([])).config.connect.vaultCredentialDirs, [])
  assert.throws(() => load(withDirs([''])), /vault_credential_dirs: paths must be absolute/)
})

test('only the primary datacenter needs root_pki_path', () => {
  const connect = { ca_provider: 'vault', ca_config: { token: 't', intermediate_pki_path: 'i' } }
  const under = (primary_datacenter: string) => () => load(file({ data_dir: '/d', primary_datacenter, connect }))
  assert.throws(under('dc1'), /Vault needs root_pki_path/)
  assert.doesNotThrow(under('dc2'))
})

test('CA settings get their API names, however a file spells them', () => {
  const clusterId = '11111111-2222-3333-4444-555555555555'
  const { config, warnings } = load(
    file({
      data_dir: '/d',
      connect: {
        ca_provider: 'vault',
        ca_config: [
          {
            leaf_cert_ttl: '1h',
            root_pki_path: 'a',
            RootPKIPath: 'b',
            tls_skip_verify: true,
            csr_max_per_second: 5,
            existing_arn: 'x',
            own: 1,
            token: 't',
            intermediate_pki_path: 'i',
            cluster_id: clusterId,
          },
        ],
      },
    }),
  )
  assert.deepEqual(warnings, [])
  assert.equal(config.connect.caProvider, 'vault')
  assert.equal(config.connect.clusterId, clusterId)
  assert.deepEqual(config.connect.caConfig, {
    LeafCertTTL: '1h',
    RootPKIPath: 'b',
    TLSSkipVerify: true,
    CSRMaxPerSecond: 5,
    ExistingARN: 'x',
    own: 1,
    Token: 't',
    IntermediatePKIPath: 'i',
    cluster_id: clusterId,
  })
})

test('a cluster ID that is not a UUID is rejected', () => {
  const withClusterId = (cluster_id: unknown) => file({ data_dir: '/d', connect: { ca_config: { cluster_id } } })
  assert.equal(loadError(withClusterId('x')), one('connect.ca_config: cluster_id must be a UUID'))
  assert.equal(loadError(withClusterId(1)), one('connect.ca_config: cluster_id must be a string'))
})
