import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { InFlightSet } from '../../../base/data/in-flight.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { ConsulError } from '../../../model/errors.ts'
import { ConnectionLost, Replaced } from '../../network/rpc/pool.ts'
import { sendHedged } from './hedging.ts'
import type { SilenceListener } from './router.ts'

function start(args = {}) {
  const servers = ['a', 'b', 'c'].map((address) => ({ address }) as ServerInfo)
  const attempts = new Map<string, PromiseWithResolvers<string>>()
  const router = { silenceListeners: new InFlightSet<SilenceListener>(), hedgeTargets: () => servers }
  const reply = sendHedged(router, servers[0]!, 'KVS.Get', args, ({ address }) => {
    assert.ok(!attempts.has(address), `${address} was called twice`)
    attempts.set(address, Promise.withResolvers())
    return attempts.get(address)!.promise
  })
  function silence(address: string, stage: 'stalled' | 'suspect' = 'suspect'): void {
    for (const listener of router.silenceListeners) listener(address, stage)
  }
  return { silence, attempts, reply }
}

test('each silent server adds one attempt, and the first reply counts', async () => {
  const { silence, attempts, reply } = start()
  for (const address of ['b', 'a', 'a', 'b', 'c']) silence(address)
  assert.deepEqual([...attempts.keys()], ['a', 'b', 'c'])
  attempts.get('a')!.resolve('late')
  assert.equal(await reply, 'late')
})

test('a lost connection does not end a call whose second attempt is in flight', async () => {
  const { silence, attempts, reply } = start()
  silence('a')
  attempts.get('a')!.reject(new ConnectionLost('i/o timeout', true))
  attempts.get('b')!.reject(new ConnectionLost('refused', false))
  await setImmediate()
  attempts.get('c')!.resolve('third')
  assert.equal(await reply, 'third')
})

test("the first server's refusal ends the call", async () => {
  const { silence, attempts, reply } = start()
  silence('a')
  attempts.get('a')!.reject(new ConsulError('permission-denied'))
  await assert.rejects(reply, { code: 'permission-denied' })
  silence('b')
  assert.equal(attempts.size, 2)
})

test('a stall is enough only for a stale read, and a blocking query is never hedged', () => {
  const copiesOf = (args: object, stage: 'stalled' | 'suspect') => {
    const { silence, attempts } = start(args)
    silence('a', stage)
    return attempts.size
  }
  assert.equal(copiesOf({ AllowStale: true }, 'stalled'), 2)
  assert.equal(copiesOf({}, 'stalled'), 1)
  assert.equal(copiesOf({ AllowStale: true, MinQueryIndex: 7 }, 'suspect'), 1)
})

test('a read whose connection was replaced is sent again on the new one', async () => {
  const { attempts, reply } = start()
  const first = attempts.get('a')!
  attempts.clear()
  first.reject(new ConnectionLost('i/o timeout', true, { cause: new Replaced() }))
  await setImmediate()
  attempts.get('a')!.resolve('again')
  assert.equal(await reply, 'again')
})
