/** What is old, partial or of another datacenter does not look healthy. */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { MANAGEMENT, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'
import { checkAccessible } from './accessibility.ts'
import { shown } from './acl-steps.ts'
import { browsing, skip } from './browser.ts'

const settings = { ...PATIENT_GOSSIP, primary_datacenter: 'dc1' }
const green = (page: Page) => page.locator('main :is(.status-passing, .tone-passing)')

for (const kind of ['ours', '1.16.4'] as const) {
  suite(`web UI: stale data, servers: ${kind}`, {
    skip: skip || (kind !== 'ours' && missing(kind)),
    timeout: 300_000,
  }, () => {
    const { open, errors } = browsing()
    const all = secured()
    after(() => all.stop())

    test('a remote datacenter, one that does not exist, and dead servers', async () => {
      const local = await all.start({
        kind,
        name: 'local',
        server: true,
        settings,
      })
      const tokens = { agent: MANAGEMENT, replication: MANAGEMENT, master: '' }
      const acl = { enable_token_replication: true, tokens }
      const remote = await all.start({
        kind,
        name: 'remote',
        server: true,
        datacenter: 'dc2',
        wan: [local],
        settings,
        acl,
      })
      // The agent retries for this long before it reports that no server answers.
      const ui = { ...settings, performance: { rpc_hold_timeout: '2s' }, ui_config: { enabled: true } }
      const client = await all.start({ kind: 'ours', name: 'client', lan: [local], settings: ui })
      const origin = `http://127.0.0.1:${client.ports.http}`
      const visit = (path: string, value = MANAGEMENT) =>
        open(`${origin}/ui/${path}`, {
          storageState: { cookies: [], origins: [{ origin, localStorage: [{ name: 'proconsul.token', value }] }] },
        })
      await all.until('dc2', async () => (await client.must<unknown[]>('GET', '/v1/catalog/nodes?dc=dc2')).length > 0)
      const narrow = await client.must<{ SecretID: string }>('PUT', '/v1/acl/token', {
        ServiceIdentities: [{ ServiceName: 'web' }],
      })

      const overview = await visit('dc2/overview')
      await shown(overview, 'only the UI of an agent in dc2 shows this')

      const nowhere = await visit('nowhere/overview')
      await shown(nowhere, 'know no datacenter named nowhere')
      await shown(nowhere, 'The current state is unknown')
      await nowhere.context().close()

      async function checkLoss(datacenter: string, server: SecuredAgent, overview: Page): Promise<void> {
        const nodes = await visit(`${datacenter}/nodes`, narrow.SecretID)
        await green(nodes).first().waitFor()
        await server.agent.kill('SIGKILL')
        for (const page of [nodes, overview]) {
          await shown(page, `The servers of ${datacenter} cannot be reached`)
          await page.locator('.staleness time').waitFor()
          assert.equal(await green(page).count(), 0)
        }
        await checkAccessible(nodes)
        await overview.reload()
        await shown(overview, 'The current state is unknown')
        assert.equal(await overview.getByText('No problems found').count(), 0)
        for (const page of [nodes, overview]) await page.context().close()
      }
      await checkLoss('dc2', remote, overview)
      const own = await visit('dc1/overview')
      await green(own).first().waitFor()
      assert.equal(await own.locator('.staleness').count(), 0)
      await checkLoss('dc1', local, own)
      assert.deepEqual(errors, [])
    })
  })
}
