/** Client agents with certificates from the servers, across a restore into an empty cluster and that of a copy. */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { SignJWT } from 'jose'
import { backupsIn } from '../../support/backups.ts'
import { queryDns } from '../../support/dns-client.ts'
import { EnrolledCluster, type Machine } from '../../support/enrolled.ts'

const NO_WARNING = /^The previous state is saved as .*\n$/
const SETTINGS = 'performance { raft_multiplier = 2 }'
const keys = generateKeyPairSync('ec', { namedCurve: 'P-256' })
const publicKey = JSON.stringify(keys.publicKey.export({ type: 'spki', format: 'pem' }))
const AUTHORIZER = `auto_config { authorization { enabled = true, static { jwt_validation_pub_keys = [${publicKey}] } } }`

async function withAutoConfig(cluster: EnrolledCluster, server: Machine): Promise<Machine> {
  const jwt = await new SignJWT({})
    .setProtectedHeader({ alg: 'ES256' })
    .setIssuedAt()
    .setExpirationTime('1h')
    .sign(keys.privateKey)
  const tls = `tls { defaults { verify_outgoing = true, ca_file = "${server.configDir}/cluster/ca.pem" } }`
  const settings = `enabled = true, intro_token = "${jwt}", server_addresses = ["${server.rpcAddress}"]`
  return cluster.machine('configured', `${tls}\nauto_config { ${settings} }`)
}

async function run(cluster: EnrolledCluster, at: Machine, ...args: string[]) {
  const result = await cluster.command(at, ...args)
  assert.equal(result.code, 0, result.stderr)
  return result
}

for (const restarts of [true, false]) {
  const name = `an empty cluster costs no backup, answer or agent, ${restarts ? 'with' : 'without'} a restart after the restore`
  test(name, { timeout: 600_000 }, async (t) => {
    const cluster = new EnrolledCluster(SETTINGS)
    t.after(() => cluster.stop())
    const server = await cluster.init()
    const [running, restarted] = [await cluster.add('running', 'client'), await cluster.add('restarted', 'client')]
    const external = { Node: 'db', Address: '127.0.0.9', Service: { Service: 'db' } }
    await cluster.http(server, 'PUT', '/v1/catalog/register', JSON.stringify(external))
    const resolves = async (at: Machine) => (await queryDns(at.ports.dns, 'db.service.consul')).answers?.length === 1
    assert.ok(await resolves(running))
    const folder = join(cluster.root, 'backups')
    const backUp = () => run(cluster, server, 'snapshot', 'agent', '-interval=0', '-retain=1', `-local-path=${folder}`)
    await backUp()
    const [backup] = backupsIn(folder)

    await Promise.all([server.kill(), restarted.kill()])
    rmSync(join(server.dataDir, 'raft'), { recursive: true })
    server.write('once.hcl', `bootstrap = true\n${AUTHORIZER}`)
    await server.start()
    const configured = await withAutoConfig(cluster, server)
    await Promise.all([restarted.start(), configured.start()])
    await Promise.all([cluster.registered(restarted), cluster.registered(configured)])
    await backUp()
    await backUp()
    assert.deepEqual(backupsIn(folder).slice(0, -1), [backup])
    await running.process!.printed(/the servers are a new cluster with another CA/)
    assert.ok(await resolves(running))

    const { stdout, stderr } = await run(cluster, server, 'snapshot', 'restore', join(folder, backup!))
    assert.equal(stdout, 'Restored snapshot\n')
    assert.match(stderr, /another cluster.*enrolled machines restarted, running, server-1/s)
    if (restarts) await server.kill().then(() => server.start())
    for (const machine of [running, restarted, configured]) await cluster.registered(machine)
    await cluster.until('the restored name', () => resolves(restarted))
  })
}

test("a copy keeps its own machines, and not the original's", { timeout: 600_000 }, async (t) => {
  const [original, copy] = [new EnrolledCluster(SETTINGS), new EnrolledCluster(SETTINGS)]
  t.after(() => Promise.all([original.stop(), copy.stop()]))
  const [server, client] = [await copy.init(), await copy.add('web-1', 'client')]
  // Records of the same names with later joins would count as the removal of the copy's machines.
  const source = await original.init()
  await original.add('web-1', 'client')
  await original.add('web-2', 'client')
  await original.http(source, 'PUT', '/v1/kv/kept', 'x')
  const file = join(original.root, 'backup.snap')
  await run(original, source, 'snapshot', 'save', file)
  assert.match((await run(original, source, 'snapshot', 'restore', file)).stderr, NO_WARNING)

  assert.match((await run(copy, client, 'snapshot', 'restore', '-copy', file)).stderr, NO_WARNING)
  copy.token = original.token
  await server.kill().then(() => server.start())
  await copy.until('the data', async () => (await copy.http(client, 'GET', '/v1/kv/kept')).status === 200)
  await copy.until('its own records', async () => {
    const { Nodes } = await copy.api().enrollment.nodes()
    return Nodes.map(({ Node }) => Node).join() === 'server-1,web-1'
  })
  for (const machine of [server, client]) {
    const { Config } = await copy.api(machine).agent.self()
    const node = async () => (await copy.http(client, 'GET', `/v1/catalog/node/${machine.name}`)).body
    await copy.until(`the node of ${machine.name}`, async () => (await node()).includes(String(Config?.NodeID)))
  }
  assert.doesNotMatch((await copy.http(server, 'GET', '/v1/acl/tokens')).body, /web-2/)
  const marks = { 'connect/ca/roots': /"TrustDomain":"[^"]+/, 'agent/members': /"proconsul_data":"\w+/ }
  for (const [path, mark] of Object.entries(marks)) {
    const at = async (machine: Machine) => mark.exec((await copy.http(machine, 'GET', `/v1/${path}`)).body)![0]
    assert.notEqual(await at(server), await at(source))
  }
})
