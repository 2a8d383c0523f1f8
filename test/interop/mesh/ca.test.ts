/**
 * Consul servers in the same cluster use the root CA that a Proconsul leader created: a later Consul leader keeps it
 * and signs leaf certificates with its key.
 */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, before, suite, test } from 'node:test'
import { type Quorum, type QuorumServer, RESPONSE_TIMEOUT_MS, startQuorum } from '../../support/quorum.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

/** Consul 1.8 cannot join, since it does not know the mesh commands of a Proconsul leader. */
const real = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16

interface Roots {
  ActiveRootID: string
  Roots: { ID: string; RootCert: string }[]
}

suite('a root CA shared with Consul servers', { skip, timeout: 400_000 }, () => {
  let quorum: Quorum
  before(async () => {
    const settings = { connect: { enabled: true }, autopilot: { server_stabilization_time: '0s' } }
    quorum = await startQuorum(['ours', 'ours', 'ours'], { settings, real })
  })
  after(() => quorum?.stop())

  const rootsAt = async (server: QuorumServer) => {
    const { status, body } = await server.ask('GET', '/v1/connect/ca/roots?stale', undefined, RESPONSE_TIMEOUT_MS)
    return status === 200 ? (JSON.parse(body) as Roots) : undefined
  }

  async function sameRoot(): Promise<Roots> {
    let found: (Roots | undefined)[] = []
    await quorum.until('all name one root', async () => {
      found = await Promise.all(quorum.servers.filter(({ up }) => up).map(rootsAt))
      return found.every((each) => each?.ActiveRootID && each.ActiveRootID === found[0]?.ActiveRootID)
    })
    return found[0]!
  }

  /** Retry the transfer: a Consul server drops TimeoutNow if a heartbeat arrives just then, and another server wins. */
  async function transferTo(name: string): Promise<void> {
    await quorum.until(`${name} leads`, async () => {
      const leader = await quorum.leader()
      if (leader.name === name) return true
      const { body } = await leader.ask('GET', '/v1/operator/raft/configuration')
      const { Servers } = JSON.parse(body) as { Servers: { ID: string; Node: string }[] }
      const id = Servers.find(({ Node }) => Node === name)!.ID
      const response = await leader.ask('POST', `/v1/operator/raft/transfer-leader?id=${id}`)
      assert.equal(response.status, 200, response.body)
      return false
    })
  }

  test('a Consul leader keeps the root that Proconsul created', async () => {
    const { ActiveRootID, Roots } = await sameRoot()
    const real = quorum.add('real', 'real')
    real.start()
    await quorum.until('it may vote', async () => {
      const { body } = await quorum.servers[0]!.ask('GET', '/v1/operator/raft/configuration')
      return (JSON.parse(body) as { Servers: { Voter: boolean }[] }).Servers.filter(({ Voter }) => Voter).length === 4
    })
    await transferTo('real')
    assert.equal((await sameRoot()).ActiveRootID, ActiveRootID)
    const askForLeaf = () => real.ask('GET', '/v1/agent/connect/ca/leaf/web')
    // A new leader initializes its CA only after it has won the election.
    await quorum.until('it signs certificates', async () => (await askForLeaf()).status === 200)
    const { status, body } = await askForLeaf()
    assert.equal(status, 200, body)
    const leaf = new X509Certificate((JSON.parse(body) as { CertPEM: string }).CertPEM)
    assert.ok(leaf.verify(new X509Certificate(Roots[0]!.RootCert).publicKey))
    await real.kill()
    assert.equal((await quorum.leader()).kind, 'ours')
    assert.equal((await sameRoot()).ActiveRootID, ActiveRootID)
  })
})
