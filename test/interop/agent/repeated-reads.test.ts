/**
 * Repeated default and consistent reads, which Proconsul agents share and revalidate, equal the leader's own after
 * writes, ACL changes, a restore and an election: through a client agent and at a follower, with Consul and the
 * previous release on either side.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { previousReleaseMissing, unpackPreviousRelease } from '../../support/previous-release.ts'
import { type Kind, MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'

type Version = Kind | 'previous'

const PATHS = [
  'kv/app/color?raw',
  'kv/app/color?consistent',
  'kv/app/?recurse',
  'kv/app/?keys',
  'kv/app/missing',
  'health/service/web',
  'health/service/web?passing&consistent',
  'health/checks/web',
  'catalog/service/web',
  'catalog/services',
  'catalog/node/n1',
]
const HEADERS = ['x-consul-index', 'x-consul-knownleader', 'x-consul-results-filtered-by-acls']
const rulesFor = (nodes: string) =>
  `key_prefix "app/" { policy = "read" } service "web" { policy = "read" } node_prefix "${nodes}" { policy = "read" }`

/** The first server leads. Any others are followers. */
const TOPOLOGIES: { servers: Version[]; client: Version }[] = [
  { servers: ['ours', 'ours', 'ours'], client: 'ours' },
  { servers: ['1.16.4', 'ours'], client: 'ours' },
  { servers: ['1.8.7', 'ours'], client: 'ours' },
  { servers: ['previous', 'ours'], client: 'ours' },
  { servers: ['ours', '1.16.4'], client: '1.16.4' },
  // A 1.8.7 server cannot apply the log of a cluster that was started without one.
  { servers: ['ours'], client: '1.8.7' },
  { servers: ['ours', 'previous'], client: 'previous' },
]

for (const { servers, client } of TOPOLOGIES) {
  const versions = [...servers, client]
  const skip =
    missing(...versions.filter((each) => each !== 'previous')) ||
    (versions.includes('previous') && previousReleaseMissing())

  test(`servers ${servers.join(', ')}; client agent ${client}`, { skip, timeout: 240_000 }, async (t) => {
    const cluster = secured()
    t.after(() => cluster.stop())
    const previous = versions.includes('previous') ? unpackPreviousRelease(join(cluster.folder, 'previous')) : ''
    const agents: SecuredAgent[] = []
    for (const [n, version] of versions.entries()) {
      const agent = await cluster.start({
        ...(version === 'previous' ? { kind: 'ours', command: previous } : { kind: version }),
        name: `a${n}`,
        server: n < servers.length,
        expect: n === 0 ? 1 : 0,
        lan: agents.slice(0, 1),
      })
      agents.push(agent)
      await cluster.until(`a${n} has registered`, async () => {
        return (await agent.must<unknown[]>('GET', '/v1/catalog/nodes')).length === n + 1
      })
    }
    let leader = agents[0]!
    await cluster.until('all servers vote', async () => {
      const { Servers } = await leader.must<{ Servers: { Voter: boolean }[] }>('GET', '/v1/operator/raft/configuration')
      return Servers.filter(({ Voter }) => Voter).length === servers.length
    })

    const policy = await leader.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: 'p', Rules: rulesFor('n') })
    const token = await leader.must<{ AccessorID: string; SecretID: string }>('PUT', '/v1/acl/token', {
      Policies: [{ ID: policy.ID }],
    })

    async function write(color: string, Status: string): Promise<void> {
      await leader.must('PUT', '/v1/kv/app/color', color)
      for (const Node of ['n1', 'n2']) {
        const Check = { Name: 'c', ServiceID: 'web', Status }
        const Service = { Service: 'web', Tags: [color] }
        await leader.must('PUT', '/v1/catalog/register', { Node, Address: '10.0.0.1', Service, Check })
      }
    }

    async function read(agent: SecuredAgent, path: string) {
      const { status, headers, body } = await agent.request('GET', `/v1/${path}`, undefined, token.SecretID)
      return { status, headers: HEADERS.map((name) => headers[name]), body }
    }

    /**
     * The third round of a read is the first that can be answered as unchanged. Versions differ in their JSON, so each
     * agent is compared with itself, by a first read with an argument that has no effect.
     */
    let fresh = 0
    async function expectFresh(color: string, instances: number): Promise<void> {
      for (const agent of agents.filter((each) => each !== leader)) {
        for (const path of PATHS) {
          const readFresh = () => read(agent, `${path}${path.includes('?') ? '&' : '?'}wait=${++fresh}s`)
          let expected = await readFresh()
          for (let round = 0; round < 3; round++) {
            const responses = await Promise.all([read(agent, path), read(agent, path)])
            // The leader also writes by itself, such as the failed check of a killed server. A response that differs
            // must therefore equal a fresh read that follows it.
            const changed = responses.filter((response) => !isDeepStrictEqual(response, expected))
            if (changed.length > 0) expected = await readFresh()
            for (const response of changed) assert.deepEqual(response, expected, `${agent.name}: ${path}`)
          }
        }
        assert.equal((await read(agent, 'kv/app/color?raw')).body, color)
        const found: { Service: { Tags: string[] } }[] = JSON.parse((await read(agent, 'health/service/web')).body)
        assert.deepEqual(
          found.map(({ Service }) => Service.Tags[0]),
          Array(instances).fill(color),
        )
      }
    }

    await write('red', 'passing')
    await expectFresh('red', 2)
    const snapshot = `http://127.0.0.1:${leader.ports.http}/v1/snapshot`
    const headers = { 'X-Consul-Token': MANAGEMENT }
    const archive = await (await fetch(snapshot, { headers })).arrayBuffer()

    await write('blue', 'critical')
    await expectFresh('blue', 2)

    await leader.must('PUT', `/v1/acl/policy/${policy.ID}`, { Name: 'p', Rules: rulesFor('n1') })
    await expectFresh('blue', 1)

    assert.equal((await fetch(snapshot, { method: 'PUT', headers, body: archive })).status, 200)
    await cluster.until('the restore has ended', async () => {
      return JSON.parse((await read(leader, 'health/service/web')).body).length === 2
    })
    await expectFresh('red', 2)

    if (servers.length === 3) {
      await agents.shift()!.agent.kill()
      leader = agents[0]!
      await cluster.until('a new leader', () => write('green', 'passing').then(() => true))
      await expectFresh('green', 2)
    }

    await leader.must('DELETE', `/v1/acl/token/${token.AccessorID}`)
    for (const agent of agents) assert.equal((await read(agent, 'health/service/web')).status, 403)
  })
}
