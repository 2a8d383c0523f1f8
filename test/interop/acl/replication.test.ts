/**
 * ACL replication between two secured datacenters, with Consul as the primary and Proconsul as the secondary and the
 * reverse. The primary's data is replicated, and writes to the secondary are routed to the right datacenter.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type Kind, MANAGEMENT, missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

const PAIRS: [primary: Kind, secondary: Kind][] = [
  ['1.8.7', 'ours'],
  ['ours', '1.8.7'],
  ['1.16.4', 'ours'],
  ['ours', '1.16.4'],
  ['ours', 'ours'],
]

interface Token {
  AccessorID: string
  SecretID: string
  Local: boolean
}

/** The permissions that a replication token needs. */
const REPLICATION = 'acl = "write" operator = "read" service_prefix "" { policy = "read" intentions = "read" }'
const KEYS = 'key_prefix "" { policy = "write" }'

for (const [primaryKind, secondaryKind] of PAIRS) {
  const skip = missing(primaryKind, secondaryKind)
  suite(`a secured ${primaryKind} primary with a ${secondaryKind} secondary`, { skip, timeout: 200_000 }, () => {
    let all: Secured
    let primary: SecuredAgent
    let secondary: SecuredAgent
    /** Has no token replication. */
    let third: SecuredAgent

    const start = (kind: Kind, datacenter: string, wan: SecuredAgent[], acl: Record<string, unknown>) =>
      all.start({
        kind,
        name: `s-${datacenter}`,
        datacenter,
        wan,
        server: true,
        settings: { primary_datacenter: 'first' },
        acl: { token_ttl: '1s', policy_ttl: '1s', role_ttl: '1s', ...acl },
      })
    const write = async (at: SecuredAgent, token: string) => (await at.request('PUT', '/v1/kv/x', 'x', token)).status

    before(async () => {
      all = secured()
      primary = await start(primaryKind, 'first', [], {})
      await all.until('the primary answers', async () => (await write(primary, MANAGEMENT)) === 200)
      secondary = await start(secondaryKind, 'second', [primary], { enable_token_replication: true })
    })
    after(() => all?.stop())

    test('the secondary resolves tokens through the primary, and replicates once it has a replication token', async () => {
      await all.until('the primary’s token works', async () => (await write(secondary, MANAGEMENT)) === 200)
      const { ID } = await primary.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: 'take', Rules: REPLICATION })
      const { SecretID: Token } = await primary.must<Token>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
      await all.until('the replication token is taken', async () => {
        return (await secondary.request('PUT', '/v1/agent/token/replication', { Token })).status === 200
      })
      await all.until('the secondary has the tokens', async () => {
        const status = await secondary.must<Record<string, unknown>>('GET', '/v1/acl/replication')
        return Number(status.ReplicatedIndex) > 0 && Number(status.ReplicatedTokenIndex) > 0
      })
      const { Enabled, Running, SourceDatacenter, ReplicationType } = await secondary.must<Record<string, unknown>>(
        'GET',
        '/v1/acl/replication',
      )
      assert.deepEqual([Enabled, Running, SourceDatacenter, ReplicationType], [true, true, 'first', 'tokens'])
    })

    test('policies, roles and global tokens are stored in the primary, wherever they are written', async () => {
      for (const [n, at] of [primary, secondary].entries()) {
        const policy = await at.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: `keys-${n}`, Rules: KEYS })
        await primary.must('GET', `/v1/acl/policy/${policy.ID}`)
        await all.until(
          'the policy is in the secondary',
          async () => (await secondary.request('GET', `/v1/acl/policy/${policy.ID}`)).status === 200,
        )
        const role = await at.must<{ ID: string }>('PUT', '/v1/acl/role', {
          Name: `role-${n}`,
          Policies: [{ ID: policy.ID }],
        })
        await primary.must('GET', `/v1/acl/role/${role.ID}`)
        const token = await at.must<Token>('PUT', '/v1/acl/token', { Roles: [{ ID: role.ID }] })
        assert.equal(token.Local, false)
        assert.equal(await write(primary, token.SecretID), 200)
        await all.until(
          'the token works in the secondary',
          async () => (await write(secondary, token.SecretID)) === 200,
        )
        const changed = { ...token, Description: 'changed', Roles: [{ ID: role.ID }] }
        await at.must('PUT', `/v1/acl/token/${token.AccessorID}`, changed)
        const clone = await at.must<Token>('PUT', `/v1/acl/token/${token.AccessorID}/clone`, {})
        assert.equal(await write(primary, clone.SecretID), 200)
        await at.must('DELETE', `/v1/acl/token/${token.AccessorID}`)
        assert.equal(await write(primary, token.SecretID), 403)
        await all.until(
          'the token is gone in the secondary',
          async () => (await write(secondary, token.SecretID)) === 403,
        )
        await at.must('DELETE', `/v1/acl/policy/${policy.ID}`)
        await all.until(
          'its permissions are gone in the secondary',
          async () => (await write(secondary, clone.SecretID)) === 403,
        )
      }
    })

    test('config entries are replicated with the same token', async () => {
      for (const Kind of ['service-defaults', 'proxy-defaults']) {
        const Name = Kind === 'proxy-defaults' ? 'global' : 'web'
        await primary.must('PUT', '/v1/config', {
          Kind,
          Name,
          ...(Name === 'web' ? { Protocol: 'http' } : { Config: { a: 1 } }),
        })
        const path = `/v1/config/${Kind}/${Name}`
        // Consul's blocking query keeps using the previous token, so it needs another change to wake up.
        const next = { Kind: 'service-defaults', Name: `next-${Name}` }
        if (secondaryKind !== 'ours') await primary.must('PUT', '/v1/config', next)
        await all.until(`${path} is replicated`, async () => (await secondary.request('GET', path)).status === 200)
      }
    })

    test('local tokens stay in their datacenter', async () => {
      const { ID } = await primary.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: 'local-keys', Rules: KEYS })
      await all.until(
        'the policy is in the secondary',
        async () => (await secondary.request('GET', `/v1/acl/policy/${ID}`)).status === 200,
      )
      const body = { Local: true, Policies: [{ ID }] }
      const secondaryToken = await secondary.must<Token>('PUT', '/v1/acl/token', body)
      assert.equal(secondaryToken.Local, true)
      assert.equal(await write(secondary, secondaryToken.SecretID), 200)
      assert.equal(await write(primary, secondaryToken.SecretID), 403)
      const primaryToken = await primary.must<Token>('PUT', '/v1/acl/token', body)
      assert.equal(await write(primary, primaryToken.SecretID), 200)
      assert.equal(await write(secondary, primaryToken.SecretID), 403)
      await secondary.must('DELETE', `/v1/acl/token/${secondaryToken.AccessorID}`)
      assert.equal(await write(secondary, secondaryToken.SecretID), 403)
    })

    test('a datacenter without token replication has no local tokens, and resolves tokens through the primary', async () => {
      third = await start(secondaryKind, 'third', [primary], { tokens: { replication: MANAGEMENT } })
      await all.until('the primary’s token works', async () => (await write(third, MANAGEMENT)) === 200)
      const refused = await third.request('PUT', '/v1/acl/token', { Local: true })
      assert.deepEqual([refused.status, /Local tokens are disabled/.test(refused.body)], [500, true], refused.body)
      const methods = await third.request('GET', '/v1/acl/auth-methods')
      assert.equal(methods.status, 500)
      assert.match(methods.body, /Token replication is required for auth methods to function/)
      const { ID } = await third.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: 'third', Rules: KEYS })
      const { AccessorID, SecretID } = await third.must<Token>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
      await all.until('the token works', async () => (await write(third, SecretID)) === 200)
      await third.must('DELETE', `/v1/acl/token/${AccessorID}`)
      await all.until('the token is gone', async () => (await write(third, SecretID)) === 403)
    })

    test('cached tokens keep working when the primary is down', async () => {
      const { SecretID } = await primary.must<Token>('PUT', '/v1/acl/token', { Policies: [{ Name: 'third' }] })
      for (const at of [secondary, third]) {
        await all.until(`the token works, ${at.name}`, async () => (await write(at, SecretID)) === 200)
        // Once Consul has replicated any policy, it may deny a token whose own policy has not arrived.
        if (at.kind === 'ours') continue
        await all.until(`${at.name} has the policy`, async () => {
          return (await at.must<{ Name: string }[]>('GET', '/v1/acl/policies')).some(({ Name }) => Name === 'third')
        })
      }
      await primary.agent.kill()
      for (const at of [secondary, third]) {
        const { status, body } = await at.request('PUT', '/v1/kv/x', 'x', SecretID)
        assert.equal(status, 200, `${at.name} (${at.kind}): ${body}\n${at.agent.output().slice(-3000)}`)
        // Consul 1.8.7 servers without token replication then accept any token.
        if (at.kind !== '1.8.7') assert.equal(await write(at, 'nobody-knows-it'), 403, at.name)
      }
      assert.equal((await secondary.request('PUT', '/v1/acl/policy', { Name: 'late', Rules: KEYS })).status, 500)
    })
  })
}
