import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { ConsulError } from '../../../model/errors.ts'
import { ConnectionLost } from '../../network/rpc/pool.ts'
import { Hedging } from './hedging.ts'

function start() {
  const servers = ['a', 'b', 'c', 'dead'].map((address) => ({ address, failed: address === 'dead' }) as ServerInfo)
  const attempts = new Map<string, PromiseWithResolvers<string>>()
  const hedging = new Hedging(() => servers)
  const reply = hedging.call(servers[0]!, ({ address }) => {
    assert.ok(!attempts.has(address), `${address} was called twice`)
    attempts.set(address, Promise.withResolvers())
    return attempts.get(address)!.promise
  })
  return { hedging, attempts, reply }
}

test('each silent server adds one attempt, and the first reply counts', async () => {
  const { hedging, attempts, reply } = start()
  for (const address of ['b', 'a', 'a', 'b', 'c']) hedging.onSuspect(address)
  assert.deepEqual([...attempts.keys()], ['a', 'b', 'c'])
  attempts.get('a')!.resolve('late')
  assert.equal(await reply, 'late')
})

test('a lost connection does not end a call whose second attempt is in flight', async () => {
  const { hedging, attempts, reply } = start()
  hedging.onSuspect('a')
  attempts.get('a')!.reject(new ConnectionLost('i/o timeout', true))
  attempts.get('b')!.reject(new ConnectionLost('refused', false))
  await setImmediate()
  attempts.get('c')!.resolve('third')
  assert.equal(await reply, 'third')
})

test("the first server's refusal ends the call", async () => {
  const { hedging, attempts, reply } = start()
  hedging.onSuspect('a')
  attempts.get('a')!.reject(new ConsulError('permission-denied'))
  await assert.rejects(reply, { code: 'permission-denied' })
  hedging.onSuspect('b')
  assert.equal(attempts.size, 2)
})
