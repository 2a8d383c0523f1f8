/**
 * Replaces the servers of a peered Consul 1.16.4 cluster with Proconsul one at a time, and then back, without peering
 * again. The cluster accepts one peering and dials another. After each step the new server takes the leadership, and
 * changes must cross both peerings in both directions. Imports that did not change must never be rewritten or removed.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { type PeerKind, peeringLab } from '../../support/peering.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

interface RaftServer {
  ID: string
  Node: string
  Voter: boolean
  Leader: boolean
}

const lab = peeringLab()
after(() => lab.stop())

test('a peered Consul cluster is replaced server by server, and back', {
  skip: NO_CONSUL_1_16,
  timeout: 900_000,
}, async (t) => {
  const [hub, dialer, acceptor] = await Promise.all([
    lab.cluster('hub', { servers: ['1.16.4', '1.16.4', '1.16.4'], clients: ['1.16.4'] }),
    lab.cluster('dialer', { servers: ['1.16.4'] }),
    lab.cluster('acceptor', { servers: ['1.16.4'] }),
  ])
  await lab.peer(hub, dialer)
  await lab.peer(acceptor, hub)
  const directions = [dialer, acceptor].flatMap((peer) => [[hub, peer] as const, [peer, hub] as const])
  const Consumers = [{ Peer: 'dialer' }, { Peer: 'acceptor' }]
  await hub.must('PUT', '/v1/config', {
    Kind: 'exported-services',
    Name: 'default',
    Services: [{ Name: '*', Consumers }],
  })
  for (const peer of [dialer, acceptor]) await peer.export(hub, ['web', 'steady'])
  for (const cluster of [hub, dialer, acceptor])
    await cluster.register('steady', 'steady-1', 'passing', { Tags: ['a'], Meta: { b: 'c' } })
  for (const [at, from] of directions) await lab.untilImported(at, from, 'steady', ['steady-1'])

  const unchanging = () =>
    Promise.all(
      directions.map(async ([at, from]) => {
        const path = `/v1/health/service/steady?peer=${from.name}`
        return [(await at.peering(from))?.ID, await at.must('GET', path)]
      }),
    )
  const before = await unchanging()
  const instances: string[] = []

  async function replace(n: number, kind: PeerKind): Promise<void> {
    const fresh = await hub.replace(hub.servers[n]!, kind)
    await lab.until(`${fresh.name} (${kind}) leads`, async () => {
      const { Servers } = await fresh.must<{ Servers: RaftServer[] }>('GET', '/v1/operator/raft/configuration')
      const own = Servers.find(({ Node, Voter }) => Node === fresh.name && Voter)
      if (own?.Leader === false) await fresh.must('POST', `/v1/operator/raft/transfer-leader?id=${own.ID}`)
      return own?.Leader === true && Servers.filter(({ Voter }) => Voter).length === 3
    })
    const startedAt = Date.now()
    instances.push(`web-${instances.length}`)
    for (const cluster of [hub, dialer, acceptor]) await cluster.register('web', instances.at(-1)!)
    const times = directions.map(async ([at, from]) => {
      // A Consul dialer's pauses grow to over a minute, and are never reset.
      await lab.untilImported(at, from, 'web', instances).catch(() => lab.untilImported(at, from, 'web', instances))
      await lab.untilState(at, from, 'ACTIVE')
      return `${from.name} to ${at.name} ${Date.now() - startedAt} ms`
    })
    t.diagnostic(`${fresh.name} runs ${kind}: ${(await Promise.all(times)).join(', ')}`)
    const current = await unchanging()
    if (!isDeepStrictEqual(current, before)) {
      for (const { name, agent } of hub.servers)
        console.error(
          name,
          agent
            .output()
            .match(/.*(peering|leadership).*/g)
            ?.join('\n'),
        )
    }
    assert.deepEqual(current, before)
  }

  for (const kind of ['ours', '1.16.4'] as const) for (const n of hub.servers.keys()) await replace(n, kind)
})
