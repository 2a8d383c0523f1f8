import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { checkConfiguration } from './configuration.ts'
import { isSafe } from './finding.ts'

suite('configuration check', () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-migrate-'))
  after(() => rmSync(folder, { recursive: true, force: true }))
  const read = (name: string, text: string, format = '') => {
    writeFileSync(join(folder, name), text)
    const findings = checkConfiguration(join(folder, name), format)
    return { safe: isSafe(findings), text: findings.map(({ standing, says }) => `${standing}: ${says}`).join('\n') }
  }

  test('supported settings are reported as the same', () => {
    const { safe, text } = read('plain.hcl', 'server = true\nbootstrap_expect = 3\nacl { enabled = true }')
    assert.deepEqual([safe, text], [true, 'same: all settings are supported'])
    assert.equal(read('cloud.hcl', 'retry_join = ["provider=aws tag_key=a", "exec=/bin/servers"]').text, text)
    assert.match(read('consul.conf', 'server = true').text, /-config-format/)
    assert.equal(read('consul.conf', 'server = true', 'hcl').text, text)
  })

  test('ignored and rejected settings are reported as missing', () => {
    const { safe, text } = read('more.json', '{"license_path": "/x", "retry_join": ["provider=os tag_key=x"]}')
    assert.equal(safe, false)
    assert.match(text, /missing: license_path requires Consul Enterprise/)
    assert.match(text, /missing: Proconsul does not support the cloud auto-join provider "os" in retry_join: .*exec=/)
    const later = read('later.hcl', 'service { proxy { upstreams = [{ destination_port = "a" }] } }\nspeling = 1')
    assert.match(later.text, /missing: an agent would not start: .*added in Consul 2\.0.*speling/s)
  })

  test('Envoy overrides in a service definition need mesh:write', () => {
    const service =
      'service { name = "web", connect { sidecar_service { proxy { config { envoy_tracing_json = "{}" } } } } }'
    const { safe, text } = read('tracing.hcl', service)
    assert.equal(safe, true)
    assert.match(text, /^differs: web \(Proxy.Config.envoy_tracing_json\): .*mesh:write/)
    const optOut = read('opt-out.hcl', `${service}\nproconsul { envoy_overrides_need_mesh_write = false }`)
    assert.doesNotMatch(optOut.text, /mesh:write/)
  })

  test('conditional tags bar the way back', () => {
    const tags = 'conditional_tags = [{ tag = "a", tcp = "127.0.0.1:1", interval = "1s" }]'
    assert.match(read('tags.hcl', `service { name = "db", ${tags} }`).text, /^differs: db: Consul rejects/)
  })

  test('the Raft log backend is a difference, not a loss', () => {
    const { safe, text } = read(
      'open.hcl',
      'bind_addr = "0.0.0.0"\nadvertise_addr = "10.0.0.1"\nports { grpc = 8502 }\npeering { enabled = true }\nraft_logstore { backend = "wal" }',
    )
    assert.equal(safe, true, text)
    assert.deepEqual(text.match(/^differs: /gm)?.length, 1, text)
    const service = read('service.hcl', 'service { name = "web" }')
    assert.deepEqual([service.safe, service.text], [true, 'same: all settings are supported'])
  })

  test('checks a directory, and reports a missing one', () => {
    assert.equal(isSafe(checkConfiguration(join(folder, 'none'))), false)
    assert.match(checkConfiguration(folder)[0]!.says, /did not|not start|license_path/)
  })
})
