/**
 * Runs a server and a client agent with extreme values for the durations of the configuration, which it finds in the
 * table of keys. A value is either refused at the start, or the agents work, throw nothing and stay calm when idle.
 */
import assert from 'node:assert/strict'
import { loadConfig } from '../../src/agent/config/build.ts'
import { ConfigError } from '../../src/agent/config/error.ts'
import { KEYS } from '../../src/agent/config/keys.ts'
import { withValueAt } from '../support/durations.ts'
import { Datacenter, runIn } from './agents/datacenter.ts'

/** Keys of features that simulated agents lack. Their timers are covered by test/repo/timers.test.ts. */
const NOT_SIMULATED = /^(audit\.|auto_config\.|proconsul\.snapshot_agent\.)/

export const DURATION_KEYS = [...KEYS.values()]
  .filter(({ type, inactive, name }) => type === 'duration' && inactive === undefined && !NOT_SIMULATED.test(name))
  .map(({ name }) => name)
  .concat('dns_config.service_ttl.*')

const IDLE_MS = 20_000
/** The events of two idle agents in that time are about a tenth of this. A timer that is always due causes 20,000. */
const IDLE_EVENTS_MAX = 10_000

const BASE = { connect: { enabled: false }, dns_config: { use_cache: true } }
const settingsOf = (keys: readonly string[], value: string) =>
  keys.reduce((settings, key) => withValueAt(settings, key.split('.'), value), BASE)

function isAccepted(key: string, value: string, server: boolean): boolean {
  const settings = { ...settingsOf([key], value), server, data_dir: '/simulated', bind_addr: '192.0.2.1' }
  try {
    loadConfig({ args: [], settings, hostname: 'a', interfaces: [] })
    return true
  } catch (error) {
    if (error instanceof ConfigError) return false
    throw error
  }
}

export function runWith(keys: readonly string[], value: string): Promise<void> {
  const accepted = (server: boolean) =>
    settingsOf(
      keys.filter((key) => isAccepted(key, value, server)),
      value,
    )
  const dc = new Datacenter(0)
  dc.machines.length = 0
  const server = dc.add('server', { server: true, bootstrap: true, ...accepted(true) })
  const client = dc.add('client', accepted(false))
  Object.assign(dc, { client })
  const exceptions: string[] = []
  dc.onLog = (_, { message, fields }) => {
    if (/ at .*:\d+:\d+|NaN|Infinity/.test(JSON.stringify(fields ?? {}))) exceptions.push(message)
  }
  return runIn(dc, async () => {
    await dc.json('PUT /v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service: 'web' } })
    await dc.until('an answer', async () => (await dc.lookUp('web.service.consul')) === 1)
    for (const at of [server, client]) {
      assert.match(await dc.send('GET /v1/agent/self', '', { at }), /^200 /)
      assert.match(await dc.send('GET /v1/health/service/web?cached', '', { at }), /^200 .*10\.0\.0\.1/)
      assert.match(await dc.send('GET /v1/kv/writable?index=1&wait=1s', '', { at }), /^200 /)
    }
    const before = dc.world.events
    await dc.sleep(IDLE_MS)
    assert.ok(dc.world.events - before < IDLE_EVENTS_MAX, `${dc.world.events - before} events while idle`)
    assert.equal(await dc.send('PUT /v1/kv/a'), '200 true')
    assert.deepEqual(exceptions, [])
  })
}
