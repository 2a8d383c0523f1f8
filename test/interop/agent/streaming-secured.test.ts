/**
 * Client agents watch services in a datacenter with TLS and default-deny ACLs while its Consul servers are replaced by
 * Proconsul. A healthy service must never appear empty, and a removed instance must never reappear. With 1.8.7 servers,
 * which lack streaming, our client agent uses blocking queries and switches to streaming once Proconsul servers have
 * joined.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { type Kind, missing, type SecuredAgent, secured } from '../../support/secured.ts'

const LONG = process.env.PROCONSUL_LONG_TESTS !== undefined
const RULES = 'service_prefix "web" { policy = "read" } node_prefix "" { policy = "read" }'

interface Token {
  AccessorID: string
  SecretID: string
}

/** A watch on a service through a client agent. */
interface Watching {
  shown: number[]
  violations: string[]
  stop(): Promise<void>
}

function watch(client: SecuredAgent, secret: string): Watching {
  let running = true
  let last = 0
  const watching = { shown: [] as number[], violations: [] as string[] }
  const done = (async () => {
    for (let index = 1; running;) {
      const response = await client.request('GET', `/v1/health/service/web?index=${index}&wait=1s`, undefined, secret)
      if (response.status !== 200) {
        // A request may fail during an election; only a wrong result counts.
        index = 1
        continue
      }
      index = Math.max(1, Number(response.headers['x-consul-index']))
      const shown = (JSON.parse(response.body) as { Service: { ID: string } }[]).map(({ Service }) =>
        Number(Service.ID),
      )
      if (shown.length === 0) watching.violations.push(`empty after ${last}`)
      if (Math.min(...shown) < last) watching.violations.push(`${shown} after ${last}`)
      last = Math.max(last, Math.min(...shown))
      watching.shown = shown
    }
  })()
  return Object.assign(watching, {
    stop() {
      running = false
      return done
    },
  })
}

for (const [before, clientKinds] of [
  ['1.16.4', ['ours', '1.16.4']],
  ['1.8.7', ['ours']],
] as [Kind, Kind[]][]) {
  const skip = before === '1.8.7' && !LONG ? 'needs PROCONSUL_LONG_TESTS=1' : missing(before, ...clientKinds)
  suite(`${clientKinds.join(' and ')} client agents in a secured ${before} datacenter`, {
    skip,
    timeout: 500_000,
  }, () => {
    const all = secured()
    after(() => all.stop())
    const servers: SecuredAgent[] = []
    const clients: SecuredAgent[] = []
    const watches: Watching[] = []
    let settings: (who: string, names: object) => Promise<Record<string, unknown>>
    let token: Token
    let policy: string
    let newest = 0

    const backend = async (client: SecuredAgent) => {
      const { headers } = await client.request('GET', '/v1/health/service/web?index=1', undefined, token.SecretID)
      return headers['x-consul-query-backend']
    }
    /** Replaces the current instance with a new one. */
    async function replace(at: SecuredAgent): Promise<void> {
      const write = (path: string, body: unknown) =>
        all.until(`${path} is done`, async () => (await at.request('PUT', path, body)).status === 200)
      newest += 1
      const Service = { ID: String(newest), Service: 'web' }
      await write('/v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service })
      if (newest > 1) await write('/v1/catalog/deregister', { Node: 'n', ServiceID: String(newest - 1) })
      for (const [i, watching] of watches.entries()) {
        await all.until(`client ${i} shows ${newest}`, async () => watching.shown.join() === String(newest))
      }
    }

    test('return only what their token may read', async () => {
      const authority = await makeTestCa()
      settings = async (who, names) => {
        const pair = await authority.issue(names)
        const files = writeAll(join(all.folder, `tls-${who}`), { ca: authority.cert, cert: pair.cert, key: pair.key })
        const verify = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
        return { ca_file: files.ca, cert_file: files.cert, key_file: files.key, ...verify }
      }
      const serverSettings = await settings('servers', serverNames())
      for (const name of ['s0', 's1', 's2']) {
        servers.push(
          await all.start({ kind: before, name, server: true, expect: 3, lan: servers, settings: serverSettings }),
        )
      }
      const [first] = servers as [SecuredAgent]
      await all.until(
        'the management token works',
        async () => (await first.request('GET', '/v1/acl/tokens')).status === 200,
      )
      await all.until('writes are taken', async () => (await first.request('PUT', '/v1/kv/x', 'x')).status === 200)
      policy = (await first.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: 'web', Rules: RULES })).ID
      token = await first.must<Token>('PUT', '/v1/acl/token', { Policies: [{ ID: policy }] })
      for (const kind of clientKinds) {
        const names = { names: ['client.dc1.consul'] }
        const extra = { settings: await settings(`client-${kind}`, names), acl: { token_ttl: '1s', policy_ttl: '1s' } }
        clients.push(await all.start({ kind, name: `client-${kind}`, lan: servers, ...extra }))
      }
      await replace(first)
      await first.must('PUT', '/v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service: 'db' } })
      for (const client of clients) {
        const countInstances = async (service: string) => {
          const path = `/v1/health/service/${service}?index=1&wait=1s`
          const { status, body } = await client.request('GET', path, undefined, token.SecretID)
          return status === 200 && (JSON.parse(body) as unknown[]).length
        }
        await all.until(`${client.name} shows the service`, async () => (await countInstances('web')) === 1)
        assert.equal(await countInstances('db'), 0)
        assert.equal(await backend(client), before === '1.8.7' ? 'blocking-query' : 'streaming')
      }
    })

    test('return more once the token may read more', async () => {
      const [first] = servers as [SecuredAgent]
      const Rules = `${RULES} service "db" { policy = "read" }`
      await first.must('PUT', `/v1/acl/policy/${policy}`, { Name: 'web', Rules })
      // Consul's agent has been seen to keep its old view here, where only Consul's servers serve it.
      for (const client of clients.filter((_, n) => clientKinds[n] === 'ours')) {
        await all.until(`${client.name} shows the other service`, async () => {
          const { body } = await client.request(
            'GET',
            '/v1/health/service/db?index=1&wait=1s',
            undefined,
            token.SecretID,
          )
          return (JSON.parse(body) as unknown[]).length === 1
        })
      }
    })

    test('stay correct while the servers are replaced by Proconsul', async () => {
      for (const client of clients) watches.push(watch(client, token.SecretID))
      const ours: SecuredAgent[] = []
      const serverSettings = await settings('ours', serverNames())
      for (const name of ['t0', 't1', 't2']) {
        ours.push(
          await all.start({ kind: 'ours', name, server: true, expect: 0, lan: servers, settings: serverSettings }),
        )
        await replace(servers[0]!)
      }
      const voters = async () => {
        const path = '/v1/operator/raft/configuration?stale'
        const { Servers } = await ours[0]!.must<{ Servers: { Voter: boolean }[] }>('GET', path)
        return Servers.filter(({ Voter }) => Voter).length
      }
      await all.until('ours vote, too', async () => (await voters()) === 6)
      for (const [n, old] of servers.entries()) {
        await old.request('PUT', '/v1/agent/leave').catch(() => {})
        await old.agent.exited
        await replace(ours[0]!)
        await all.until(`${old.name} is removed`, async () => (await voters()) === 5 - n)
      }
      await replace(ours[1]!)
      for (const client of clients) {
        await all.until(`${client.name} uses streaming`, async () => (await backend(client)) === 'streaming')
      }
      await Promise.all(watches.map((watching) => watching.stop()))
      for (const [i, { violations }] of watches.entries()) assert.deepEqual(violations, [], clients[i]!.name)
    })

    test('reject a deleted token', async () => {
      const [server] = clients as [SecuredAgent]
      await server.must('DELETE', `/v1/acl/token/${token.AccessorID}`)
      for (const client of clients) {
        await all.until(`${client.name} refuses`, async () => {
          const { status } = await client.request(
            'GET',
            '/v1/health/service/web?index=1&wait=1s',
            undefined,
            token.SecretID,
          )
          return status === 403 || status === 500
        })
      }
    })
  })
}
