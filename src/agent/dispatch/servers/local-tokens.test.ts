/** Which tokens a follower forwards to another datacenter while it has not applied them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import { ConsulError } from '../../../model/errors.ts'
import { type LocalTokensDeps, makeLocalTokens } from './local-tokens.ts'

test('a follower asks the leader about a token that it does not know', async () => {
  const { outgoingToken } = makeLocalTokens({
    datacenter: 'dc1',
    store: makeStore(memoryRows()),
    replica: { role: () => ({ leading: false, leader: { address: 'leader' } }) },
    enabled: () => true,
    pool: {
      async call(_address: string, _method: string, { TokenID }: { TokenID: string }) {
        if (TokenID === 'foreign') throw new ConsulError('acl-not-found')
        return { Token: { Local: TokenID === 'local' } }
      },
    },
  } as unknown as LocalTokensDeps)
  assert.deepEqual(await Promise.all(['local', 'global', 'foreign'].map(outgoingToken)), ['', 'global', 'foreign'])
})
