import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { ConsulError, errorFromText } from '../../../model/errors.ts'
import { ConnectionLost } from '../../network/rpc/pool.ts'
import { callDatacenter } from './remote.ts'
import { PLAIN_ROUTING } from './router.testing.ts'

suite('callDatacenter', () => {
  const servers = (...failed: boolean[]) => ({
    responsive: () => failed.map((one, i) => ({ name: `s${i}`, address: `s${i}:1`, failed: one })) as never,
    failed: () => {},
    ...PLAIN_ROUTING,
  })
  const callDc2 = (router: ReturnType<typeof servers>, call: () => Promise<never>) =>
    callDatacenter(
      { host: { now: () => 0 } as never, config: {} as never, router: router as never, pool: { call } },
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
