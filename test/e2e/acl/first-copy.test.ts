/** A new secondary datacenter of real processes, whose first copy of the tokens is held up. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const all = secured()
after(() => all.stop())

const statusOf = async (agent: SecuredAgent, token: string) =>
  (await agent.request('GET', '/v1/agent/self', undefined, token)).status

test('servers and client agents accept the tokens that the secondary lacks', { timeout: 120_000 }, async () => {
  const settings = { primary_datacenter: 'dc1', retry_interval_wan: '200ms', ...PATIENT_GOSSIP }
  const primary = await all.start({ kind: 'ours', name: 'a', server: true, settings })
  await all.until('a write', async () => (await primary.request('PUT', '/v1/kv/key', 'x')).status === 200)
  async function tokenWith(Rules: string) {
    const { ID } = await primary.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: crypto.randomUUID(), Rules })
    return primary.must<{ SecretID: string; AccessorID: string }>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
  }
  const { SecretID, AccessorID } = await tokenWith('agent_prefix "" { policy = "read" }')
  // It may not read the secrets.
  const replication = (await tokenWith('acl = "read"')).SecretID
  const acl = { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication } }
  const dc2 = { kind: 'ours', datacenter: 'dc2', settings } as const
  const server = await all.start({ ...dc2, name: 'b', server: true, acl, wan: [primary] })
  const client = await all.start({ ...dc2, name: 'c', lan: [server] })
  await all.until('a local token', async () => {
    return (await client.request('PUT', '/v1/acl/token', { Local: true })).status === 200
  })

  for (const agent of [server, client]) {
    assert.equal(await statusOf(agent, SecretID), 200)
    assert.equal(await statusOf(agent, crypto.randomUUID()), 403)
  }
  await primary.must('DELETE', `/v1/acl/token/${AccessorID}`)
  assert.equal(await statusOf(server, SecretID), 403)
})
