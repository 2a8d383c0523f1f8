import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import { hashOf, policyHash, roleHash, tokenHash } from '../../../model/acl/hash.ts'
import { allowAll } from '../../acl/authorizer.ts'
import { methods } from '../index.ts'
import type { Write } from '../table.ts'
import { hashedProposal } from './hashing.ts'

const Description = 'é'.repeat(300_000)
const COMMON = { ID: '', Name: 'long', Description, Hash: null, CreateIndex: 0, ModifyIndex: 0 }
const Policy = { ...COMMON, Rules: '', Syntax: 0, Datacenters: null }
const Role = { ...COMMON, Policies: null, ServiceIdentities: null, NodeIdentities: null }

for (const [method, args, hash] of [
  ['ACL.PolicySet', { Policy }, policyHash],
  ['ACL.RoleSet', { Role }, roleHash],
  ['ACL.TokenSet', { ACLToken: { ...EMPTY_TOKEN, Description } }, tokenHash],
  ['ACL.CheckAndSet', { Method: 'ACL.RoleSet', Index: 0, Role }, roleHash],
] as const) {
  test(`${method} hashes a long text in time slices, to the same hash`, () => {
    const { store, env, call } = makeCluster()
    const write = methods[method] as Write<typeof method>
    const proposal = store.read((txn) => write.propose(txn, args as never, allowAll, env))
    assert.ok('command' in proposal && proposal.check !== undefined)
    assert.ok([...store.read(proposal.check).slices].length >= 18)

    const reply = call(method, args as never)
    const row = ('Role' in reply ? reply.Role : reply) as never
    assert.deepEqual((row as { Hash: unknown }).Hash, hash(row))
  })
}

test('a text that has changed since its check is hashed again', () => {
  const checked = { hashed: { text: Description, hash: hashOf(Description) } }
  const text = `${Description}!`
  const { command } = hashedProposal(text, checked, (Hash) => ({
    type: 'ACLPolicySet',
    body: { Policies: [{ ...Policy, Hash }] },
  }))
  assert.deepEqual(command.body, { Policies: [{ ...Policy, Hash: hashOf(text) }] })
})
