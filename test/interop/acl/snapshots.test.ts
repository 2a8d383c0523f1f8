/**
 * Snapshots of secured datacenters, exchanged in both directions between Consul and Proconsul, preserve all
 * permissions.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { runCommand } from '../../support/process.ts'
import { type Kind, MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'

const PAIRS: [from: Kind, to: Kind][] = [
  ['1.8.7', 'ours'],
  ['ours', '1.8.7'],
  ['1.16.4', 'ours'],
  ['ours', '1.16.4'],
]

interface Token {
  AccessorID: string
  SecretID: string
}

for (const [from, to] of PAIRS) {
  suite(`a secured ${from} snapshot restored by ${to}`, { skip: missing(from, to), timeout: 200_000 }, () => {
    const all = secured()
    after(() => all.stop())

    async function begin(kind: Kind, name: string): Promise<SecuredAgent> {
      // With Connect enabled, the state contains virtual IPs, which 1.8 cannot read.
      const settings = to === '1.8.7' ? { connect: { enabled: false } } : {}
      const server = await all.start({ kind, name, server: true, settings })
      await all.until(
        `${name} accepts the management token`,
        async () => (await server.request('GET', '/v1/acl/tokens')).status === 200,
      )
      return server
    }

    async function snapshot(command: 'save' | 'restore', at: SecuredAgent): Promise<void> {
      const args = [`-http-addr=127.0.0.1:${at.ports.http}`, `-token=${MANAGEMENT}`, join(all.folder, 'state.snap')]
      const { code, stderr } = await runCommand(['snapshot', command, ...args])
      assert.equal(code, 0, stderr)
    }

    test('preserves tokens, policies, roles and their permissions', async () => {
      const [first, second] = await Promise.all([begin(from, 'first'), begin(to, 'second')])
      const policy = await first.must<{ ID: string }>('PUT', '/v1/acl/policy', {
        Name: 'keys',
        Rules: 'key_prefix "a/" { policy = "write" }',
      })
      const role = await first.must<{ ID: string }>('PUT', '/v1/acl/role', {
        Name: 'role',
        Policies: [{ ID: policy.ID }],
        ServiceIdentities: [{ ServiceName: 'web' }],
      })
      const make = (body: object) => first.must<Token>('PUT', '/v1/acl/token', body)
      const tokens = [
        await make({ Description: 'by policy', Policies: [{ ID: policy.ID }] }),
        await make({ Description: 'by role, local', Roles: [{ ID: role.ID }], Local: true }),
        await make({ Description: 'for an hour', Policies: [{ ID: policy.ID }], ExpirationTTL: '1h' }),
        await make({ Description: 'of a node', NodeIdentities: [{ NodeName: 'n', Datacenter: 'dc1' }] }),
      ]
      const legacy =
        from === '1.8.7'
          ? await first.must<{ ID: string }>('PUT', '/v1/acl/create', {
              Name: 'old',
              Type: 'client',
              Rules: 'key "" { policy = "write" }',
            })
          : undefined
      await first.must('PUT', '/v1/kv/a/1', 'x')
      await snapshot('save', first)
      await snapshot('restore', second)
      await all.until('the state is there', async () => (await second.request('GET', '/v1/kv/a/1')).status === 200)
      for (const { AccessorID, SecretID } of tokens) {
        const readToken = (at: SecuredAgent) => at.must<Record<string, unknown>>('GET', `/v1/acl/token/${AccessorID}`)
        const [before, now] = [await readToken(first), await readToken(second)]
        for (const name of [
          'Description',
          'Policies',
          'Roles',
          'Local',
          'ExpirationTime',
          'CreateTime',
          'NodeIdentities',
          'Hash',
        ]) {
          assert.deepEqual(now[name], before[name], `${before.Description}: ${name}`)
        }
        for (const path of ['/v1/kv/a/1', '/v1/kv/b']) {
          const put = async (at: SecuredAgent) => (await at.request('PUT', path, 'x', SecretID)).status
          assert.equal(await put(second), await put(first), `${before.Description}: ${path}`)
        }
      }
      if (legacy !== undefined) {
        assert.equal((await second.request('PUT', '/v1/kv/a/1', 'x', legacy.ID)).status, 403)
        await second.agent.printed(/legacy ACL tokens .* grant no permissions/)
        assert.ok(!second.agent.output().includes(legacy.ID))
      }
      const created = await second.must<Token>('PUT', '/v1/acl/token', { Roles: [{ Name: 'role' }] })
      assert.equal((await second.request('PUT', '/v1/kv/a/1', 'x', created.SecretID)).status, 200)
    })
  })
}

suite('persisted agent tokens', { skip: missing('1.16.4') }, () => {
  const all = secured()
  after(() => all.stop())

  test('use the same file in Consul and Proconsul', async () => {
    const server = await all.start({ kind: 'ours', name: 'server', server: true })
    const acl = { enable_token_persistence: true, tokens: { agent_master: 'recovery' } }
    const kinds: Kind[] = ['1.16.4', 'ours', '1.16.4']
    for (const [n, kind] of kinds.entries()) {
      const client = await all.start({ kind, name: 'kept', lan: [server], home: 'kept', acl })
      const statusFor = async (token: string) =>
        (await client.request('GET', '/v1/agent/self', undefined, token)).status
      // A persisted token takes precedence over the configuration.
      const known = n === 0 ? 'recovery' : `kept-${n - 1}`
      await all.until(`the recovery token works, ${kind}`, async () => (await statusFor(known)) === 200)
      await client.must('PUT', '/v1/agent/token/agent_recovery', { Token: `kept-${n}` }, known)
      const file = JSON.parse(readFileSync(join(all.folder, 'kept/acl-tokens.json'), 'utf8'))
      assert.deepEqual(file, { agent_recovery: `kept-${n}` })
      await client.agent.kill('SIGTERM')
    }
  })
})
