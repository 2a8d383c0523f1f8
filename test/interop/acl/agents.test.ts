/**
 * Tests ACLs in mixed datacenters: Consul client agents with Proconsul servers and the reverse. A token has the same
 * permissions on every agent, and each agent uses the right token for itself and for its services.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { queryDns } from '../../support/dns-client.ts'
import { runCommand } from '../../support/process.ts'
import { type Kind, MANAGEMENT, missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

const PAIRS: [server: Kind, client: Kind][] = [
  ['ours', '1.8.7'],
  ['1.8.7', 'ours'],
  ['ours', '1.16.4'],
  ['1.16.4', 'ours'],
  ['ours', 'ours'],
]

/** ACL cache TTL of the client agent. */
const TTL = '1s'

interface Token {
  AccessorID: string
  SecretID: string
}

for (const [serverKind, clientKind] of PAIRS) {
  const skip = missing(serverKind, clientKind)
  suite(`ACLs with server ${serverKind} and client ${clientKind}`, { skip, timeout: 200_000 }, () => {
    let cluster: Secured
    let server: SecuredAgent
    let client: SecuredAgent
    const agents = () => [server, client]

    before(async () => {
      cluster = secured()
      server = await cluster.start({ kind: serverKind, name: 'server', server: true })
      await cluster.until('the server leads', async () => (await server.request('PUT', '/v1/kv/x', 'x')).status === 200)
      const { SecretID: agent } = await makeToken(
        'agent',
        'node "client" { policy = "write" } service_prefix "" { policy = "read" } key_prefix "_rexec" { policy = "write" }',
      )
      const { SecretID: dnsToken } = await makeToken(
        'dns',
        'node_prefix "" { policy = "read" } service "web" { policy = "read" }',
      )
      client = await cluster.start({
        kind: clientKind,
        name: 'client',
        lan: [server],
        settings: { disable_remote_exec: false },
        acl: { token_ttl: TTL, policy_ttl: TTL, role_ttl: TTL, tokens: { agent, default: dnsToken } },
      })
      await cluster.until('the client is in the catalog', async () =>
        (await server.request('GET', '/v1/catalog/node/client')).body.includes('consul-network-segment'),
      )
      // A 1.8 client stays in legacy ACL mode until it has checked its servers' version.
      const { SecretID: first } = await makeToken('first', 'service "first" { policy = "write" }')
      await cluster.until('the client leaves legacy ACL mode', async () => {
        return (await client.request('PUT', '/v1/agent/service/register', { Name: 'first' }, first)).status === 200
      })
      await client.must('PUT', '/v1/agent/service/deregister/first')
    })
    after(() => cluster?.stop())

    async function makeToken(Name: string, Rules: string): Promise<Token> {
      await server.must('PUT', '/v1/acl/policy', { Name, Rules })
      return server.must('PUT', '/v1/acl/token', { Description: Name, Policies: [{ Name }] })
    }

    test('a token has the same permissions on each agent, and anonymous requests are denied', async () => {
      const { SecretID } = await makeToken(
        'keys',
        'key_prefix "own/" { policy = "write" } key "told" { policy = "read" }',
      )
      await server.must('PUT', '/v1/kv/told', 'x')
      for (const target of agents()) {
        const status = async (method: string, path: string, token: string) =>
          (await target.request(method, path, method === 'PUT' ? 'x' : undefined, token)).status
        assert.equal(await status('PUT', '/v1/kv/own/a', SecretID), 200, target.name)
        assert.equal(await status('GET', '/v1/kv/own/a', SecretID), 200, target.name)
        assert.equal(await status('GET', '/v1/kv/told', SecretID), 200, target.name)
        assert.equal(await status('PUT', '/v1/kv/told', SecretID), 403, target.name)
        assert.equal(await status('PUT', '/v1/kv/own/a', ''), 403, target.name)
        assert.equal(await status('PUT', '/v1/kv/own/a', '22222222-2222-2222-2222-222222222222'), 403, target.name)
      }
    })

    test('services are synced with their own tokens, and a denied one does not block the others', async () => {
      const { SecretID: web } = await makeToken('web', 'service "web" { policy = "write" }')
      const { SecretID: db, AccessorID } = await makeToken('db', 'service "db" { policy = "write" }')
      assert.equal((await client.request('PUT', '/v1/agent/service/register', { Name: 'db' }, web)).status, 403)
      await client.must('PUT', '/v1/agent/service/register', { Name: 'db' }, db)
      await server.must('DELETE', `/v1/acl/token/${AccessorID}`)
      await client.must('PUT', '/v1/agent/service/register', { Name: 'web', Port: 80 }, web)
      const instanceCount = async (name: string) =>
        (await server.must<unknown[]>('GET', `/v1/health/service/${name}`)).length
      await cluster.until('the service is in the catalog', async () => (await instanceCount('web')) === 1)
      await client.must('PUT', '/v1/agent/service/deregister/db')
    })

    test("DNS uses the agent's default token", async () => {
      const { answers } = await queryDns(client.ports.dns, 'web.service.consul')
      assert.equal(answers?.length, 1)
      assert.equal((await queryDns(server.ports.dns, 'web.service.consul')).answers?.length, 0)
    })

    test('a deleted token is rejected by each agent within the TTL', async () => {
      const { SecretID, AccessorID } = await makeToken('seer', 'agent_prefix "" { policy = "read" }')
      for (const target of agents()) await target.must('GET', '/v1/agent/self', undefined, SecretID)
      await server.must('DELETE', `/v1/acl/token/${AccessorID}`)
      for (const target of agents()) {
        await cluster.until(
          `${target.name} refuses the token`,
          async () => (await target.request('GET', '/v1/agent/self', undefined, SecretID)).status === 403,
        )
      }
    })

    test('consul exec runs with the agent token', async () => {
      const args = ['exec', `-http-addr=127.0.0.1:${server.ports.http}`, `-token=${MANAGEMENT}`, '-node=client']
      const { code, stdout, stderr } = await runCommand([...args, 'echo told'])
      assert.equal(code, 0, stderr)
      assert.match(stdout, /client: told/)
    })
  })
}
