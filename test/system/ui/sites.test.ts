/** Failovers and replicated prefixes in the web UI, with two datacenters. */
import assert from 'node:assert/strict'
import { after, afterEach, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { tokenWith } from '../../support/backups.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'
import { startTwoSites } from '../../support/two-sites.ts'
import { button, editable, shown } from './acl-steps.ts'
import { checkAppearance } from './appearance.ts'
import { browsing, skip } from './browser.ts'
import { answer } from './mesh-steps.ts'
import { pageSettled } from './settled.ts'

suite('web UI: two datacenters', { skip, timeout: 300_000 }, () => {
  const { open, errors } = browsing()
  const all = secured()
  let dc1: SecuredAgent
  let dc2: SecuredAgent
  let page: Page
  const origin = () => `http://127.0.0.1:${dc2.ports.http}`
  const visit = (path: string) => page.goto(`${origin()}/ui/${path}`)
  const link = (name: string | RegExp) => page.getByRole('main').getByRole('link', { name, exact: true })
  const openWith = (value: string, path: string) =>
    open(`${origin()}/ui/${path}`, {
      reducedMotion: 'reduce',
      storageState: {
        cookies: [],
        origins: [{ origin: origin(), localStorage: [{ name: 'proconsul.token', value }] }],
      },
    })
  const register = (agent: SecuredAgent, Node: string, Status: string) =>
    agent.must('PUT', '/v1/catalog/register', {
      Node,
      Address: '10.0.0.1',
      Service: { Service: 'web', ID: `web-${Node}` },
      Check: { Name: 'up', ServiceID: `web-${Node}`, Status },
    })

  before(async () => {
    ;[dc1, dc2] = await startTwoSites(all)
    await register(dc1, 'far', 'passing')
    await register(dc2, 'near', 'passing')
    await dc2.must('PUT', '/v1/agent/token/dns', { Token: MANAGEMENT })
    page = await openWith(MANAGEMENT, 'dc2/services/web')
  })
  afterEach(() => assert.deepEqual(errors, []))
  after(() => all.stop())

  test('a failover is declared in a secondary, and shown wherever the name appears', async () => {
    await link('Failover').click()
    await button(page, 'Declare failover').click()
    await page.getByRole('radio', { name: 'Chosen datacenters' }).check()
    await page.getByRole('combobox', { name: /in order of preference/ }).fill('dc1')
    await page.getByRole('option', { name: 'dc1' }).click()
    await checkAppearance(page)
    await answer(page, 'Save')
    await shown(page, 'Answered from dc2')
    await register(dc2, 'near', 'critical')
    await shown(page, 'Lookups without a tag are answered from dc1')
    await checkAppearance(page)
    await link('DNS').click()
    await shown(page, 'the instances in the answer are those of dc1')
    assert.match((await link('web-far').getAttribute('href'))!, /dc1\/services\/web/)
    await visit('dc2/history?service=web')
    await shown(page, 'datacenter dc1')
    await visit('dc2/services')
    await shown(page.getByRole('row', { name: /web/ }), 'Failed over to dc1')
    await checkAppearance(page)
    await dc2.must('PUT', '/v1/catalog/deregister', { Node: 'near' })
    await shown(page.getByRole('list', { name: /without instances here/ }), 'Failed over to dc1')
    await checkAppearance(page)
  })

  test('a conflict is listed, and a copy is read-only with a link to the primary', async () => {
    await dc1.must('PUT', '/v1/kv/config/a', 'shared')
    await dc2.must('PUT', '/v1/kv/config/stray', 'own')
    await visit('dc2/kv/config/?tab=replication')
    await button(page, 'Replicate a prefix').click()
    await answer(page, 'Replicate')
    await shown(page, 'config/stray is not in the primary')
    await checkAppearance(page)
    await link('config/stray').click()
    await button(page, 'Delete').click()
    await answer(page, 'Delete')
    await link('a').waitFor()
    await shown(page, 'This is a read-only copy from dc1')
    assert.equal((await link('Create').count()) + (await button(page, /^Delete/).count()), 0)
    await link('a').click()
    await shown(page, 'shared')
    await pageSettled(page)
    assert.equal(await button(page, 'Save').count(), 0)
    await checkAppearance(page)
    await link('Open in dc1').click()
    await editable(page)
    assert.match(page.url(), /dc1\/kv\/config\/a\/edit/)
    await visit('dc2/kv')
    await shown(page.getByRole('row', { name: /config/ }), 'Read-only copy')
    await checkAppearance(page)
  })

  test('a reader sees both declarations, and no button for them', async () => {
    const token = await tokenWith(dc1, 'reader', 'service "web" { policy = "read" } key_prefix "" { policy = "read" }')
    await all.until('the token', async () => Boolean(await dc2.must('GET', '/v1/kv/config/a', undefined, token)))
    const reader = await openWith(token, 'dc2/services/web/failover')
    await shown(reader, 'Fails over to')
    await pageSettled(reader)
    assert.equal(await button(reader, /Change|Remove/).count(), 0)
    await reader.goto(`${origin()}/ui/dc2/kv?tab=replication`)
    await shown(reader, 'The copy is current')
    await pageSettled(reader)
    assert.equal(await button(reader, /replicat/i).count(), 0)
    await reader.context().close()
  })

  test("a failover is changed without overwriting another's change, and removed", async () => {
    await visit('dc2/services/web/failover')
    await button(page, 'Change').click()
    await dc1.must('PUT', '/v1/failover/web', { Datacenters: ['dc1'], Tags: ['theirs'] })
    await shown(page, 'theirs')
    await answer(page, 'Save')
    await shown(page, 'has changed meanwhile')
    await answer(page, 'Cancel')
    await button(page, 'Change').click()
    await page.getByRole('radio', { name: 'The nearest datacenter' }).check()
    await answer(page, 'Save')
    await shown(page.locator('dl'), 'The nearest datacenter')
    await shown(page.locator('dl'), 'theirs')
    await button(page, 'Remove').click()
    await answer(page, 'Remove')
    await shown(page, 'This service does not fail over')
  })

  test('the keys that a restore in the primary has removed are listed as set aside', async () => {
    const snapshot = `http://127.0.0.1:${dc1.ports.http}/v1/snapshot`
    const headers = { 'X-Consul-Token': MANAGEMENT }
    const body = await (await fetch(snapshot, { headers })).arrayBuffer()
    await dc1.must('PUT', '/v1/kv/config/later', 'x')
    await all.until('the copy', async () => Boolean(await dc2.must('GET', '/v1/kv/config/later')))
    await visit('dc2/kv/config/?tab=replication')
    assert.equal((await fetch(snapshot, { method: 'PUT', headers, body })).status, 200)
    await shown(page.getByRole('region', { name: '1 key set aside' }), 'config/later')
    await checkAppearance(page)
  })

  test('a prefix is removed, and a copy shows its lag while the primary is lost', async () => {
    await dc1.must('PUT', '/v1/kv-replication/other/')
    await visit('dc2/kv/other/?tab=replication')
    await button(page, 'Stop replicating').click()
    await answer(page, 'Stop replicating')
    await shown(page, 'No key in this folder is replicated')
    await dc1.agent.kill('SIGKILL')
    await visit('dc2/kv/config/')
    await link('Show replication').click()
    await shown(page, 'The last attempt has failed')
    await shown(page.locator('dl'), /^\d+s$/)
    await checkAppearance(page)
  })
})
