/** What an enrolled leader keeps up by itself: revocations, short-lived nodes, and the DNS policy. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { nodeTokenAccessor } from '../../../src/model/cluster/enrollment-rows.ts'
import { EnrolledCluster, type Machine } from '../../support/enrolled.ts'
import { joiner } from '../../support/joiner.ts'

const MACHINES = Number(process.env.PROCONSUL_SHORT_LIVED_MACHINES ?? 50)

/** Adds so many removals and revocations to the files of a stopped server. */
function addToLedger(server: Machine, length: number): void {
  const state = server.state()
  const ids = Array.from({ length }, (_, i) => String(i))
  state.RemovedHashes.push(...ids)
  state.EndedTokens.push(...ids.map((ID) => ({ ID, ExpiresAt: '2999-01-01T00:00:00.000Z', IsRevoked: true })))
  server.write('cluster/state.json', JSON.stringify(state))
}

suite('upkeep of an enrolled cluster', { timeout: 1_800_000 }, () => {
  const cluster = new EnrolledCluster()
  const snapshot = join(cluster.root, 'backup.snap')
  let server: Machine

  const run = (...args: string[]) => cluster.must(server, ...args)
  const joinAs = async (name: string, token: string) => (await joiner(server.rpcAddress, token, name)).join()
  const hasTokens = async (name: string) => (await cluster.http(server, 'GET', '/v1/acl/tokens')).body.includes(name)
  const losesTokens = (name: string) => cluster.until(`the end of ${name}`, async () => !(await hasTokens(name)))

  before(async () => {
    server = await cluster.init()
  })
  after(() => cluster.stop())

  /** @param later how many more removals and revocations there are before the restore */
  async function checkRestore(later: number): Promise<void> {
    const [revoked, spent, valid] = [await cluster.joinToken(), await cluster.joinToken(), await cluster.joinToken()]
    await joinAs(`removed-${later}`, await cluster.joinToken({ Role: 'server' }))
    await run('snapshot', 'save', snapshot)
    await run('cluster', 'token', 'revoke', revoked)
    await joinAs(`spender-${later}`, spent)
    assert.match(await run('cluster', 'remove', `removed-${later}`), /hostile server: only consul cluster rotate -ca/)
    await server.process!.kill('SIGTERM')
    addToLedger(server, later)
    await server.start()
    await run('snapshot', 'restore', snapshot)
    await assert.rejects(joinAs(`late-${later}`, revoked), /revoked/)
    await assert.rejects(joinAs(`late-${later}`, spent), /spent/)
    await joinAs(`late-${later}`, valid)
    await losesTokens(`removed-${later}`)
  }

  test("a restore brings back no revoked or spent join token, and no removed node's ACL tokens", () => checkRestore(0))

  test('a short-lived name is free for its own token once it has left, and its former owner is not removed', async () => {
    const token = await run('cluster', 'token', 'create', '-uses=9', '-expire-after=1h')
    const former = await cluster.enroll('scaled', token, server)
    await assert.rejects(joinAs('scaled', token), /running agent/)
    await former.process!.kill('SIGTERM')
    await assert.rejects(joinAs('scaled', await cluster.joinToken({ ExpireAfter: '1h' })), /not running/)
    await joinAs('scaled', token)
    await assert.rejects(joinAs('scaled', token), /not running/)
    await assert.rejects(cluster.refresh(server, former.state().Claim), /another machine has taken its name/)
  })

  test('a machine that hung until its record expired returns, while its spent join token is not revoked', async () => {
    // The record must outlast the pause between two requests for a certificate.
    const token = await cluster.joinToken({ ExpireAfter: '5s' })
    const machine = await cluster.enroll('paused', token, server)
    machine.process!.child.kill('SIGSTOP')
    await losesTokens('paused').finally(() => machine.process!.child.kill('SIGCONT'))
    await cluster.registered(machine)
    await cluster.resolves(machine, 'paused.node.consul')
    await machine.process!.kill('SIGTERM')
    await losesTokens('paused')
    await run('cluster', 'token', 'revoke', token)
    await assert.rejects(cluster.refresh(server, machine.state().Claim), /does not know this node/)
  })

  test('a machine that loses its record while it waits for its certificate starts', async () => {
    const token = await cluster.joinToken()
    await run('snapshot', 'save', snapshot)
    const machine = await cluster.machine('waiting')
    assert.equal((await machine.join(token, server)).code, 0)
    // A token without permissions holds the agent between its first refresh and its certificate.
    const path = `/v1/acl/token/${nodeTokenAccessor('agent', 'waiting')}`
    assert.equal((await cluster.http(server, 'PUT', path, '{"Local": true}')).status, 200)
    const agent = machine.launch()
    await agent.printed(/Sign RPC failed.*Permission denied/)
    await run('snapshot', 'restore', snapshot)
    await agent.printed(/Consul agent running!/)
    await cluster.registered(machine)
    await agent.kill('SIGTERM')
  })

  test('short-lived machines leave nothing behind', async () => {
    const token = await cluster.joinToken({ ExpireAfter: '1s', UsesMax: MACHINES + 1 })
    async function state() {
      await run('snapshot', 'save', snapshot)
      const counts = (await run('snapshot', 'inspect', snapshot)).match(/(ACLToken|SystemMetadata) +\d+/g)
      assert.equal(counts?.length, 2)
      return [counts, server.read('cluster/state.json').length]
    }
    const atStart = await state()
    for (let n = 0; n < MACHINES; n++) await joinAs(`brief-${n}`, token)
    await losesTokens('brief-')
    assert.deepEqual(await state(), atStart)
  })

  test('DNS works again after its policy was replaced or deleted, with the narrowed rules', async () => {
    const [name, rules] = ['-name=enrolled-agent-dns', 'node_prefix "" { policy = "read" }']
    const narrowed = `/v1/acl/token/${nodeTokenAccessor('dns', 'late-0')}`
    await cluster.http(
      server,
      'PUT',
      narrowed,
      '{"Local": true, "Description": "DNS token of the enrolled node late-0"}',
    )
    await run('acl', 'policy', 'delete', name)
    await run('acl', 'policy', 'create', name, `-rules=${rules}`)
    await cluster.resolves(server, 'server-1.node.consul')
    await run('acl', 'policy', 'delete', name)
    await cluster.resolves(server, 'server-1.node.consul')
    assert.equal(JSON.parse(await run('acl', 'policy', 'read', name, '-format=json')).Rules, rules)
    assert.equal(JSON.parse((await cluster.http(server, 'GET', narrowed)).body).Policies, undefined)
  })

  test('a restore undoes no removal or revocation that thousands have followed', () => checkRestore(10_000))
})

test("a gossip rotation warns of a removed server for as long as that has the CA's key", async (t) => {
  const cluster = new EnrolledCluster()
  t.after(() => cluster.stop())
  const server = await cluster.init()
  await (await joiner(server.rpcAddress, await cluster.joinToken({ Role: 'server' }), 'former')).join()
  await cluster.must(server, 'cluster', 'remove', 'former')
  const warnings = async (kind: string) => (await cluster.command(server, 'cluster', 'rotate', kind)).stderr
  assert.match(await warnings('-gossip'), /dc1\/former.*rotate -ca/s)
  assert.deepEqual([await warnings('-ca'), await warnings('-gossip')], ['', ''])
})
