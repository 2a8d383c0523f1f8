import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { silentLog } from '../../../base/logging/log.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { IDLE_PROBE_MS } from '../../../host/net/watchdog.ts'
import { ConnectionLost } from '../../network/rpc/pool.ts'
import { ServerMonitor } from './server-monitor.ts'

/** Polls once, with a stream open on server a. @returns the servers whose streams were ended */
async function evictedIf(setting: Record<string, string[]>): Promise<string[]> {
  const { silent = [], lagging = [], suspect = [], slow = [], subscribed } = setting
  let now = 0
  const servers = ['a', 'b'].map((address) => ({ address, datacenter: 'dc1' }) as ServerInfo)
  const timers: (() => void)[] = []
  const evicted: string[] = []
  const call = async (address: string) => {
    if (slow.includes(address)) now += 1_500
    if (silent.includes(address)) throw new ConnectionLost('i/o timeout', false)
    return { LastContact: '0', Condition: { Degraded: lagging.includes(address) ? 'lag' : '' } }
  }
  const link = (address: string) => ({ slowness: setting.lossy?.includes(address) ? 2 : 1 })
  const monitor = new ServerMonitor({
    host: {
      now: () => now,
      soon: (run) => run(),
      wake(_, run) {
        timers.push(run)
        return () => {}
      },
    },
    pool: { call: call as never, link: link as never, watchedAt: () => undefined, evict() {} },
    all: () => servers,
    of: () => servers,
    datacenter: 'dc1',
    holdsCalls: () => false,
    failed() {},
    holdMs: 7_000,
    log: silentLog,
  })
  monitor.watch({ watchedAt: (address) => (address === 'a' ? 0 : undefined), evict: (to) => void evicted.push(to) })
  for (const server of servers) if (suspect.includes(server.address)) monitor.send({ kind: 'suspect', server })
  if (setting.slowBefore !== undefined) await monitor.probe('a')
  now = IDLE_PROBE_MS
  if (subscribed === undefined) timers[0]!()
  else await monitor.onSubscribe(servers[0]!)
  await setImmediate()
  return evicted
}

test('streams leave a server that reports no status, although their own connection is alive', async () => {
  assert.deepEqual(await evictedIf({ silent: ['a'] }), ['a'])
  assert.deepEqual(await evictedIf({}), [])
  assert.deepEqual(await evictedIf({ silent: ['a', 'b'] }), [])
})

test('a new stream leaves a server that lags before the next poll', async () => {
  assert.deepEqual(await evictedIf({ lagging: ['a'], subscribed: ['a'] }), ['a'])
  assert.deepEqual(await evictedIf({ subscribed: ['a'] }), [])
})

test('a server that is slow twice in a row is left for a fast one', async () => {
  assert.deepEqual(await evictedIf({ slow: ['a'] }), [])
  assert.deepEqual(await evictedIf({ slow: ['a'], slowBefore: ['a'] }), ['a'])
  assert.deepEqual(await evictedIf({ slow: ['a'], slowBefore: ['a'], lossy: ['a'] }), [])
  assert.deepEqual(await evictedIf({ slow: ['a', 'b'], slowBefore: ['a'] }), [])
})

test('a server that lags is not left for one that has just been silent', async () => {
  assert.deepEqual(await evictedIf({ lagging: ['a'] }), ['a'])
  assert.deepEqual(await evictedIf({ lagging: ['a'], suspect: ['b'] }), [])
  assert.deepEqual(await evictedIf({ silent: ['a'], suspect: ['b'] }), ['a'])
})
