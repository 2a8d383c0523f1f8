/**
 * The leader is killed during joins, renewals and each step of both rotations, at default timing, while a client agent
 * writes keys and answers DNS queries. Certificates last 20 seconds, so they are renewed throughout.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { joinThrough } from '../../../src/agent/enrollment/servers.ts'
import { withAnyServer } from '../../../src/cli/cluster/contact.ts'
import { EnrolledCluster, type Machine } from '../../support/enrolled.ts'
import { host, joiner } from '../../support/joiner.ts'

suite('an enrolled cluster whose leader is killed', { timeout: 1_800_000 }, () => {
  const cluster = new EnrolledCluster('proconsul { enrollment { certificate_ttl = "20s" } }')
  let client: Machine
  let servers: Machine[]

  async function restart(server: Machine): Promise<void> {
    await server.kill()
    await cluster.leader()
    await server.start()
    await cluster.voters(3)
  }

  /** A write that an election outlasts fails as it does in any cluster. Nothing else may. */
  async function underLoad(work: () => Promise<void>): Promise<void> {
    const stop = cluster.load(client)
    await work()
    const { rounds, failures } = await stop()
    assert.ok(rounds > 0)
    assert.deepEqual(
      failures.filter((failure) => !/^write: .*(No cluster leader|leadership lost)/.test(failure)),
      [],
    )
  }

  before(async () => {
    servers = [await cluster.init(), await cluster.add('server-2', 'server'), await cluster.add('server-3', 'server')]
    await cluster.voters(3)
    client = await cluster.add('web-1', 'client')
  })
  after(() => cluster.stop())

  test('renewals alone fail no request, and replace the key', async () => {
    const stop = cluster.load(client)
    const keysOf = () =>
      Promise.all(servers.map(async (each) => (await each.certificate()).publicKey.export({ format: 'jwk' }).x))
    for (let renewals = 0; renewals < 3; renewals++) {
      const before = await keysOf()
      await cluster.until('a renewal', async () => (await keysOf()).every((key, at) => key !== before[at]))
    }
    assert.deepEqual((await stop()).failures, [])
  })

  test('during a renewal', () =>
    underLoad(async () => {
      const leader = await cluster.leader()
      const renewals = () => leader.process!.output().split("renewed this server's certificate").length
      const before = renewals()
      // The line is logged before the certificate is applied and saved.
      await new Promise<void>((done) => leader.process!.child.stdout!.on('data', () => renewals() > before && done()))
      await restart(leader)
    }))

  test('during joins: each machine uses the token once, and has its ACL tokens', () =>
    underLoad(async () => {
      const [ROUNDS, JOINS] = [3, 40]
      const token = await cluster.joinToken({ UsesMax: ROUNDS * JOINS })
      const addresses = servers.map((each) => each.rpcAddress)
      for (let round = 0; round < ROUNDS; round++) {
        const leader = await cluster.leader()
        const names = Array.from({ length: JOINS }, (_, n) => `node-${round}-${n}`)
        const joiners = await Promise.all(names.map((name) => joiner(leader.rpcAddress, token, name)))
        const joins = joiners.map(({ calls, request }) =>
          withAnyServer(
            { host, servers: addresses, timeoutMs: 120_000 },
            () => {},
            (address) => joinThrough(calls, address, request),
          ),
        )
        // The leader serves them one after the other, so the kill hits one of the writes of a later join.
        await Promise.race(joins)
        await sleep(round * 7)
        await Promise.all([restart(leader), ...joins])
      }
      const { Nodes } = await cluster.api().enrollment.nodes()
      assert.equal(Nodes.length, 4 + ROUNDS * JOINS)
      const aclTokens: { Description: string }[] = JSON.parse(
        (await cluster.http(client, 'GET', '/v1/acl/tokens')).body,
      )
      assert.equal(aclTokens.filter(({ Description }) => /enrolled node/.test(Description)).length, 2 * Nodes.length)
    }))

  for (const kind of ['gossip', 'ca'] as const) {
    test(`in each step of a rotation of the ${kind}`, () =>
      underLoad(async () => {
        const secretOf = (machine: Machine) => (kind === 'ca' ? machine.state().Trust.Roots : machine.keyring())
        const [old] = secretOf(client)
        let After = 0
        for (const step of [`${kind}-add`, `${kind}-use`, `${kind}-retire`]) {
          await cluster.until(step, async () => {
            const progress = await cluster.api(client).enrollment.rotate({ Kind: kind, After })
            After = progress.Version
            return progress.Step === step
          })
          await restart(await cluster.leader())
        }
        const { code, stderr } = await cluster.command(client, 'cluster', 'rotate', `-${kind}`)
        assert.equal(code, 0, stderr)
        assert.equal(secretOf(client).length, 1)
        assert.notEqual(secretOf(client)[0], old)
        for (const server of servers) assert.deepEqual(secretOf(server), secretOf(client))
      }))
  }

  test('the command itself outlasts an election', async () => {
    const rotation = cluster.command(client, 'cluster', 'rotate', '-ca')
    await cluster.until('the second step', async () => client.state().Trust.Step !== 'idle')
    await restart(await cluster.leader())
    const { code, stderr } = await rotation
    assert.equal(code, 0, stderr)
  })
})
