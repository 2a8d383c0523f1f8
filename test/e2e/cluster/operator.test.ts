/** Operator RPCs, which any server forwards to the leader. */
import assert from 'node:assert/strict'
import { connect as connectHttp2 } from 'node:http2'
import { connect } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { withGrpcMethods } from '../../../src/agent/network/rpc/grpc-calls.ts'
import { type Pool, UnknownMethod } from '../../../src/agent/network/rpc/pool.ts'
import { makeLog } from '../../../src/base/logging/log.ts'
import { nodeHost } from '../../../src/host/node.ts'
import { type Cluster, type Member, startCluster } from '../../support/servers.ts'

suite('operator RPCs', { timeout: 200_000 }, () => {
  let cluster: Cluster
  before(async () => {
    cluster = await startCluster(3, { disk: false })
    const [first, ...others] = cluster.members
    const address = first!.running!.backend.self.members('lan')[0]!
    for (const other of others) await other.running!.backend.self.join(`127.0.0.1:${address.Port}`, 'lan')
    await cluster.leader()
  })
  after(() => cluster.stop())

  const follower = async () => {
    const leader = await cluster.leader()
    return cluster.members.find((member) => member !== leader)!
  }

  /** Retries, because a transfer times out if a server stalls. */
  async function transferTo(next: Member, through: Member): Promise<void> {
    await cluster.until('the named server leads', async () => {
      if (next.leads()) return true
      const reply = await through.call('Operator.TransferLeader', { ID: next.id }).catch(() => undefined)
      if (reply !== undefined) assert.deepEqual(reply, { Success: true })
      return false
    })
  }

  /** Repeats a transfer until one reports success, and its target leads. */
  async function transferWith(attempt: (target: Member) => Promise<void>): Promise<void> {
    await cluster.until('a transfer succeeds', async () => {
      const target = await follower()
      const succeeded = await attempt(target).then(
        () => true,
        () => false,
      )
      return succeeded && (await cluster.leader()) === target
    })
  }

  test('autopilot state lists every server, and the Raft configuration has their last indexes', async () => {
    const server = await follower()
    await cluster.until('all servers are healthy', async () => {
      const state = await server.call('Operator.AutopilotState', {}).catch(() => undefined)
      return state?.Healthy === true && Object.keys(state.Servers ?? {}).length === 3
    })
    const { Leader, Voters, Servers } = await server.call('Operator.AutopilotState', {})
    const leader = await cluster.leader()
    assert.deepEqual([Leader, Voters![0], Voters!.length], [leader.id, leader.id, 3])
    assert.deepEqual(
      Object.values(Servers!)
        .map(({ Server }) => Server.Name)
        .sort(),
      ['server-1', 'server-2', 'server-3'],
    )
    const { Servers: peers } = await server.call('Operator.RaftGetConfiguration', {})
    assert.equal(peers!.length, 3)
    for (const { LastIndex } of peers!) assert.ok(LastIndex! > 0)
  })

  test('usage counts the catalog', async () => {
    const { Usage, Index } = await (await follower()).call('Operator.Usage', { Datacenter: 'dc1', Global: true })
    assert.deepEqual(Object.keys(Usage), ['dc1'])
    assert.ok(Index > 0)
    assert.ok(Usage.dc1!.Nodes >= 1)
  })

  test('any server can transfer leadership to the named one', async () => {
    const server = await follower()
    const before = await cluster.leader()
    const next = cluster.members.find((member) => member !== before && member !== server)!
    await assert.rejects(
      server.call('Operator.TransferLeader', { ID: 'nobody' }),
      /Could not find address for server id nobody/,
    )
    await assert.rejects(
      server.call('Operator.TransferLeader', { ID: before.id }),
      /cannot transfer leadership to itself/,
    )
    await transferTo(next, server)
  })

  test("a new leader's first health report and state list every server", async () => {
    const next = await follower()
    await transferTo(next, next)
    const [health, state, configuration] = await Promise.all([
      next.call('Operator.ServerHealth', {}),
      next.call('Operator.AutopilotState', {}),
      next.call('Operator.RaftGetConfiguration', {}),
    ])
    const names = ['server-1', 'server-2', 'server-3']
    assert.deepEqual(health.Servers?.map(({ Name }) => Name).sort(), names)
    assert.equal(Object.keys(state.Servers!).length, names.length)
    assert.ok(configuration.Servers!.find(({ Leader }) => Leader)!.LastIndex! > 0)
  })

  test("OperatorService.TransferLeader, as Consul's agents call it, is forwarded to the leader", async () => {
    await transferWith(async (target) => {
      const session = connectHttp2('http://consul', {
        createConnection() {
          const socket = connect(Number(target.address.split(':')[1]), '127.0.0.1')
          socket.write(Uint8Array.of(8))
          return socket
        },
      })
      try {
        const stream = session.request({
          ':method': 'POST',
          'content-type': 'application/grpc',
          te: 'trailers',
          ':path': '/hashicorp.consul.internal.operator.OperatorService/TransferLeader',
        })
        stream.end(Buffer.concat([Buffer.of(0, 0, 0, 0, 38, 0x0a, 36), Buffer.from(target.id)]))
        assert.deepEqual([...(await buffer(stream))], [0, 0, 0, 0, 2, 0x08, 1])
      } finally {
        session.destroy()
      }
    })
  })

  test('a server that lacks the RPC method, like Consul, is called over gRPC', async () => {
    const withoutMethod = { call: () => Promise.reject(new UnknownMethod('refused')), stop() {} } as unknown as Pool
    const pool = withGrpcMethods(
      withoutMethod,
      nodeHost(
        makeLog(
          'test',
          () => {},
          () => 'error',
        ),
      ),
    )
    await transferWith(async (target) => {
      const reply = await pool.call(target.address, 'Operator.TransferLeader', { ID: target.id })
      assert.equal(reply.Success, true)
    })
  })
})
