/**
 * Tokens and their exchange between Proconsul and Consul 1.16.4, with default deny. One datacenter has servers and client
 * agents of both products, and is led by each in turn; the other runs Consul.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Peering } from '../../../src/api/peering.ts'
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
  }
})
