/**
 * Server processes whose states differ, and the commands of the guide. test/sim/replica-comparison.test.ts has the
 * other scenarios.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { ReplicaComparison } from '../../../src/api/index.ts'
import { divergeServer } from '../../support/diverge.ts'
import { runCommand } from '../../support/process.ts'
import { type Kind, MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'

const settings = {
  autopilot: { cleanup_dead_servers: false },
  telemetry: { prometheus_retention_time: '1m', disable_hostname: true },
}

async function startServers(t: TestContext, kinds: Kind[]) {
  const cluster = secured()
  t.after(() => cluster.stop())
  const servers: SecuredAgent[] = []
  const start = async (at: number) => {
    const [lan, after] = [servers.filter((_, other) => other !== at), servers[at]]
    const options = { kind: kinds[at]!, name: `s${at + 1}`, server: true, expect: kinds.length, lan, settings }
    servers[at] = await cluster.start({ ...options, ...(after && { after }) })
  }
  const healthy = () =>
    cluster.until('all servers are healthy voters', async () => {
      const { Servers } = await servers[0]!.must<{ Servers: { Voter: boolean }[] }>(
        'GET',
        '/v1/operator/autopilot/health',
      )
      return Servers.filter(({ Voter }) => Voter).length === kinds.length
    })
  for (const at of kinds.keys()) await start(at)
  await healthy()
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${servers[0]!.ports.http}`, CONSUL_HTTP_TOKEN: MANAGEMENT }
  const consul = (line: string) => runCommand(line.split(' '), { env })
  const valueAt = async (at: number) => (await servers[at]!.request('GET', '/v1/kv/a?raw&stale')).body
  async function diverge(at: number): Promise<void> {
    await servers[0]!.must('PUT', '/v1/kv/a', 'right value')
    await cluster.until('it has the key', async () => (await valueAt(at)) === 'right value')
    await servers[at]!.agent.kill('SIGKILL')
    await divergeServer(join(cluster.folder, `s${at + 1}-ours`), 'right value', 'wrong value')
    await start(at)
    await cluster.until('it differs', async () => (await valueAt(at)) === 'wrong value')
    await healthy()
  }
  return { cluster, servers, start, consul, valueAt, diverge }
}

test('a server that differs is named by the command, the log and the metric, and is rebuilt', async (t) => {
  const { cluster, servers, start, consul, valueAt, diverge } = await startServers(t, ['ours', 'ours', 'ours'])
  const gauges = async () => {
    const all = await Promise.all(servers.map((each) => each.request('GET', '/v1/agent/metrics?format=prometheus')))
    return all.flatMap(({ body }) => body.match(/^consul_replica_differs\{.*/gm) ?? [])
  }
  assert.match((await consul('operator replicas status')).stdout, /not been compared yet/)
  assert.equal((await consul('operator replicas compare')).code, 0)
  await diverge(2)

  const compared = await consul('operator replicas compare')
  assert.equal(compared.code, 2)
  assert.match(compared.stdout, /^s1 +same.*\ns2 +same.*\ns3 +different +kvs$/m)
  assert.match(servers.map(({ agent }) => agent.output()).join(), /\[ERROR\].*differs.*server=s3 tables=kvs/)
  assert.deepEqual(await gauges(), ['consul_replica_differs{server="s3",table="kvs"} 1'])
  const status = await consul('operator replicas status -format=json')
  assert.deepEqual([status.code, JSON.parse(status.stdout).Servers[2].Tables], [2, ['kvs']])

  const rebuilt = await consul(/^ +consul (.*)$/m.exec(compared.stdout)![1]!)
  assert.equal(rebuilt.code, 0, rebuilt.stderr)
  assert.match(rebuilt.stdout, /^Rebuilt s3 with the state of s[12]$/m)
  assert.deepEqual([await valueAt(2), await gauges()], ['right value', []])
  await servers[2]!.agent.kill('SIGKILL')
  await start(2)
  await cluster.until('it has restarted with the new state', async () => (await valueAt(2)) === 'right value')
})

for (const kind of ['1.16.4', '1.8.7'] as const) {
  test(`a server of Consul ${kind} is left out, and keeps running`, { skip: missing(kind) }, async (t) => {
    const { cluster, servers, start, consul, valueAt, diverge } = await startServers(t, ['ours', 'ours', kind])
    const comparison = async () => {
      let found: ReplicaComparison | undefined
      await cluster.until('one of our servers leads', async () => {
        const { stdout } = await consul('operator replicas compare -format=json')
        if (stdout !== '') found = JSON.parse(stdout)
        else {
          await servers[2]!.agent.kill('SIGKILL')
          await cluster.until('another leads', async () => (await consul('operator replicas status')).code !== 1)
          await start(2)
        }
        return found !== undefined
      })
      return found!.Servers.map(({ Status, Tables, Reason }) => Tables?.join() ?? Reason ?? Status)
    }
    assert.deepEqual(await comparison(), ['same', 'same', 'it runs Consul'])
    await diverge(1)
    assert.deepEqual(await comparison(), ['kvs', 'kvs', 'it runs Consul'])
    assert.equal((await consul('operator replicas rebuild -from=s1 s2')).code, 0)
    await servers[0]!.must('PUT', '/v1/kv/a', 'later')
    await cluster.until('Consul applies the log', async () => (await valueAt(2)) === 'later')
  })
}
