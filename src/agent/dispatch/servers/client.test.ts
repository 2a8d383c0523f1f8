/** Tests which calls a client agent sends to its servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorFromText } from '../../../model/errors.ts'
import { type ClientDispatchDeps, clientDispatch } from './client.ts'
import { PLAIN_ROUTING } from './router.testing.ts'

test('keyring operations are sent to a server', async () => {
  const calls: unknown[] = []
  const reply = { Responses: [] }
  const { ungated: caller } = clientDispatch({
    config: { datacenter: 'dc1', rpcHoldTimeout: 7_000, rpcClientTimeout: 60_000 },
    onReload() {},
    host: { now: () => 0, metrics: { counter: () => ({ add() {} }) } },
    pool: {
      async call(address: string, method: string, args: object) {
        calls.push([address, method, args])
        return reply
      },
    },
    router: { ...PLAIN_ROUTING, responsive: () => [{ name: 's1', address: '127.0.0.1:8300' }] },
    limit: { take: () => true },
  } as unknown as ClientDispatchDeps)
  const args = { Datacenter: 'dc1', Operation: 'list' } as const
  assert.equal(await caller.call('Internal.KeyringOperation', args), reply)
  assert.deepEqual(calls, [['127.0.0.1:8300', 'Internal.KeyringOperation', args]])
})

test('in a mixed cluster, the list of callers comes from the first server that has it', async () => {
  const tried: string[] = []
  const { ungated: caller } = clientDispatch({
    config: { datacenter: 'dc1', rpcHoldTimeout: 7_000, rpcClientTimeout: 60_000 },
    onReload() {},
    host: { now: () => 0, metrics: { counter: () => ({ add() {} }) } },
    pool: {
      async call(address: string) {
        if (tried.push(address) < 3) throw errorFromText("rpc: can't find method Operator.Top")
        return 'report'
      },
    },
    router: { ...PLAIN_ROUTING, responsive: () => ['a', 'b', 'c'].map((address) => ({ address })) },
    limit: { take: () => true },
  } as unknown as ClientDispatchDeps)
  assert.equal(
    await caller.call('Operator.Top', { GroupBy: [], Sort: 'time', Limit: 1, Node: '', Local: false }),
    'report',
  )
  assert.deepEqual(tried, ['a', 'b', 'c'])
})
