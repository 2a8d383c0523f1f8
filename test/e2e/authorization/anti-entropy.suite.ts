/**
 * Client agents with least-privilege tokens keep the catalog in sync: a node identity for the agent, and a service
 * identity for each service.
 */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { type Kind, MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'

/** Serf's member status. */
const ALIVE = 1

/** @param kinds of the client agents; the server is Proconsul */
export function antiEntropySuite(kinds: Kind[]): void {
  suite('anti-entropy under default deny', { concurrency: true }, () => defineTests(kinds))
}

function defineTests(kinds: Kind[]): void {
  const cluster = secured()
  after(() => cluster.stop())
  let started: Promise<SecuredAgent> | undefined

  async function startServer(): Promise<SecuredAgent> {
    const server = await cluster.start({ kind: 'ours', name: 'server', server: true })
    await cluster.until(
      'ACLs are ready',
      async () => (await server.request('GET', '/v1/acl/token/self')).status === 200,
    )
    return server
  }

  for (const [n, kind] of kinds.entries()) {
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
          async () => (await client.request('GET', '/v1/agent/self')).status === 200,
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

  for (const signal of ['SIGKILL', 'SIGINT'] as const) {
    test(`a client agent that restarts after ${signal} with its name in lower case keeps its node`, async () => {
      started ??= startServer()
      const server = await started
      const [oldName, name] = [`Web-${signal}`, `web-${signal.toLowerCase()}`]
      const { SecretID: token } = await server.must<{ SecretID: string }>('PUT', '/v1/acl/token', {
        NodeIdentities: [{ NodeName: name, Datacenter: 'dc1' }],
      })
      const settings = { services: [{ name, token: MANAGEMENT }] }
      const common = { kind: 'ours' as const, lan: [server], home: name, settings }
      /** Waits for the only instance to have this node name and these checks. */
      const hasInstance = (...expected: string[]) =>
        cluster.until(`the instance has ${expected}`, async () => {
          type Instance = { Node: { Node: string }; Checks: Record<string, string>[] }
          const instances = await server.must<Instance[]>('GET', `/v1/health/service/${name}`)
          const found = instances.flatMap(({ Node, Checks }) => [
            Node.Node,
            ...Checks.map((check) => `${check.CheckID} ${check.Status}`),
          ])
          return isDeepStrictEqual(found, expected)
        })

      const old = await cluster.start({ ...common, name: oldName })
      await hasInstance(oldName, 'serfHealth passing')
      const takeover = await server.request('PUT', '/v1/catalog/register', { Node: name, Address: '127.0.0.2' }, token)
      assert.equal(takeover.status, 403)

      await old.agent.kill(signal)
      const client = await cluster.start({ ...common, name, acl: { tokens: { agent: token } } })
      await hasInstance(name, 'serfHealth passing')

      // Reaping the old member makes the leader reconcile its name.
      await cluster.until('the old member is reaped', async () => {
        const members = await server.must<{ Name: string; Status: number }[]>('GET', '/v1/agent/members')
        const member = members.find(({ Name }) => Name === oldName)
        if (member !== undefined && member.Status !== ALIVE)
          await server.must('PUT', `/v1/agent/force-leave/${oldName}?prune`)
        return member === undefined
      })
      await cluster.until('the client has a server and enters maintenance', async () => {
        return (await client.request('PUT', '/v1/agent/maintenance?enable=true', undefined, token)).status === 200
      })
      await hasInstance(name, '_node_maintenance critical', 'serfHealth passing')
    })
  }
}
