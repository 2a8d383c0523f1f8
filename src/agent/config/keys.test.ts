import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { makeLog } from '../../base/logging/log.ts'
import { load, loadError } from './build.testing.ts'
import { type Setting, settingOf } from './input/settings.ts'
import type { ConfigKey } from './keys/key.ts'
import { KEYS } from './keys.ts'
import { makeReloads, type ReloadableConfig } from './reload.ts'

const ACTIVE = [...KEYS.values()].filter(({ inactive }) => inactive === undefined)
const withKey = (name: string, value: Setting) => ({ args: ['-dev'], settings: settingOf(name, value) })

test('every key has a one-line description and at most one kind of default', () => {
  for (const key of KEYS.values()) {
    assert.match(key.description, /^[^\n|]{10,130}\.$/, key.name)
    assert.ok([key.default, key.fallback, key.defaultText].filter((each) => each !== undefined).length <= 1, key.name)
    assert.ok(key.reload === undefined || key.inactive === undefined, key.name)
  }
})

test('exactly the keys that are declared as durations are parsed as durations', () => {
  for (const { name, type, shape } of ACTIVE) {
    if (shape !== 'string') continue
    assert.equal(/invalid duration/.test(loadError(withKey(name, 'soon'))), type === 'duration', name)
  }
})

test('an unset key behaves like its fallback', () => {
  const { config } = load({ args: ['-dev'] })
  for (const { name, fallback } of ACTIVE) {
    // An explicit `true` is rejected without a key file.
    if (fallback === undefined || name === 'proconsul.encryption.enabled') continue
    assert.deepEqual({ ...load(withKey(name, fallback)).config, settings: config.settings }, config, name)
  }
})

/** Valid values other than the default, where the type does not suggest one. */
const SAMPLES: Record<string, Setting> = {
  log_level: 'warn',
  skip_leave_on_interrupt: false,
  service: { name: 'a' },
  services: [{ name: 'a' }],
  check: { name: 'a', ttl: '1s' },
  checks: [{ name: 'a', ttl: '1s' }],
  watches: [{ type: 'nodes' }],
  recursors: ['10.0.0.1'],
  'config_entries.bootstrap': [{ kind: 'service-defaults', name: 'a' }],
  'dns_config.recursor_strategy': 'random',
  'limits.request_limits.mode': 'enforcing',
  'proconsul.external_checks.allowed_networks': ['10.0.0.0/8'],
  'proconsul.instance_selection': { a: { weighted: true } },
  'proconsul.last_known_answers.enabled': false,
  'proconsul.notify': { a: { url: 'http://a' } },
  'telemetry.prefix_filter': ['+a'],
  'ui_config.dashboard_url_templates': { service: 'http://a' },
  'ui_config.metrics_provider_options_json': '{}',
  'ui_config.metrics_proxy.add_headers': [{ name: 'a', value: 'b' }],
  'ui_config.metrics_proxy.base_url': 'http://a',
}
/** These need certificate files or a second key to change anything. */
const DEPENDENT =
  /^(tls\.|proconsul\.(snapshot_agent\.|external_checks\.(?!allowed))|server_name$|telemetry\.disable_hostname$)/

function sampleOf({ name, type, default: initial, devDefault }: ConfigKey): Setting {
  if (name in SAMPLES) return SAMPLES[name]!
  if (type === 'boolean') return !(devDefault ?? initial)
  if (type.startsWith('list')) return ['/a']
  if (type.startsWith('map')) return { a: '7s' }
  return type === 'string' || type === 'duration' ? '7s' : Number(initial ?? 0) + 7
}

test('a reload applies changes of every reloadable key, and no field that needs a restart', async () => {
  const before = load({ args: ['-dev'] }).config
  for (const key of ACTIVE) {
    if (key.reload === undefined || DEPENDENT.test(key.name)) continue
    const log = makeLog(
      'test',
      () => {},
      () => 'error',
    )
    const reloads = makeReloads(log, () => load(withKey(key.name, sampleOf(key))).config)
    const received: ReloadableConfig[] = []
    reloads.onReload((config) => void received.push(config))
    await reloads.reload()
    assert.ok(!isDeepStrictEqual(received[0]![key.reload], before[key.reload]), key.name)
    for (const field of ['nodeName', 'datacenter', 'ports']) assert.ok(!(field in received[0]!), field)
  }
})
