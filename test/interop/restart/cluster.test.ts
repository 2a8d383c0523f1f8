/** Restarts all agents of a secured cluster under real clients. PROCONSUL_RESTARTS sets the number of rounds. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { EnrolledCluster, type Machine } from '../../support/enrolled.ts'
import { freePort, NO_ENVOY, startApp, startEnvoy, startTraffic } from '../../support/envoy.ts'
import { Launched } from '../../support/launch.ts'
import { NO_CONSUL, realConsul } from '../../support/real-consul.ts'
import { NO_RESTART } from '../../support/restartable.ts'
import { NO_CLIENTS, startClients } from './clients.ts'

const ROUNDS = Number(process.env.PROCONSUL_RESTARTS ?? 2)
const OPTIONS = { skip: NO_RESTART || NO_CLIENTS || NO_ENVOY || NO_CONSUL, timeout: 600_000 + 120_000 * ROUNDS }

/** Adds a client agent with an application, its check and its sidecar. */
async function addService(t: TestContext, cluster: EnrolledCluster, Name: string, Upstreams: object[] = []) {
  const [machine, app] = [await cluster.machine(Name), await startApp(Name)]
  const [grpc, Port] = [await freePort(), await freePort()]
  t.after(() => app.stop())
  machine.write('local.hcl', machine.read('local.hcl').replace('grpc = -1', `grpc = ${grpc}`))
  await machine.join(await cluster.joinToken(), ...cluster.servers())
  await machine.start()
  await cluster.registered(machine)
  const Check = { TCP: `127.0.0.1:${app.port}`, Interval: '30s' }
  const service = { Name, Port: app.port, Check, Connect: { SidecarService: { Port, Proxy: { Upstreams } } } }
  await cluster.http(machine, 'PUT', '/v1/agent/service/register', JSON.stringify(service))
  const env = { ...cluster.env(machine), CONSUL_GRPC_ADDR: `127.0.0.1:${grpc}` }
  const envoy = await startEnvoy({ args: [`-sidecar-for=${Name}`], env })
  t.after(() => envoy.stop())
  await envoy.listening(Port)
  await cluster.resolves(machine, `${Name}.connect.consul`)
  return { machine, envoy }
}

const descriptorsOf = ({ process }: Machine) => readdirSync(`/proc/${process!.child.pid}/fd`).length

test('no application notices that all agents restart', OPTIONS, async (t) => {
  const cluster = new EnrolledCluster()
  t.after(() => cluster.stop())
  const server = await cluster.init()
  for (const name of ['server-2', 'server-3']) await cluster.add(name, 'server')
  await cluster.voters(3)
  await cluster.must(server, 'intention', 'create', 'web', 'api')
  const LocalBindPort = await freePort()
  const api = await addService(t, cluster, 'api')
  const web = await addService(t, cluster, 'web', [{ DestinationName: 'api', LocalBindPort }])
  await web.envoy.endpoints('api', 1)

  const clients = await startClients(cluster, { http: web.machine, https: server })
  const job = 'echo held; while kill -0 $PPID; do sleep 1; done'
  const lock = new Launched(process.env.REAL_CONSUL_1_16 ?? realConsul()!, ['lock', '-monitor-retry=0', 'job', job], {
    env: { PATH: process.env.PATH, ...cluster.env(api.machine) },
  })
  t.after(() => Promise.all([lock, ...clients.values()].map((each) => each.kill())))
  await Promise.all([lock.printed(/held/), ...[...clients.values()].map((client) => client.printed(/ok/))])
  const traffic = [startTraffic(LocalBindPort), startTraffic(LocalBindPort, { keepAlive: true })]
  const loads = [
    ...[web.machine, server].map((at) => cluster.load(at, 'api.service.consul')),
    ...traffic.map((each) => each.stop),
  ]
  t.after(() => Promise.all(loads.map((stop) => stop())))
  const unchanged = async () => ({
    index: (await cluster.http(server, 'GET', '/v1/health/service/api')).headers['x-consul-index'],
    sessions: (await cluster.http(server, 'GET', '/v1/session/list')).body,
    drains: await Promise.all([api, web].map(({ envoy }) => envoy.stat(/(listener|cluster)_(modified|removed)$/))),
  })
  const before = await unchanged()

  const descriptors: number[][] = []
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(cluster.servers().map((each) => cluster.must(each, 'restart')))
    for (const { machine } of [api, web]) await cluster.must(machine, 'restart')
    descriptors.push(cluster.machines.map(descriptorsOf))
  }

  for (const { envoy } of [api, web]) await envoy.until('xDS', async () => (await envoy.stat(/connected_state$/)) === 1)
  const failures = (await Promise.all(loads.map((stop) => stop()))).flatMap((result) => result.failures)
  for (const [name, client] of clients) {
    const times = [...client.output().matchAll(/^ok (\d+)/gm)].slice(1).map(([, ms]) => Number(ms))
    console.log(`${name}: ${times.length} writes, the longest in ${Math.max(...times)} ms`)
    failures.push(...(client.output().match(/^failed.*/gm) ?? []).map((line) => `${name}: ${line}`))
    assert.ok(!client.hasExited(), client.output().slice(-2000))
  }
  console.log(`descriptors after the first and the last round: ${descriptors[0]}; ${descriptors.at(-1)}`)
  if (failures.length > 0) console.log(server.process!.output())
  assert.deepEqual(failures, [])
  assert.equal(lock.output(), 'held\n')
  assert.deepEqual(await unchanged(), before)
  // The client agents' connections and the leader's move among the servers.
  const total = (counts: number[]) => counts.reduce((sum, count) => sum + count)
  assert.ok(total(descriptors.at(-1)!) < total(descriptors[0]!) + 40, descriptors.join('\n'))

  await t.test('without a token, or without a server to spare, nothing restarts', async () => {
    assert.equal((await cluster.http(server, 'PUT', '/v1/agent/restart', '', '')).status, 403)
    await cluster.servers()[1]!.kill()
    await cluster.until('the refusal', async () =>
      /cannot spare.*server-2/.test((await cluster.command(server, 'restart', '-timeout=3s')).stderr),
    )
    await cluster.servers()[1]!.kill()
    await cluster.until('no leader', async () => (await cluster.http(server, 'GET', '/v1/status/leader')).body === '""')
    assert.match(
      (await cluster.command(web.machine, 'restart', '-timeout=1s')).stderr,
      /not restarted.*without a leader/,
    )
  })
})
