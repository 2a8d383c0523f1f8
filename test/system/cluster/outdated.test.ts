/** Clusters of a release before the previous one: the stopped upgrade, and a rolling one against the guide. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { EnrolledCluster, type Machine } from '../../support/enrolled.ts'
import {
  previousReleaseMissing,
  RELEASE_0_4_0,
  RELEASE_0_6_0,
  unpackPreviousRelease,
} from '../../support/previous-release.ts'
import { runCommand } from '../../support/process.ts'

const TOO_OLD = /too old for a rolling upgrade/
const optionsFor = (release: string) => ({ skip: previousReleaseMissing(release), timeout: 550_000 })

/** Sets the machines up with the release's own commands, and starts them with it. */
async function startOld(t: TestContext, release: string, roles: ('server' | 'client')[], hcl = '') {
  const cluster = new EnrolledCluster(hcl)
  t.after(() => cluster.stop())
  const command = unpackPreviousRelease(join(cluster.root, 'release'), release)
  for (const [at, Role] of roles.entries()) {
    const [first] = cluster.machines
    const env = first && { CONSUL_JOIN_TOKEN: await cluster.joinToken({ Role }) }
    const machine = await cluster.machine(`${Role}-${at}`)
    const args = [first ? 'join' : 'init', `-config-dir=${machine.configDir}`, ...(first ? [first.rpcAddress] : [])]
    const { code, stderr } = await runCommand(['cluster', ...args], { command, env })
    assert.equal(code, 0, stderr)
    cluster.token ||= machine.read('cluster/management.token').trim()
    await machine.launch(command).printed(/Consul agent running!/)
    await cluster.registered(machine)
  }
  return cluster
}

/** Repeats the request until it succeeds, since there may be an election. */
async function send(cluster: EnrolledCluster, machine: Machine, method: string, path: string, body?: unknown) {
  let text = ''
  await cluster.until(`${method} ${path}`, async () => {
    const response = await cluster.http(machine, method, `/v1/${path}`, JSON.stringify(body))
    assert.equal(response.status, 200, response.body)
    text = response.body
    return true
  })
  return JSON.parse(text || 'null')
}

for (const [version, release] of Object.entries({ '0.4.0': RELEASE_0_4_0, '0.6.0': RELEASE_0_6_0 })) {
  test(`an enrolled cluster of ${version} is upgraded while it is stopped`, optionsFor(release), async (t) => {
    const cluster = await startOld(t, release, ['server', 'client'])
    const [server, client] = cluster.machines as [Machine, Machine]
    await send(cluster, client, 'PUT', 'kv/a', 1)
    for (const machine of [client, server]) await machine.kill()
    for (const machine of [server, client]) await machine.start()

    assert.equal(await send(cluster, client, 'GET', 'kv/a?raw'), 1)
    await cluster.registered(client)
    const [keyBefore] = client.keyring()
    await cluster.must(server, 'cluster', 'rotate', '-gossip')
    assert.notEqual(client.keyring()[0], keyBefore)
    await cluster.add('later', 'client')
  })
}

test('a rolling upgrade from 0.6.0 is reported, and loses nothing', optionsFor(RELEASE_0_6_0), async (t) => {
  const leases = 'proconsul { agentless { leases = true } }'
  const cluster = await startOld(t, RELEASE_0_6_0, ['server', 'server', 'server'], leases)
  const [leader, second, first] = cluster.machines as [Machine, Machine, Machine]
  const tolerates = () =>
    cluster.until('a server can be spared', async () => {
      const { FailureTolerance } = await send(cluster, first, 'GET', 'operator/autopilot/health')
      return FailureTolerance === 1
    })
  async function upgrade(machine: Machine): Promise<void> {
    await tolerates()
    await machine.kill()
    await machine.start()
    await send(cluster, machine, 'PUT', `kv/${machine.name}`, 1)
    await send(cluster, machine, 'GET', `kv/${machine.name}?stale`)
  }
  await tolerates()
  const Check = { CheckID: 'lease', Name: 'lease', ServiceID: 'web', Status: 'passing', Definition: { TTL: '1h' } }
  await send(cluster, leader, 'PUT', 'catalog/register', {
    Node: 'tasks',
    Address: '127.0.0.2',
    Service: { Service: 'web' },
    Check,
  })
  await send(cluster, leader, 'PUT', 'catalog/register', {
    Node: 'db',
    Address: '127.0.0.3',
    Service: { Service: 'db' },
  })
  await send(cluster, leader, 'POST', 'drains', { ServiceName: 'db', Reason: 'repair', Force: true })
  await send(cluster, leader, 'PUT', 'kv-retention/k?versions=5')
  for (const value of [1, 2]) await send(cluster, leader, 'PUT', 'kv/k?expire-after=1h', value)

  const refused = await cluster.command(first, 'restart')
  assert.equal(refused.code, 1)
  assert.match(refused.stderr, TOO_OLD)

  await upgrade(first)
  await first.process!.printed(/too old for a rolling upgrade.*member=server-0 version="Proconsul 0\.6\.0"/)
  for (const machine of [first, leader]) {
    const { code, stdout } = await cluster.command(machine, 'doctor')
    assert.match(stdout.replaceAll(/\s+/g, ' '), TOO_OLD)
    assert.equal(code, 2, stdout)
  }
  await send(cluster, first, 'PUT', 'catalog/renew/lease?node=tasks')
  assert.deepEqual(await send(cluster, first, 'GET', 'health/service/db?passing&stale'), [])
  assert.equal((await send(cluster, first, 'GET', 'kv/k?history')).length, 2)

  await upgrade(leader)
  await send(cluster, leader, 'PUT', 'catalog/renew/lease?node=tasks')
  await upgrade(second)
  for (const machine of cluster.machines) {
    const get = (path: string) => send(cluster, machine, 'GET', `${path}&stale`)
    assert.equal((await get('kv/k?history')).length, 2)
    assert.ok((await get('kv/k?'))[0].ExpiresAt)
    assert.equal((await get('health/service/web?passing')).length, 1)
    assert.deepEqual(await get('health/service/db?passing'), [])
  }
})
