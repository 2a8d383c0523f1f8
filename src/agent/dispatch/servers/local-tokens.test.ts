/** Which tokens a follower forwards to another datacenter while it has not applied them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import { ConsulError, errorFromText } from '../../../model/errors.ts'
import type { Args } from '../../../model/rpc.ts'
import { WithheldTokenError } from '../../acl/withheld-token.ts'
import { callTargets } from './failover.ts'
import { type LocalTokensDeps, makeLocalTokens } from './local-tokens.ts'

interface Situation {
  role?: { leading: boolean; leader: { address: string } | null }
  /** The log ends at 10. */
  appliedIndex?: number
  enabled?: boolean
  /** The result of every call to the leader. */
  failure?: Error
}

const FOLLOWING = { leading: false, leader: { address: 'leader' } }
const LEADERLESS = { leading: false, leader: null }
const LEADING = { leading: true, leader: { address: 'self' } }

function setup({ role = FOLLOWING, appliedIndex = 10, enabled = true, failure }: Situation = {}) {
  return makeLocalTokens({
    datacenter: 'dc1',
    store: makeStore(memoryRows()),
    replica: {
      role: () => role,
      onRole: (listener: (change: unknown) => void) => listener(role),
      status: () => ({ lastIndex: 10, appliedIndex }),
    },
    enabled: () => enabled,
    isOwn: (secret: string) => secret === 'own',
    pool: {
      async call(_address: string, _method: string, { TokenID }: { TokenID: string }) {
        if (failure !== undefined) throw failure
        if (TokenID === 'foreign') throw new ConsulError('acl-not-found')
        return { Token: { Local: TokenID === 'local' } }
      },
    },
  } as unknown as LocalTokensDeps)
}

test('a follower asks the leader about a token that it does not know', async () => {
  const { outgoingToken } = setup()
  assert.deepEqual(await Promise.all(['local', 'global', 'foreign'].map(outgoingToken)), ['', 'global', 'foreign'])
})

const CANNOT_TELL: Record<string, Situation> = {
  'without a leader': { role: LEADERLESS },
  'whose leader is unreachable': { failure: new Error('i/o timeout') },
  'whose leader refuses the question': { failure: new ConsulError('retry-later') },
  'that leads but has not applied its log': { role: LEADING, appliedIndex: 9 },
}

for (const [name, situation] of Object.entries(CANNOT_TELL)) {
  test(`a server ${name} withholds an unknown token, unless it is its own`, async () => {
    const { outgoingToken, outgoingArgs } = setup(situation)
    const query = { Query: { Token: 'local' } } as Args<'PreparedQuery.ExecuteRemote'>
    const isRetryable = (error: Error) => errorFromText(error.message).code === 'no-leader'
    await assert.rejects(outgoingToken('local'), isRetryable)
    await assert.rejects(outgoingArgs('Catalog.ListNodes', { Token: 'local' }), isRetryable)
    await assert.rejects(outgoingArgs('PreparedQuery.ExecuteRemote', query), isRetryable)
    await assert.rejects(outgoingArgs('ACL.TokenRead', { TokenID: 'local', TokenIDType: 'secret' }), isRetryable)
    for (const secret of ['', 'anonymous', 'own']) assert.equal(await outgoingToken(secret), secret)
  })
}

test('an unknown token is forwarded by a leader, and where no local tokens can exist', async () => {
  assert.equal(await setup({ role: LEADING }).outgoingToken('new'), 'new')
  assert.equal(await setup({ role: LEADERLESS, enabled: false }).outgoingToken('new'), 'new')
  assert.equal(await setup({ failure: new ConsulError('acl-disabled') }).outgoingToken('new'), 'new')
})

test('a withheld token fails the failover of a prepared query, instead of leaving it without instances', async () => {
  const { outgoingToken } = setup({ role: LEADERLESS })
  const host = { now: () => 0, wake: () => () => {} }
  const targets = { count: 2, call: () => outgoingToken('local'), isFinal: () => true }
  await assert.rejects(callTargets(host, targets), WithheldTokenError)
})
