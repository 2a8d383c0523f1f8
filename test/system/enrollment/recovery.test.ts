/** An enrolled cluster recovers by itself from expired certificates, missed rotations, lost data and restores. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { cpSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { EnrolledCluster, type Machine } from '../../support/enrolled.ts'

const SETTINGS = 'performance { raft_multiplier = 2 }\nproconsul { enrollment { certificate_ttl = "12s" } }'

suite('recovery of an enrolled cluster', { timeout: 1_800_000 }, () => {
  const cluster = new EnrolledCluster(SETTINGS)
  let client: Machine
  let servers: Machine[]

  async function rotate(...flags: string[]): Promise<string> {
    const { code, stdout, stderr } = await cluster.command(servers[1]!, 'cluster', 'rotate', ...flags)
    assert.equal(code, 0, stderr)
    return stdout
  }

  const works = (machine: Machine) =>
    cluster.until(`a write through ${machine.name}`, async () => {
      return (await cluster.http(machine, 'PUT', '/v1/kv/probe', 'x')).status === 200
    })

  const isCurrent = (machine: Machine) =>
    cluster.until(`${machine.name} to be current`, async () => {
      const { Nodes } = await cluster.api(servers[1]).enrollment.nodes()
      return Nodes.some(({ Node, Status, IsCurrent }) => Node === machine.name && Status === 'alive' && IsCurrent)
    })

  before(async () => {
    servers = [await cluster.init(), await cluster.add('server-2', 'server'), await cluster.add('server-3', 'server')]
    await cluster.voters(3)
    client = await cluster.add('web-1', 'client')
  })
  after(() => cluster.stop())

  test('after all certificates have expired while it was off', async () => {
    await Promise.all(cluster.machines.map((each) => each.kill()))
    const hasExpired = (server: Machine) =>
      Date.parse(new X509Certificate(server.read('cluster/agent.pem')).validTo) < Date.now()
    await cluster.until('the expiry', async () => servers.every(hasExpired))
    await Promise.all(cluster.machines.map((each) => each.start()))
    await works(client)
    await cluster.voters(3)
  })

  test('a server that waits for its first log entry does not keep joining the servers that it gossips with', async () => {
    const emptied = servers[2]!
    await Promise.all(servers.map((each) => each.kill()))
    rmSync(join(emptied.dataDir, 'raft'), { recursive: true })
    await Promise.all(servers.map((each) => each.start()))
    await works(emptied)
    await cluster.voters(3)
    const sinceLastServer = emptied.process!.output().split('lan: serf: EventMemberJoin: server-').at(-1)!
    const joins = sinceLastServer.match(/\(LAN\) joining/g) ?? []
    assert.ok(joins.length <= 1, `${joins.length} joins, where only retry_join may make one`)
  })

  test('a server that was off for two rotations of each kind catches up, also if the quorum needs it', async () => {
    const [sleeper, second, third] = servers as [Machine, Machine, Machine]
    await cluster
      .api()
      .operator.setAutopilot({ ...(await cluster.api().operator.autopilot()), CleanupDeadServers: false })
    await sleeper.kill()
    for (const flag of ['-ca', '-gossip', '-ca', '-gossip']) await rotate(flag)
    // The other server of the new quorum has not applied its log, and must know the caller without it.
    await Promise.all([second.kill(), third.kill()])
    await Promise.all([second.start(), sleeper.start()])
    await works(sleeper)
    await third.start()
    await cluster.voters(3)
    await isCurrent(sleeper)
  })

  test('an agent that cannot save a step is named, -force goes on without it, and it catches up later', async () => {
    const folder = join(client.configDir, 'cluster')
    renameSync(folder, `${folder}.away`)
    const stuck = await cluster.command(client, 'cluster', 'rotate', '-ca', '-timeout=8s')
    assert.equal(stuck.code, 1)
    assert.match(stuck.stderr, /waiting for this agent:\n {4}web-1: it has not fetched/)
    assert.match(
      (await cluster.command(client, 'cluster', 'rotate', '-gossip')).stderr,
      /run consul cluster rotate -ca/,
    )
    assert.match(await rotate('-ca', '-force', '-timeout=8s'), /Continuing without this agent:\n {4}web-1/)
    renameSync(`${folder}.away`, folder)
    await isCurrent(client)
  })

  test('a running agent that hung during a gossip rotation catches up', async () => {
    client.process!.child.kill('SIGSTOP')
    await rotate('-gossip').finally(() => client.process!.child.kill('SIGCONT'))
    await isCurrent(client)
    await works(client)
  })

  test('the first server rejoins with an empty data directory, instead of starting a second cluster', async () => {
    const [first] = servers as [Machine]
    await first.process!.kill('SIGTERM')
    await cluster.until('its failure', async () => {
      const { Nodes } = await cluster.api(servers[1]).enrollment.nodes()
      return Nodes.some(({ Node, Status }) => Node === first.name && Status !== 'alive')
    })
    rmSync(first.dataDir, { recursive: true })
    await first.start()
    await cluster.voters(3)
    await cluster.until('its data', async () => (await cluster.http(first, 'GET', '/v1/kv/probe?stale')).status === 200)
    assert.doesNotMatch(first.process!.output(), /management token of the new cluster/)
  })

  test('nodes that joined after a snapshot register again after its restore', async () => {
    const snapshot = join(cluster.root, 'backup.snap')
    assert.equal((await cluster.command(client, 'snapshot', 'save', snapshot)).code, 0)
    const [running, stopped] = [await cluster.add('running', 'client'), await cluster.add('stopped', 'client')]
    await stopped.process!.kill('SIGTERM')
    const removed = await cluster.add('removed', 'client')
    await removed.process!.kill('SIGTERM')
    await cluster.api().enrollment.removeNode(removed.name)
    await rotate('-gossip')
    assert.equal((await cluster.command(client, 'snapshot', 'restore', snapshot)).code, 0)
    assert.equal(await removed.launch().exited, 1)
    await stopped.start()
    for (const machine of [running, stopped]) await Promise.all([isCurrent(machine), cluster.registered(machine)])
    await Promise.all([running, stopped].map((each) => each.process!.kill('SIGTERM')))
  })

  test('a client agent finds the servers although none of its configured addresses exists any more', async () => {
    await client.process!.kill('SIGTERM')
    const config = client.read('cluster.hcl').replace(/retry_join = .*/, 'retry_join = ["127.0.0.1:1"]')
    client.write('cluster.hcl', config)
    rmSync(client.dataDir, { recursive: true })
    await client.start()
    await works(client)
  })

  test('a removed server does not renew its expired certificate', async () => {
    const third = servers[2]!
    await third.kill()
    await cluster.until(
      'its removal',
      async () => (await cluster.api().enrollment.removeNode(third.name)).Role === 'server',
    )
    await cluster.until('two voters', async () => (await cluster.api().operator.raftServers()).length === 2)
    const certificate = third.read('cluster/agent.pem')
    await cluster.until('the expiry', async () => Date.parse(new X509Certificate(certificate).validTo) < Date.now())
    assert.equal(await third.launch().exited, 1)
    assert.match(third.process!.output(), /this node has been removed from the cluster/)
    assert.equal(third.read('cluster/agent.pem'), certificate)
  })
})

test('a cluster is rebuilt from a backup that is older than a gossip rotation', { timeout: 600_000 }, async (t) => {
  const cluster = new EnrolledCluster(SETTINGS)
  t.after(() => cluster.stop())
  const [first, second] = [await cluster.init(), await cluster.add('server-2', 'server')]
  const client = await cluster.add('web-1', 'client')
  const [backup, snapshot] = [join(cluster.root, 'backup'), join(cluster.root, 'backup.snap')]
  cpSync(second.configDir, backup, { recursive: true })
  assert.equal((await cluster.command(client, 'cluster', 'rotate', '-gossip')).code, 0)
  await cluster.http(client, 'PUT', '/v1/kv/kept', 'x')
  assert.equal((await cluster.command(client, 'snapshot', 'save', snapshot)).code, 0)

  await Promise.all([first.kill(), second.kill()])
  for (const path of [second.configDir, second.dataDir]) rmSync(path, { recursive: true })
  cpSync(backup, second.configDir, { recursive: true })
  second.write('once.hcl', 'bootstrap = true')
  await second.launch().printed(/cluster leadership acquired.*management token of the new cluster/s)
  const token = `-token-file=${second.configDir}/cluster/management.token`
  const restore = () => cluster.command(second, 'snapshot', 'restore', token, snapshot)
  await cluster.until('the restore', async () => (await restore()).code === 0)
  await cluster.until('the client', async () => (await cluster.http(client, 'GET', '/v1/kv/kept')).status === 200)
  // The catalog has its node from the snapshot, so only gossip shows that it is back.
  await cluster.until('its join', async () =>
    (await cluster.command(second, 'members', '-status=alive')).stdout.includes('web-1'),
  )
  await cluster.registered(client)
  assert.deepEqual(client.keyring(), second.keyring())
})

test('rotations shut out a removed server that runs without enrollment', { timeout: 600_000 }, async (t) => {
  const cluster = new EnrolledCluster('performance { raft_multiplier = 2 }')
  t.after(() => cluster.stop())
  const [first, , third] = [
    await cluster.init(),
    await cluster.add('server-2', 'server'),
    await cluster.add('server-3', 'server'),
  ]
  await cluster.voters(3)
  await third.kill()
  await cluster.until(
    'its removal',
    async () => (await cluster.api().enrollment.removeNode(third.name)).Role === 'server',
  )
  rmSync(join(third.configDir, 'cluster-proconsul.hcl'))
  await third.start()
  const hasKey = async (key: string) => (await cluster.http(third, 'GET', `/v1/kv/${key}?stale`)).status === 200
  await cluster.http(first, 'PUT', '/v1/kv/before', 'x')
  await cluster.until('its return', () => hasKey('before'))

  for (const flag of ['-ca', '-gossip']) {
    const { stdout, stderr } = await cluster.command(first, 'cluster', 'rotate', flag)
    assert.match(stdout, /to be shut out: server-3.*has been replaced/s, stderr)
  }
  assert.equal((await cluster.http(first, 'PUT', '/v1/kv/after', 'x')).status, 200)
  await cluster.until(
    'it to lose the leader',
    async () => (await cluster.http(third, 'GET', '/v1/status/leader')).body.trim() === '""',
  )
  assert.equal(await hasKey('after'), false)
  assert.ok(!third.keyring().includes(first.keyring()[0]!))
})
