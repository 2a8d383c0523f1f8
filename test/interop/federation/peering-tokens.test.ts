/**
 * Tokens and their exchange between Proconsul and Consul 1.16.4, with default deny. One datacenter has servers and
 * client agents of both products, and is led by each in turn; the other runs Consul.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Peering } from '../../../src/api/endpoints/peering.ts'
import { decodePeeringToken, encodePeeringToken } from '../../../src/wire/json/peering-token.ts'
import { type Kind, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

suite('peering tokens in a mixed datacenter', { skip: missing('1.16.4'), timeout: 300_000 }, () => {
  const agents = secured()
  const common = { grpc: true, settings: { ...PATIENT_GOSSIP, connect: { enabled: true } } }
  const servers: SecuredAgent[] = []
  const clients: SecuredAgent[] = []
  let west: SecuredAgent
  let count = 0

  before(async () => {
    west = await agents.start({ ...common, kind: '1.16.4', name: 'west', server: true, datacenter: 'west' })
    for (const kind of ['ours', '1.16.4', 'ours', '1.16.4'] as Kind[]) {
      const lan = servers.slice(0, 1)
      servers.push(await agents.start({ ...common, kind, name: `s${servers.length}`, server: true, expect: 4, lan }))
    }
    for (const kind of ['ours', '1.16.4'] as Kind[]) {
      clients.push(await agents.start({ kind, name: `c${clients.length}`, lan: servers, settings: PATIENT_GOSSIP }))
    }
    for (const agent of [west, ...servers, ...clients]) {
      await agents.until(`${agent.name} serves`, async () => Boolean(await agent.must('GET', '/v1/connect/ca/roots')))
    }
  })
  after(() => agents.stop())

  async function elect(kind: Kind): Promise<void> {
    await agents.until(`${kind} leads`, async () => {
      const path = '/v1/operator/raft/configuration'
      const { Servers } = await servers[0]!.must<{ Servers: { Node: string; ID: string; Leader: boolean }[] }>(
        'GET',
        path,
      )
      const ofKind = Servers.filter(({ Node }) => servers.find(({ name }) => name === Node)!.kind === kind)
      if (ofKind.some(({ Leader }) => Leader)) return true
      await servers[0]!.must('POST', `/v1/operator/raft/transfer-leader?id=${ofKind[0]!.ID}`)
      return false
    })
  }

  async function generate(at: SecuredAgent, PeerName: string, only?: SecuredAgent): Promise<string> {
    const body = { PeerName, ...(only && { ServerExternalAddresses: [`127.0.0.1:${only.ports.grpcTls}`] }) }
    let token = ''
    // Consul fails until its leader has initialized the CA and registered the servers.
    await agents.until('a token', async () => {
      token = (await at.must<{ PeeringToken: string }>('POST', '/v1/peering/token', body)).PeeringToken
      return true
    })
    return token
  }

  const establish = (at: SecuredAgent, PeerName: string, PeeringToken: string) =>
    at.request('POST', '/v1/peering/establish', { PeerName, PeeringToken })

  /** Consul's servers get their certificates some time after an election. */
  async function established(at: SecuredAgent, name: string, token: string): Promise<void> {
    await agents.until(`${at.name} establishes ${name}`, async () => {
      const { status, body } = await establish(at, name, token)
      assert.deepEqual([status, body.trim()], [200, '{}'])
      return true
    })
  }

  for (const leader of ['ours', '1.16.4'] as const) {
    test(`under a leader of ${leader}, every agent generates tokens and every server exchanges them once`, async () => {
      await elect(leader)
      for (const [at, agent] of [...servers, ...clients].entries()) {
        const name = `accepted-${++count}`
        const token = await generate(agent, name, servers[at % servers.length])
        await established(west, name, token)
        const again = await establish(west, name, token)
        const refusal = 'a new peering token must be generated: invalid peering establishment secret'
        assert.deepEqual([again.status, again.body], [403, refusal], agent.name)
      }
    })

    test(`under a leader of ${leader}, every agent establishes, and refuses bad tokens with Consul's status`, async () => {
      const own = await generate(servers[0]!, `own-${++count}`)
      const { CA } = decodePeeringToken(own)
      const through = [...servers.slice(0, 2), ...clients]
      const untrusted = encodePeeringToken({ ...decodePeeringToken(await generate(west, `untrusted-${count}`)), CA })
      await Promise.all(
        through.map(async (agent) => {
          const name = `dialed-${++count}`
          const token = await generate(west, name)
          await established(agent, name, token)
          const { PeerID } = await agent.must<Peering>('GET', `/v1/peering/${name}`)
          assert.equal(PeerID, decodePeeringToken(token).PeerID)
          const statuses = []
          for (const bad of [token, 'junk', own, untrusted])
            statuses.push((await establish(agent, `${name}-b`, bad)).status)
          assert.deepEqual(statuses, [403, 500, 500, 503], agent.name)
          const denied = await agent.request('POST', '/v1/peering/token', { PeerName: 'denied' }, '')
          assert.equal(denied.status, 403, agent.name)
        }),
      )
    })

    test(`under a leader of ${leader}, every agent reads, lists and deletes peerings, and lists the exports`, async () => {
      const Name = `exporting-${++count}`
      await generate(servers[0]!, Name)
      await servers[0]!.must('PUT', '/v1/catalog/register', {
        Node: 'n',
        Address: '10.0.0.1',
        Service: { Service: 'db' },
      })
      const Services = ['*', 'web'].map((service) => ({ Name: service, Consumers: [{ Peer: Name }] }))
      await servers[0]!.must('PUT', '/v1/config', { Kind: 'exported-services', Name: 'default', Services })
      const path = `/v1/internal/ui/exported-services?peer=${Name}`
      const summaries = await clients[1]!.must<{ Name: string }[]>('GET', path)
      assert.deepEqual(
        summaries.map((summary) => summary.Name),
        ['db', 'web'],
      )
      const peering = await clients[1]!.must<Peering>('GET', `/v1/peering/${Name}`)
      for (const agent of [...servers, ...clients]) {
        assert.deepEqual(await agent.must('GET', path), summaries, agent.name)
        assert.deepEqual(await agent.must('GET', `/v1/peering/${Name}`), peering, agent.name)
        assert.ok(
          (await agent.must<Peering[]>('GET', '/v1/peerings')).some(({ ID }) => ID === peering.ID),
          agent.name,
        )
        await generate(agent, `${Name}-${agent.name}`)
        await agent.must('DELETE', `/v1/peering/${Name}-${agent.name}`)
        await agents.until('it is gone', async () => {
          return (await agent.request('GET', `/v1/peering/${Name}-${agent.name}`)).status === 404
        })
        if (agent.kind !== 'ours') continue
        const resolved = ['db', 'web'].map((Service) => ({ Service, Consumers: { Peers: [Name] } }))
        assert.deepEqual(await agent.must('GET', '/v1/exported-services'), resolved, agent.name)
        assert.equal((await agent.request('GET', '/v1/imported-services', undefined, '')).status, 403, agent.name)
        assert.equal((await agent.request('GET', '/v1/exported-services', undefined, '')).status, 403, agent.name)
      }
    })
  }
})

test('no peering is created while a server would crash on it', { skip: missing('1.8.7') }, async (t) => {
  const agents = secured()
  t.after(() => agents.stop())
  const ours = await agents.start({ kind: 'ours', name: 'ours', server: true, grpc: true, settings: PATIENT_GOSSIP })
  await agents.start({ kind: '1.8.7', name: 'old', server: true, expect: 0, lan: [ours], settings: PATIENT_GOSSIP })
  await agents.until('it has joined', async () => (await ours.must<unknown[]>('GET', '/v1/agent/members')).length === 2)
  const bodies = { token: { PeerName: 'a' }, establish: { PeerName: 'a', PeeringToken: 'x' } }
  for (const [action, body] of Object.entries(bodies)) {
    const { status, body: text } = await ours.request('POST', `/v1/peering/${action}`, body)
    assert.equal(status, 500)
    assert.match(text, /^cluster peerings cannot be used yet: server "old" runs Consul 1\.8\.7/)
  }
})
