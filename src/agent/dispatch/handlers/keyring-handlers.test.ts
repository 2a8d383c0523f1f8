/** Tests that a keyring operation reaches both local pools and the LAN pool of every other datacenter exactly once. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { allowAll } from '../../../core/acl/authorizer.ts'
import type { KeyOutcome, KeyRequestParams } from '../../../core/gossip/serf.ts'
import type { KeyringRequest, KeyringResponse } from '../../../model/cluster/keyring.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { PoolName } from '../../network/gossip/pool.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import { keyringOperation } from './keyring-handlers.ts'

const OUTCOME: KeyOutcome = { messages: {}, keys: { a: 2 }, primaryKeys: { a: 2 }, nodes: 2, error: '' }

function start({ wan = true, datacenters = ['dc1', 'dc2', 'dc3'] } = {}) {
  const queries: string[] = []
  const remote: KeyringRequest[] = []
  const pools: Pick<Pools, 'keys' | 'wan'> = {
    wan: wan ? ({} as Pools['wan']) : undefined,
    async keys(pool: PoolName, { operation, key, relayFactor }: KeyRequestParams) {
      queries.push(`${pool} ${operation} ${key} ${relayFactor}`)
      return pool === 'wan' ? { ...OUTCOME, error: '1/2 nodes reported success' } : OUTCOME
    },
  }
  const call = (async (method: string, args: KeyringRequest) => {
    assert.equal(method, 'Internal.KeyringOperation')
    remote.push(args)
    const response: Partial<KeyringResponse> = { Datacenter: args.Datacenter ?? '', WAN: false }
    return { Responses: [response] }
  }) as unknown as Caller['call']
  const operate = (args: KeyringRequest) =>
    keyringOperation({ datacenter: 'dc1', pools, datacenters: () => datacenters, call }, args, allowAll)
  return { asked: queries, remote, operate }
}

suite('keyring operations across datacenters', () => {
  test('queries the WAN and LAN pools, and forwards to one server of each other datacenter', async () => {
    const { asked: queries, remote, operate } = start()
    const { Responses } = await operate({ Operation: 'install', Key: 'k', RelayFactor: 3, Token: 't' })
    assert.deepEqual(queries, ['wan install k 3', 'lan install k 3'])
    assert.deepEqual(
      Responses?.map(({ WAN, Datacenter }) => [WAN, Datacenter]),
      [
        [true, 'dc1'],
        [false, 'dc1'],
        [false, 'dc2'],
        [false, 'dc3'],
      ],
    )
    assert.equal(Responses?.[0]?.Error, '1/2 nodes reported success')
    assert.deepEqual(
      remote.map(({ Datacenter, Forwarded, Token, RelayFactor }) => [Datacenter, Forwarded, Token, RelayFactor]),
      [
        ['dc2', true, 't', 3],
        ['dc3', true, 't', 3],
      ],
    )
  })

  test('queries only the LAN pool if forwarded, local-only, or without a WAN pool', async () => {
    for (const [args, options] of [
      [{ Forwarded: true }, {}],
      [{ LocalOnly: true }, {}],
      [{}, { wan: false }],
    ] as const) {
      const { asked: queries, remote, operate } = start(options)
      await operate({ Operation: 'list', ...args })
      assert.deepEqual(queries, ['lan list  0'])
      assert.deepEqual(remote, [])
    }
  })

  test('rejects local-only changes and unknown operations', async () => {
    const { operate } = start()
    await assert.rejects(operate({ Operation: 'use', Key: 'k', LocalOnly: true }), {
      message: 'argument error: LocalOnly can only be used for List operations',
    })
    await assert.rejects(operate({ Operation: 'burn' as 'use' }), { message: 'Invalid keyring operation' })
  })
})
