/**
 * A secured datacenter of both kinds: real client agents under our servers, ours under real ones. What a token may do is the
 * same at each agent, and each speaks for itself and its services by the tokens that are meant for that.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { askDns } from '../../support/dns-client.ts'
import { runCommand } from '../../support/process.ts'
import { type Kind, MANAGEMENT, missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

const PAIRS: [server: Kind, client: Kind][] = [
  ['ours', '1.8.7'],
  ['1.8.7', 'ours'],
  ['ours', '1.16.4'],
  ['1.16.4', 'ours'],
  ['ours', 'ours'],
]

/** So long a client agent goes by what it was told. */
const TTL = '1s'

interface Token {
  AccessorID: string
  SecretID: string
}

for (const [serverKind, clientKind] of PAIRS) {
  const skip = missing(serverKind, clientKind)
  suite(`a secured datacenter: server ${serverKind}, client ${clientKind}`, { skip, timeout: 200_000 }, () => {
    let all: Secured
    let server: SecuredAgent
    let client: SecuredAgent
    const agents = () => [server, client]

    before(async () => {
      all = secured()
      server = await all.start({ kind: serverKind, name: 'server', server: true })
      await all.until('the server leads', async () => (await server.ask('PUT', '/v1/kv/x', 'x')).status === 200)
      const { SecretID: agent } = await makeToken(
        'agent',
        'node "client" { policy = "write" } service_prefix "" { policy = "read" } key_prefix "_rexec" { policy = "write" }',
      )
      const { SecretID: names } = await makeToken(
        'dns',
        'node_prefix "" { policy = "read" } service "web" { policy = "read" }',
      )
      client = await all.start({
        kind: clientKind,
        name: 'client',
        lan: [server],
        settings: { disable_remote_exec: false },
        acl: { token_ttl: TTL, policy_ttl: TTL, role_ttl: TTL, tokens: { agent, default: names } },
      })
      await all.until('the client is in the catalog', async () =>
        (await server.ask('GET', '/v1/catalog/node/client')).body.includes('consul-network-segment'),
      )
      // One of 1.8 goes by the rules of old until it has looked at what its servers know.
      const { SecretID: first } = await makeToken('first', 'service "first" { policy = "write" }')
      await all.until('the client goes by policies', async () => {
        return (await client.ask('PUT', '/v1/agent/service/register', { Name: 'first' }, first)).status === 200
      })
      await client.must('PUT', '/v1/agent/service/deregister/first')
    })
    after(() => all?.stop())

    async function makeToken(Name: string, Rules: string): Promise<Token> {
      await server.must('PUT', '/v1/acl/policy', { Name, Rules })
      return server.must('PUT', '/v1/acl/token', { Description: Name, Policies: [{ Name }] })
    }

    test('a token may do the same at each agent, and nobody anything without', async () => {
      const { SecretID } = await makeToken(
        'keys',
        'key_prefix "own/" { policy = "write" } key "told" { policy = "read" }',
      )
      await server.must('PUT', '/v1/kv/told', 'x')
      for (const at of agents()) {
        const status = async (method: string, path: string, token: string) =>
          (await at.ask(method, path, method === 'PUT' ? 'x' : undefined, token)).status
        assert.equal(await status('PUT', '/v1/kv/own/a', SecretID), 200, at.name)
        assert.equal(await status('GET', '/v1/kv/own/a', SecretID), 200, at.name)
        assert.equal(await status('GET', '/v1/kv/told', SecretID), 200, at.name)
        assert.equal(await status('PUT', '/v1/kv/told', SecretID), 403, at.name)
        assert.equal(await status('PUT', '/v1/kv/own/a', ''), 403, at.name)
        assert.equal(await status('PUT', '/v1/kv/own/a', '22222222-2222-2222-2222-222222222222'), 403, at.name)
      }
    })

    test('services come into the catalog by their own tokens, and one that is refused holds up no other', async () => {
      const { SecretID: web } = await makeToken('web', 'service "web" { policy = "write" }')
      const { SecretID: db, AccessorID } = await makeToken('db', 'service "db" { policy = "write" }')
      assert.equal((await client.ask('PUT', '/v1/agent/service/register', { Name: 'db' }, web)).status, 403)
      await client.must('PUT', '/v1/agent/service/register', { Name: 'db' }, db)
      await server.must('DELETE', `/v1/acl/token/${AccessorID}`)
      await client.must('PUT', '/v1/agent/service/register', { Name: 'web', Port: 80 }, web)
      const shown = async (name: string) => (await server.must<unknown[]>('GET', `/v1/health/service/${name}`)).length
      await all.until('the service is in the catalog', async () => (await shown('web')) === 1)
      await client.must('PUT', '/v1/agent/service/deregister/db')
    })

    test('names are resolved by the token that the agent has for that', async () => {
      const { answers } = await askDns(client.ports.dns, 'web.service.consul')
      assert.equal(answers?.length, 1)
      assert.equal((await askDns(server.ports.dns, 'web.service.consul')).answers?.length, 0)
    })

    test('a right that is taken away is gone at each agent within its time', async () => {
      const { SecretID, AccessorID } = await makeToken('seer', 'agent_prefix "" { policy = "read" }')
      for (const at of agents()) await at.must('GET', '/v1/agent/self', undefined, SecretID)
      await server.must('DELETE', `/v1/acl/token/${AccessorID}`)
      for (const at of agents()) {
        await all.until(
          `${at.name} refuses the token`,
          async () => (await at.ask('GET', '/v1/agent/self', undefined, SecretID)).status === 403,
        )
      }
    })

    test('a job that an operator sends runs by the agent’s token', async () => {
      const args = ['exec', `-http-addr=127.0.0.1:${server.ports.http}`, `-token=${MANAGEMENT}`, '-node=client']
      const { code, stdout, stderr } = await runCommand([...args, 'echo told'])
      assert.equal(code, 0, stderr)
      assert.match(stdout, /client: told/)
    })
  })
}
