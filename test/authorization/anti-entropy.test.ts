/** Client agents with least-privilege tokens keep the catalog in sync: a node identity for the agent, a service identity each. */
import { after, suite, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { type Kind, missing, type SecuredAgent, secured } from '../support/secured.ts'

suite('anti-entropy under default deny', { concurrency: true }, () => {
  const cluster = secured()
  after(() => cluster.stop())
  let started: Promise<SecuredAgent> | undefined

  async function startServer(): Promise<SecuredAgent> {
    const server = await cluster.start({ kind: 'ours', name: 'server', server: true })
    await cluster.until('ACLs are ready', async () => (await server.ask('GET', '/v1/acl/token/self')).status === 200)
    return server
  }

  for (const [n, kind] of (['ours', '1.8.7', '1.16.4'] satisfies Kind[]).entries()) {
    test(`a client agent (${kind}) registers, updates, deregisters and is renamed`, {
      skip: missing(kind),
    }, async () => {
      started ??= startServer()
      const server = await started
      const tokenOf = async (links: object) =>
        (await server.must<{ SecretID: string }>('PUT', '/v1/acl/token', links)).SecretID
      const web = await tokenOf({ ServiceIdentities: [{ ServiceName: 'web' }] })
      const db = await tokenOf({ ServiceIdentities: [{ ServiceName: 'db' }] })

      async function startClient(name: string): Promise<SecuredAgent> {
        const agent = await tokenOf({ NodeIdentities: [{ NodeName: name, Datacenter: 'dc1' }] })
        const client = await cluster.start({
          kind,
          name,
          lan: [server],
          home: `client-${n}`,
          acl: { tokens: { agent } },
        })
        await cluster.until(
          `${name} has joined`,
          async () => (await client.ask('GET', '/v1/agent/self')).status === 200,
        )
        return client
      }

      /** Each as `check ID, service name, status`. */
      const hasChecks = (node: string, ...expected: string[]) =>
        cluster.until(`${node} has ${expected}`, async () => {
          const checks = await server.must<Record<string, string>[]>('GET', `/v1/health/node/${node}`)
          const found = checks.map(({ CheckID, ServiceName, Status }) => `${CheckID} ${ServiceName} ${Status}`)
          return isDeepStrictEqual(found, [...expected, 'serfHealth  passing'])
        })

      const name = `first-${n}`
      const client = await startClient(name)
      const register = (token: string, Name: string, CheckID: string, Port = 1) =>
        client.must(
          'PUT',
          '/v1/agent/service/register',
          { ID: `${Name}1`, Name, Port, Check: { CheckID, TTL: '1h' } },
          token,
        )
      await register(web, 'web', 'a')
      await register(db, 'db', 'b')
      await hasChecks(name, 'a web critical', 'b db critical')
      await register(web, 'web', 'a', 2)
      await client.must('PUT', '/v1/agent/check/pass/a', undefined, web)
      await client.must('PUT', '/v1/agent/service/deregister/db1', undefined, db)
      await hasChecks(name, 'a web passing')

      await client.agent.kill('SIGINT')
      const renamed = await startClient(`second-${n}`)
      await cluster.until('the node is renamed', async () => {
        const nodes = (await server.must<{ Node: string }[]>('GET', '/v1/catalog/nodes')).map(({ Node }) => Node)
        return nodes.includes(renamed.name) && !nodes.includes(name)
      })
      await renamed.must('PUT', '/v1/agent/check/warn/a', undefined, web)
      await hasChecks(renamed.name, 'a web warning')
    })
  }
})
