/** The record of use beside Consul and the previous release: it works, or says why not. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import type { AclToken, CallerUses } from '../../../src/api/index.ts'
import { previousReleaseMissing, unpackPreviousRelease } from '../../support/previous-release.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT, missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

const RULES = ['service', 'node', 'key'].map((resource) => `${resource}_prefix "" { policy = "read" }`).join('\n')

const OTHERS = {
  Consul: {
    skip: missing('1.16.4'),
    options: () => ({ kind: '1.16.4', settings: { disable_update_check: true } }) as const,
  },
  'release 0.7.0': {
    skip: previousReleaseMissing(),
    options: (world: Secured) =>
      ({ kind: 'ours', command: unpackPreviousRelease(join(world.folder, 'release')) }) as const,
  },
}

const consul = (at: SecuredAgent, command: string, ...args: string[]) =>
  runCommand([...command.split(' '), `-http-addr=127.0.0.1:${at.ports.http}`, `-token=${MANAGEMENT}`, ...args])

async function usedToken(world: Secured, at: SecuredAgent): Promise<AclToken> {
  await world.until('it serves writes', async () => (await at.request('PUT', '/v1/kv/a', 'v')).status === 200)
  await at.must('PUT', '/v1/acl/policy', { Name: 'app', Rules: RULES })
  const token = await at.must<AclToken>('PUT', '/v1/acl/token', { Policies: [{ Name: 'app' }] })
  await at.must('GET', '/v1/kv/a', undefined, token.SecretID)
  return token
}

async function assertNoRecord(at: SecuredAgent, reason: RegExp): Promise<void> {
  const { AccessorID } = await at.must<AclToken>('PUT', '/v1/acl/token', {})
  for (const { code, stderr } of [
    await consul(at, 'callers', '-key=a'),
    await consul(at, 'acl token list', '-not-seen=1s'),
  ]) {
    assert.match(stderr, reason)
    assert.equal(code, 1)
  }
  const { code, stderr } = await consul(at, 'acl token delete', `-accessor-id=${AccessorID}`)
  assert.deepEqual([code, stderr], [0, ''])
}

for (const [name, { skip, options }] of Object.entries(OTHERS)) {
  test(`a server records the calls and streams of a client agent of ${name}, and names it`, { skip }, async (t) => {
    const world = secured()
    t.after(world.stop)
    const server = await world.start({ kind: 'ours', name: 'server', server: true })
    const other = await world.start({ ...options(world), name: 'other', lan: [server] })
    const { AccessorID, SecretID } = await usedToken(world, other)
    await other.must('GET', '/v1/health/service/web?index=1&wait=100ms', undefined, SecretID)
    for (const query of ['key=a', 'service=web']) {
      const { Callers, Gaps } = await server.must<CallerUses>('GET', `/v1/callers?${query}`)
      assert.deepEqual(
        Callers.map(({ Accessor, Via }) => [Accessor, Via]),
        [[AccessorID, 'rpc']],
      )
      assert.deepEqual(
        Gaps.map(({ Kind, Nodes }) => [Kind, Nodes]),
        [['older-agents', ['other']]],
      )
    }
    await assertNoRecord(other, /the agent runs Consul or an earlier release/)
  })

  test(`under a server of ${name} a client agent says why not, and reports once ours has joined`, {
    skip,
  }, async (t) => {
    const world = secured()
    t.after(world.stop)
    const other = await world.start({ ...options(world), name: 'other', server: true })
    const client = await world.start({ kind: 'ours', name: 'client', lan: [other] })
    const { AccessorID } = await usedToken(world, client)
    await assertNoRecord(client, /the servers run Consul or an earlier release/)
    await world.start({ kind: 'ours', name: 'server', server: true, expect: 0, lan: [other] })
    await world.until('the earlier read is in the record', async () => {
      const { Callers, Gaps } = await client.must<CallerUses>('GET', '/v1/callers?key=a')
      const isNamed = Gaps.some(({ Kind, Nodes }) => Kind === 'older-agents' && Nodes.includes('other'))
      return isNamed && Callers.some(({ Accessor, Node }) => Accessor === AccessorID && Node === 'client')
    })
    assert.doesNotMatch(other.agent.output(), /Callers\.(?:Report|Merge)/)
  })
}
