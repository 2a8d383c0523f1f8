import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { ConsulError, errorFromText } from '../../model/errors.ts'
import { ConnectionLost } from '../rpc/pool.ts'
import { callDatacenter, mayRetry } from './remote.ts'
import { PLAIN_ROUTING } from './router.testing.ts'

suite('mayRetry', () => {
  test('retries any method when the call had no effect', () => {
    const transferring = errorFromText('raft apply failed: leadership transfer in progress')
    for (const error of [new ConsulError('no-leader'), new ConnectionLost('refused', false), transferring]) {
      assert.equal(mayRetry('KVS.Get', error), true)
      assert.equal(mayRetry('KVS.Apply', error), true)
    }
  })

  test('retries only reads after lost leadership or a lost connection', () => {
    const errors = [
      new ConnectionLost('reset', true),
      new ConsulError('leadership-lost'),
      new ConsulError('not-leader'),
      new ConsulError('shutting-down'),
      // As received from another server.
      errorFromText('rpc error making call: leadership lost while committing log'),
    ]
    for (const error of errors) {
      assert.equal(mayRetry('Health.ServiceNodes', error), true, error.message)
      assert.equal(mayRetry('KVS.Apply', error), false, error.message)
    }
  })

  test('never retries a rejected call', () => {
    for (const error of [new ConsulError('permission-denied'), new ConsulError('refused', 'no'), new Error('a bug')]) {
      assert.equal(mayRetry('KVS.Get', error), false, error.message)
    }
  })
})

suite('callDatacenter', () => {
  const servers = (...failed: boolean[]) => ({
    responsive: () => failed.map((one, i) => ({ name: `s${i}`, address: `s${i}:1`, failed: one })) as never,
    failed: () => {},
    ...PLAIN_ROUTING,
  })
  const callDc2 = (router: ReturnType<typeof servers>, call: () => Promise<never>) =>
    callDatacenter(
      { host: { now: () => 0 }, config: {} as never, router, pool: { call } },
      'dc2',
      'KVS.Get',
      {} as never,
      {},
    )
  const lost = () => Promise.reject(new ConnectionLost('refused', false))

  test('distinguishes an unknown datacenter from one whose servers are all unreachable', async () => {
    await assert.rejects(callDc2(servers(), lost), { code: 'no-path-to-datacenter', message: 'No path to datacenter' })
    for (const known of [servers(true), servers(false), servers(false, false, true)]) {
      await assert.rejects(callDc2(known, lost), { code: 'datacenter-unreachable', message: /No path to datacenter$/ })
    }
  })

  test('keeps that distinction in errors from another server', () => {
    for (const code of ['no-path-to-datacenter', 'datacenter-unreachable'] as const) {
      assert.equal(errorFromText(`rpc error making call: ${new ConsulError(code).message}`).code, code)
    }
  })
})
