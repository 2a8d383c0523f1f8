/** Tests which addresses the watch pings, how often, and what it does when another cluster answers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AddressWatch, type WatchOptions } from './address-watch.ts'
import type { GossipAddress } from './nodes.ts'
import { GossipTimers } from './timers.ts'

const ROUND_MS = 15_000

/**
 * Starts a watch in the cluster `own` of 100 members, whose only live server is at the address `server`.
 * @param answers the cluster that answers at each listed address, and at the unlisted one `remembered`
 */
function watching(answers: Record<string, string>, { isServer = true, former = '', float = 0.5 } = {}) {
  const timers = new GossipTimers(0)
  const calls: string[] = []
  const list = {
    timers,
    options: { random: { float: () => float } },
    ping({ host }: GossipAddress, done: (error: unknown, cluster?: string) => void) {
      calls.push(`ping ${host}`)
      done(undefined, answers[host])
    },
    join: ({ host }: GossipAddress) => calls.push(`join ${host}`),
    exchange: ({ host }: GossipAddress) => calls.push(`exchange ${host}`),
  }
  const watch = new AddressWatch({
    isServer,
    list,
    roster: { upCount: 100, servers: () => [{ addr: 'server', port: 1, status: 'alive' }] },
    ownId: () => 'own',
    former: () => (former === '' ? undefined : { ClusterID: former, Servers: ['remembered:1'] }),
  } as unknown as WatchOptions)
  const addresses = Object.keys(answers).flatMap((host) => (host === 'remembered' ? [] : { host, port: 1 }))
  watch.add({ addresses })
  watch.start()
  function round(): string[] {
    timers.run(timers.now + ROUND_MS)
    return calls.splice(0)
  }
  return { watch, addresses, round }
}

test('each round pings the addresses without a live server once, and joins those of another cluster', () => {
  const { watch, round } = watching({ server: 'own', client: 'own', taken: 'other' })
  watch.start()
  for (let n = 0; n < 2; n++) assert.deepEqual(round(), ['ping client', 'ping taken', 'join taken'])
  assert.deepEqual([watch.listsOwnServer, watching({ client: 'own' }).watch.listsOwnServer], [true, false])
})

test('a listed address that leads elsewhere calls for a lookup, until the list is replaced', () => {
  const { watch, addresses, round } = watching({ taken: 'other' })
  assert.equal(watch.needsLookups, false)
  round()
  assert.equal(watch.needsLookups, true)
  watch.replace({ addresses })
  assert.equal(watch.needsLookups, false)
})

test('few client agents take part in a round, but each looks for its former cluster', () => {
  const answers = { taken: 'other', returned: 'former', remembered: 'former' }
  const contacted = (options: Parameters<typeof watching>[1]) =>
    watching(answers, { isServer: false, ...options })
      .round()
      .filter((call) => !call.startsWith('ping'))
  assert.deepEqual(contacted({ float: 0.07 }), ['join taken', 'join returned'])
  assert.deepEqual(contacted({ float: 0.09 }), [])
  assert.deepEqual(contacted({ float: 0.09, former: 'former' }), ['join returned', 'exchange remembered'])
})
