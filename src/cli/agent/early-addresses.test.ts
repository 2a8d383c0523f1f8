import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { selfSigned } from '../../../test/support/certificates.ts'
import { earlyAddresses } from './early-addresses.ts'
import { loadAgentConfig } from './load-config.ts'

const folder = mkdtempSync(join(tmpdir(), 'early-addresses-'))
after(() => rmSync(folder, { recursive: true }))

const configOf = (...flags: string[]) =>
  loadAgentConfig({ env: {} }, ['-bind=127.0.0.1', '-http-port=18500', ...flags]).config
const HTTP = { host: '127.0.0.1', port: 18_500 }

test('a first start opens the addresses of HTTP and HTTPS that clients can know', () => {
  assert.deepEqual(earlyAddresses(configOf('-dev')), [HTTP])
  assert.deepEqual(earlyAddresses(configOf(`-data-dir=${folder}/new`)), [HTTP])
  assert.deepEqual(earlyAddresses(configOf('-dev', '-http-port=-1')), [])
  assert.deepEqual(earlyAddresses(configOf('-dev', '-https-port=8501', '-hcl=addresses { http = "unix:///a" }')), [
    { host: 'unix:///a', port: 0 },
    { ...HTTP, port: 8501 },
  ])
})

test('the default port opens only once DNS and gossip are open', () => {
  assert.deepEqual(earlyAddresses(configOf('-dev', '-http-port=8500')), [])
})

test('a start that may load state opens none', () => {
  for (const name of ['node-id', 'raft']) {
    mkdirSync(join(folder, name, name), { recursive: true })
    assert.deepEqual(earlyAddresses(configOf(`-data-dir=${folder}/${name}`)), [])
  }
})

test('a start that waits for servers opens none', async () => {
  writeFileSync(join(folder, 'ca.pem'), (await selfSigned()).cert)
  for (const setting of [
    'auto_encrypt { tls = true }',
    'auto_config { enabled = true, intro_token = "a", server_addresses = ["127.0.0.1"] }',
    `proconsul { enrollment { directory = "${folder}" } }
     acl { enabled = true }
     encrypt = "${Buffer.alloc(32).toString('base64')}"
     tls { internal_rpc { ca_file = "${folder}/ca.pem", verify_server_hostname = true } }`,
  ]) {
    const flags = [
      `-data-dir=${folder}/new`,
      `-hcl=verify_outgoing = true, ca_file = "${folder}/ca.pem"`,
      `-hcl=${setting}`,
    ]
    assert.deepEqual(earlyAddresses(configOf(...flags)), [], setting)
  }
})
