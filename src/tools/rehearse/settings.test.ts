/** A rehearsal takes over each of Consul's DNS settings, unless it is listed here with a reason. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { KEYS } from '../../agent/config/keys.ts'
import { fieldOf } from './mismatches.ts'
import { agentSettings } from './settings.ts'

const LEFT_OUT = {
  'the questions go over TCP': ['udp_answer_limit'],
  'other domains are not compared': ['recursor_strategy', 'recursor_timeout'],
  'the snapshot is the only copy of the state': ['allow_stale', 'max_stale', 'use_cache', 'cache_max_age'],
  'only Consul Enterprise has namespaces': ['prefer_namespace'],
}

test('every key of dns_config is carried over, or cannot change an answer', () => {
  const recorded = new URL('../../agent/config/debug/testdata/debug-config-1.16.4.json', import.meta.url)
  const file = agentSettings({ DebugConfig: JSON.parse(readFileSync(recorded, 'utf8')) }).file('')
  const missing = [...KEYS.keys()]
    .filter((key) => key.startsWith('dns_config.') && fieldOf(file, ...key.split('.')) === undefined)
    .map((key) => key.slice('dns_config.'.length))
  assert.deepEqual(missing.sort(), Object.values(LEFT_OUT).flat().sort())
})
