/** The overview of clusters that lose servers, peers and backups, and of one whose servers run Consul. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { PROCONSUL_VERSION } from '../../../src/agent/config/version.ts'
import { type BackupStatus, connect, type HealthHistory } from '../../../src/api/index.ts'
import { makeTestCa, writeAll } from '../../support/certificates.ts'
import { settled, startAgentProcess } from '../../support/process.ts'
import { MANAGEMENT, missing, PATIENT_GOSSIP, secured } from '../../support/secured.ts'
import { makeUntil } from '../../support/until.ts'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'
import { startSecuredUi } from './secured.ts'
import { pageSettled } from './settled.ts'
import { expectRows, rowOf, visit } from './tables.ts'

const WAIT_MS = 90_000
const FAILING = {
  Node: 'n1',
  Address: '10.0.0.1',
  Service: { Service: 'web' },
  Check: {
    CheckID: 'web',
    Name: 'HTTP',
    ServiceID: 'web',
    Status: 'critical',
    Output: 'connection refused',
    Definition: { TTL: '1h' },
  },
}

suite('the overview', { skip, timeout: 600_000 }, () => {
  const { open, errors } = browsing()
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-overview-'))
  after(() => rmSync(folder, { recursive: true, force: true }))

  test('follows three servers from health to no leader, and keeps showing what fails and since when', async (t) => {
    const ui = await startSecuredUi({ servers: 3 })
    t.after(() => ui.stop())
    const page = await open(ui.url('overview/server-status'), ui.loggedIn())
    t.after(() => page.context().close())
    page.setDefaultTimeout(WAIT_MS)
    await page.getByText('keeps its quorum if 1 more server fails').waitFor()
    await ui.must('PUT', '/v1/catalog/register', FAILING)
    const before = await ui.must<HealthHistory<string>>('GET', '/v1/internal/ui/health-history?service=web')

    const first = await ui.leader()
    const next = ui.servers.find((server) => server !== first)!
    await rowOf(page, next.name).getByRole('button', { name: 'Make leader' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Make leader' }).click()
    await page.getByRole('row').filter({ hasText: next.name }).getByText('Leader', { exact: true }).waitFor()
    const kept = await ui.must<HealthHistory<string>>('GET', '/v1/internal/ui/health-history?service=web')
    assert.deepEqual(
      [kept.Changes.length, kept.RecordedSince < before.Failing[0]!.Time],
      [1, true],
      'a follower kept it',
    )

    await first.agent.kill('SIGKILL')
    await page.getByRole('alert').getByText('No failure tolerance left').waitFor()
    await rowOf(page, first.name).getByText('Unhealthy').waitFor()
    await checkAccessible(page)
    await visit(page, ui.url('overview'))
    await page
      .getByRole('alert')
      .getByText(/No failure tolerance left.*service/)
      .waitFor()
    await page.getByRole('alert').getByText(`${first.name}: It is down`).waitFor()

    await ui.servers.find((server) => server !== first && server !== next)!.agent.kill('SIGKILL')
    await page
      .getByRole('alert')
      .getByText(/^No leader/)
      .waitFor()
    await page.reload()
    await page
      .getByRole('alert')
      .getByText(/^No leader.*service/)
      .waitFor()
    const web = page.getByRole('list', { name: 'Failing services' }).getByRole('listitem')
    await web.filter({ hasText: 'connection refused' }).locator('time').waitFor()
    await page.getByRole('alert').getByText('Not fully checked: services and nodes').waitFor()
    await page.getByText('This is the last known state').waitFor()
    await web.getByRole('link', { name: 'web', exact: true }).click()
    await expectRows(page, 'Instances', ['web'])
    await page.getByText('The datacenter has no leader').waitFor()
    await visit(page, ui.url('overview/server-status'))
    await expectRows(page, 'Servers', ['dc1-server1', 'dc1-server2', 'dc1-server3'])
    assert.deepEqual(errors, [])
  })

  test('shows a server that autopilot removed as missing, until it is dismissed', async (t) => {
    const gossip_lan = { probe_interval: '500ms', probe_timeout: '500ms', suspicion_mult: 6 }
    const ui = await startSecuredUi({ servers: 3, settings: { gossip_lan } })
    t.after(() => ui.stop())
    const page = await open(ui.url('overview'), ui.loggedIn())
    t.after(() => page.context().close())
    page.setDefaultTimeout(WAIT_MS)
    await page.getByText('3 of 3 servers healthy').waitFor()
    await ui.must('PUT', '/v1/operator/autopilot/configuration', { CleanupDeadServers: true })
    const leader = await ui.leader()
    const lost = ui.servers.find((server) => server !== leader)!
    await lost.agent.kill('SIGKILL')
    await page.getByText(`Server ${lost.name} is missing`).waitFor()
    await page.getByText('2 of 3 servers healthy').waitFor()
    await checkAccessible(page)
    await page.getByRole('button', { name: 'Dismiss' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Dismiss' }).click()
    await page.getByText('2 of 2 servers healthy').waitFor()
    assert.deepEqual(errors, [])
  })

  test('names a datacenter that is lost, until its server is removed', async (t) => {
    const all = secured()
    t.after(() => all.stop())
    const settings = { primary_datacenter: 'dc1', ui_config: { enabled: true } }
    const options = { kind: 'ours', server: true, settings, acl: { enabled: false } } as const
    const first = await all.start({ ...options, name: 'a' })
    const second = await all.start({ ...options, name: 'b', datacenter: 'dc2', wan: [first] })
    await all.until('dc2 responds', async () => (await first.request('GET', '/v1/catalog/nodes?dc=dc2')).status === 200)
    const page = await open(`http://127.0.0.1:${first.ports.http}/ui/dc1/overview`)
    t.after(() => page.context().close())
    page.setDefaultTimeout(WAIT_MS)
    await page.getByText('1 of 1 server healthy').waitFor()
    await second.agent.kill('SIGKILL')
    await page.getByText('Federation is broken').waitFor()
    await page.getByText('The datacenter dc2 does not respond').waitFor()
    await checkAccessible(page)
    await all.until('the notice is gone', async () => {
      await first.request('PUT', '/v1/agent/force-leave/b.dc2?wan')
      return (await page.getByText('The datacenter dc2').count()) === 0
    })
    assert.deepEqual(errors, [])
  })

  test('describes a dev server without alarm, then its peer, whose imports have pages', async (t) => {
    const west = await startAgentProcess(['-dev', '-node=x'])
    t.after(() => west.kill())
    const east = await startAgentProcess(['-dev', '-node=x', '-datacenter=east'], { grpc: true })
    t.after(() => east.kill('SIGKILL'))
    await settled(west)
    const root = `http://127.0.0.1:${west.ports.http}/ui/`
    const page = await open(root)
    t.after(() => page.context().close())
    page.setDefaultTimeout(WAIT_MS)
    await page.getByText('No problems found', { exact: true }).waitFor()
    await page.getByText('Single server in dev mode. It has no redundancy').waitFor()

    // The same names on both sides.
    await west.http('PUT', '/v1/agent/service/register', '{"Name":"web","ID":"local"}')
    await east.http('PUT', '/v1/agent/service/register', '{"Name":"web","ID":"remote"}')
    const Services = [{ Name: 'web', Consumers: [{ Peer: 'west' }] }]
    await makeUntil(WAIT_MS)('the clusters are peered', async () => {
      const exports = JSON.stringify({ Kind: 'exported-services', Name: 'default', Services })
      const entry = await east.http('PUT', '/v1/config', exports)
      const token = await east.http('POST', '/v1/peering/token', '{"PeerName":"west"}')
      if (entry.status !== 200 || token.status !== 200) return false
      const request = JSON.stringify({ PeerName: 'east', ...JSON.parse(token.body) })
      return (await west.http('POST', '/v1/peering/establish', request)).status === 200
    })
    await visit(page, `${root}dc1/services?filter=web`)
    await rowOf(page, 'web').filter({ hasText: 'Peer east' }).getByRole('link').click()
    await expectRows(page, 'Instances', ['remote'])
    await page.getByRole('link', { name: 'x', exact: true }).click()
    await page.getByRole('link', { name: /^Service instances/ }).click()
    await page.getByRole('link', { name: 'remote' }).click()
    await page.getByRole('heading', { name: 'remote' }).waitFor()
    await page.locator('main').getByText('Peer east').waitFor()
    await page.goto(`${root}:east/dc1/services/web/instances`)
    await expectRows(page, 'Instances', ['remote'])
    await visit(page, `${root}dc1/services/web/instances`)
    await expectRows(page, 'Instances', ['local'])

    await east.kill('SIGKILL')
    await visit(page, `${root}dc1/services?status=unknown`)
    await rowOf(page, 'web')
      .filter({ hasText: /Peer east.*Unknown/ })
      .waitFor()
    await visit(page, `${root}dc1/overview`)
    await page.getByRole('alert').getByText('1 peering failing').waitFor()
    const card = page.locator('section').filter({ has: page.getByRole('heading', { name: 'Peerings' }) })
    await card.locator('time').waitFor()
    await card.locator('pre').waitFor()
    assert.deepEqual(errors, [])
  })

  test('shows an expiring certificate and the last backup', async (t) => {
    const ca = await makeTestCa('Agents', { untilDays: 3 })
    const pair = await ca.issue({ names: ['server.dc1.consul'] })
    const files = writeAll(join(folder, 'tls'), { ca: ca.cert, cert: pair.cert, key: pair.key })
    const agent = await startAgentProcess([
      ...['-dev', '-node=x'],
      `-hcl=tls { defaults { ca_file = "${files.ca}" cert_file = "${files.cert}" key_file = "${files.key}" } }`,
      `-hcl=proconsul { snapshot_agent { local_storage { path = "${folder}" } } }`,
    ])
    t.after(() => agent.kill())
    const page = await open(`http://127.0.0.1:${agent.ports.http}/ui/`)
    t.after(() => page.context().close())
    page.setDefaultTimeout(WAIT_MS)
    await page.getByRole('alert').getByText('1 certificate expiring', { exact: true }).waitFor()
    await page.getByText(`This is the expiry of its CA CN=Agents, in ${files.ca}.`).waitFor()
    const shown = page.locator('.stat').filter({ hasText: 'Last backup' }).locator('time')
    await shown.waitFor()
    const [status] = JSON.parse((await agent.http('GET', '/v1/operator/backups')).body) as BackupStatus[]
    assert.equal(await shown.getAttribute('datetime'), status!.LastSuccess!.Time)
    await checkAccessible(page)
  })

  test('shows who watches services without an agent and when, and warns while deregistration is paused', async (t) => {
    const settings = 'agentless { leases = true } external_checks { allowed_networks = ["127.0.0.1/32"] }'
    const agent = await startAgentProcess(['-dev', '-node=x', `-hcl=proconsul { ${settings} }`])
    t.after(() => agent.kill())
    await settled(agent)
    const address = `http://127.0.0.1:${agent.ports.http}`
    const { catalog } = connect({ address })
    const node = { Node: 'tasks', Address: '127.0.0.1', NodeMeta: { 'external-node': 'true' } }
    const ids = ['a', 'b', 'c', 'd', 'e']
    for (const ID of ids) {
      const Definition = { TTL: '1h', DeregisterCriticalServiceAfter: '3h' }
      const Check = { Name: `lease-${ID}`, ServiceID: ID, Status: 'passing', Definition }
      await catalog.register({ ...node, Service: { ID, Service: 'job' }, Check })
    }
    const probe = { TCP: `127.0.0.1:${agent.ports.http}`, Interval: '2s' }
    await catalog.register({ ...node, Check: { Name: 'port', Definition: probe } })

    const page = await open(`${address}/ui/dc1/services/job/instances/tasks/a/health-checks`)
    t.after(() => page.context().close())
    page.setDefaultTimeout(WAIT_MS)
    const check = (hasText: RegExp) =>
      page.getByRole('list', { name: 'Health checks' }).getByRole('listitem').filter({ hasText }).waitFor()
    await check(/port.*Checked byx.*Last checked.*Next check/)
    await catalog.renew('tasks', 'lease-a')
    await check(/lease-a.*Watched byx.*Last renewed.*Expiresin \d+ minutes/)

    for (const id of ids) await catalog.renew('tasks', `lease-${id}`, { status: 'critical' })
    const warning = page.getByRole('status').filter({ hasText: /Deregistration is paused.*5 of 5 leases failed/ })
    await warning.waitFor()
    await visit(page, `${address}/ui/dc1/nodes/tasks`)
    await check(/lease-e.*Earliest deregistrationin \d hours.*deregistration is paused/)
    await checkAccessible(page)
    await visit(page, `${address}/ui/dc1/overview`)
    await page.getByRole('list', { name: 'Failing services' }).waitFor()
    await warning.waitFor()
    await catalog.renew('tasks', 'lease-a')
    await warning.waitFor({ state: 'detached' })

    // These come before the leases, and fill the response for the whole node.
    for (let batch = 0; batch < 20; batch++) {
      const ID = `bulk-${batch}`
      const lease = { ServiceID: ID, Status: 'passing', Definition: { TTL: '1h' } }
      const Checks = Array.from({ length: 50 }, (_, at) => ({ ...lease, Name: `${ID}-${at}` }))
      await catalog.register({ ...node, Service: { ID, Service: 'bulk' }, Checks })
    }
    await visit(page, `${address}/ui/dc1/nodes/tasks`)
    await page.getByText('too many checks to show who watches each').waitFor()
    await visit(page, `${address}/ui/dc1/nodes/tasks/health-checks?filter=lease-e`)
    await check(/lease-e.*Watched byx/)
    assert.deepEqual(errors, [])
  })

  for (const serverKind of ['1.8.7', '1.16.4'] as const) {
    test(`works without times in front of Consul ${serverKind}`, { skip: missing(serverKind) }, async (t) => {
      const cluster = secured()
      t.after(() => cluster.stop())
      const settings = { ...PATIENT_GOSSIP, disable_update_check: true }
      const server = await cluster.start({ kind: serverKind, name: 'server', server: true, settings })
      const client = await cluster.start({
        kind: 'ours',
        name: 'client',
        lan: [server],
        settings: { ...settings, ui_config: { enabled: true } },
      })
      await cluster.until('a write', async () => (await client.must('PUT', '/v1/catalog/register', FAILING)) === true)
      const origin = `http://127.0.0.1:${client.ports.http}`
      const localStorage = [{ name: 'proconsul.token', value: MANAGEMENT }]
      const page = await open(`${origin}/ui/`, { storageState: { cookies: [], origins: [{ origin, localStorage }] } })
      t.after(() => page.context().close())
      page.setDefaultTimeout(WAIT_MS)
      const web = page.getByRole('list', { name: 'Failing services' }).getByRole('listitem')
      await web.getByText('connection refused').waitFor()
      await page.getByText('These servers do not record when checks change').waitFor()
      await page.getByText('these servers do not report backups').waitFor()
      await web.getByRole('link', { name: 'web on n1' }).click()
      await page.getByRole('list', { name: 'Health checks' }).getByText('connection refused').waitFor()
      await pageSettled(page)
      assert.equal(
        await page
          .locator('main')
          .getByText(/Watched by|Agentless/)
          .count(),
        0,
      )
      await visit(page, `${origin}/ui/dc1/nodes`)
      await rowOf(page, 'server').getByText('Leader').waitFor()
      await rowOf(page, 'server').getByText(`Consul ${serverKind}`).waitFor()
      await visit(page, `${origin}/ui/dc1/nodes?version=Proconsul ${PROCONSUL_VERSION}`)
      await expectRows(page, 'Nodes', ['client'])
      await visit(page, `${origin}/ui/dc1/nodes/client`)
      await page.locator('main dd').getByText(`Proconsul ${PROCONSUL_VERSION}`).waitFor()
      assert.deepEqual(errors, [])
    })
  }
})
