/**
 * Consul's servers do not push ACL changes, so a Proconsul client agent ends open responses when the token's TTL
 * expires.
 */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import { missing, secured } from '../../support/secured.ts'

suite('revocation with Consul servers', { skip: missing('1.8.7'), timeout: 120_000 }, () => {
  const all = secured()
  after(() => all.stop())

  test('takes effect after the TTL, and neither side logs the missing RPC', async () => {
    const server = await all.start({ kind: '1.8.7', name: 'server', server: true })
    const client = await all.start({ kind: 'ours', name: 'client', lan: [server], acl: { token_ttl: '1s' } })
    await all.until('ACLs work', async () => (await client.request('GET', '/v1/acl/tokens')).status === 200)
    const rules = { Name: 'monitor', Rules: 'agent_prefix "" { policy = "read" }' }
    const { ID } = await server.must<{ ID: string }>('PUT', '/v1/acl/policy', rules)
    const token = await server.must<{ AccessorID: string; SecretID: string }>('PUT', '/v1/acl/token', {
      Policies: [{ ID }],
    })
    const monitor = await fetch(`http://127.0.0.1:${client.ports.http}/v1/agent/monitor`, {
      headers: { 'X-Consul-Token': token.SecretID },
    })
    assert.equal(monitor.status, 200)
    await server.must('DELETE', `/v1/acl/token/${token.AccessorID}`)
    await monitor.text()
    assert.doesNotMatch(server.agent.output() + client.agent.output(), /WatchChanges|watch ACL changes/)
  })
})
