/**
 * Server processes whose states differ, and the commands of the guide. test/sim/replica-comparison.test.ts has the
 * other scenarios.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { suite, type TestContext, test } from 'node:test'
import type { ReplicaComparison } from '../../../src/api/index.ts'
import { divergeServer } from '../../support/diverge.ts'
import { runCommand } from '../../support/process.ts'
import { type Kind, MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'
import { checkAccessible } from '../ui/accessibility.ts'
import { browsing, skip as noBrowser } from '../ui/browser.ts'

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
    const options = {
      kind: kinds[at]!,
      name: `s${at + 1}`,
      server: true,
      expect: kinds.length,
      lan,
      settings: at === 0 ? { ...settings, ui_config: { enabled: true } } : settings,
    }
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

  const file = join(cluster.folder, 's3.snap')
  await consul(`snapshot save -stale -http-addr=127.0.0.1:${servers[2]!.ports.http} ${file}`)
  assert.ok((await consul(`snapshot decode ${file}`)).stdout.includes(btoa('wrong value')))

  const [finding] = JSON.parse((await consul('doctor -format=json')).stdout).Findings
  const remedy = /^ +consul (.*)$/m.exec(compared.stdout)![1]!
  assert.deepEqual([finding.Check, finding.Remedy.includes(`"consul ${remedy}"`)], ['replicas', true])
  assert.match((await consul('status')).stdout, /s3: its state differs/)

  const rebuilt = await consul(remedy)
  assert.equal(rebuilt.code, 0, rebuilt.stderr)
  assert.match(rebuilt.stdout, /^Rebuilt s3 with the state of s[12]$/m)
  assert.deepEqual([await valueAt(2), await gauges()], ['right value', []])
  await servers[2]!.agent.kill('SIGKILL')
  await start(2)
  await cluster.until('it has restarted with the new state', async () => (await valueAt(2)) === 'right value')
})

const OTHERS = [
  { title: 'Consul 1.16.4', kind: '1.16.4', skip: missing('1.16.4'), reason: 'it runs Consul' },
  { title: 'Consul 1.8.7', kind: '1.8.7', skip: missing('1.8.7'), reason: 'it runs Consul' },
] as const

for (const { title, kind, skip, reason } of OTHERS) {
  test(`a server of ${title} is left out, and keeps running`, { skip }, async (t) => {
    const { cluster, servers, start, consul, valueAt, diverge } = await startServers(t, ['ours', 'ours', kind])
    const otherLeads = async () => (await consul('operator replicas status')).code === 1
    async function comparison(): Promise<string[]> {
      if (await otherLeads()) {
        await servers[2]!.agent.kill('SIGKILL')
        await cluster.until('one of the first two leads', async () => !(await otherLeads()))
        await start(2)
        await cluster.until('it is back', async () => !(await consul('members -status=failed')).stdout.includes('s3'))
        await cluster.until('it responds', async () => (await servers[2]!.request('GET', '/v1/kv/')).status < 500)
      }
      const { Servers }: ReplicaComparison = JSON.parse((await consul('operator replicas compare -format=json')).stdout)
      return Servers.map(({ Status, Tables, Reason }) => Tables?.join() ?? Reason ?? Status)
    }
    assert.deepEqual(await comparison(), ['same', 'same', reason])
    await diverge(1)
    assert.deepEqual(await comparison(), ['kvs', 'kvs', reason])
    assert.equal((await consul('operator replicas rebuild -from=s1 s2')).code, 0)
    await servers[0]!.must('PUT', '/v1/kv/a', 'later')
    await cluster.until('it applies the log', async () => (await valueAt(2)) === 'later')
  })
}

suite('the overview', { skip: noBrowser }, () => {
  const { open } = browsing()

  test('names the server and the table, until the command that it shows has run', async (t) => {
    const { servers, consul, diverge } = await startServers(t, ['ours', 'ours', 'ours'])
    await diverge(2)
    const origin = `http://127.0.0.1:${servers[0]!.ports.http}`
    const origins = [{ origin, localStorage: [{ name: 'proconsul.token', value: MANAGEMENT }] }]
    const page = await open(`${origin}/ui/dc1/overview`, { storageState: { cookies: [], origins } })
    t.after(() => page.context().close())
    page.setDefaultTimeout(90_000)
    await consul('operator replicas compare')
    const notice = page.getByRole('alert').filter({ hasText: 'Server s3 differs in: kvs' })
    await page.getByText("The servers' states differ").waitFor()
    await checkAccessible(page)
    assert.equal((await consul((await notice.locator('code').innerText()).replace('consul ', ''))).code, 0)
    await notice.waitFor({ state: 'detached' })
  })
})
