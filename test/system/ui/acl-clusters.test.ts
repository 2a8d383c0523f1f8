/** The ACL pages in other clusters: without ACLs, in a secondary datacenter, and in front of Consul's servers. */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import type { AclPolicy } from '../../../src/api/index.ts'
import { startAgentProcess } from '../../support/process.ts'
import { MANAGEMENT, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'
import { checkAccessible } from './accessibility.ts'
import { button, editable, field, saveDuring, saved, shown } from './acl-steps.ts'
import { browsing, skip } from './browser.ts'

const SETTINGS = { ...PATIENT_GOSSIP, primary_datacenter: 'dc1' }
const WITH_UI = { ...SETTINGS, ui_config: { enabled: true } }
/** CI has only Consul 1.8.7. */
const CONSUL = missing('1.16.4') ? '1.8.7' : '1.16.4'

suite('web UI: access control in other clusters', { skip, timeout: 600_000 }, () => {
  const { open, errors } = browsing()
  const all = secured()
  after(() => all.stop())

  /** Edits a policy through `agent`, while `writer` changes it. */
  async function checkConflict(agent: SecuredAgent, datacenter: string, writer: SecuredAgent): Promise<void> {
    await all.until('ACLs', async () => (await writer.must<unknown[]>('GET', '/v1/acl/policies')).length > 0)
    const { ID } = await writer.must<AclPolicy>('PUT', '/v1/acl/policy', { Name: 'shared' })
    const path = `/v1/acl/policy/${ID}`
    await all.until('the policy', async () => Boolean(await agent.must('GET', path)))
    const origin = `http://127.0.0.1:${agent.ports.http}`
    const localStorage = [{ name: 'proconsul.token', value: MANAGEMENT }]
    const page: Page = await open(`${origin}/ui/${datacenter}/acls/policies/${ID}`, {
      storageState: { cookies: [], origins: [{ origin, localStorage }] },
    })
    await editable(page)
    await field(page, 'Description').fill('mine')
    const conflict = await saveDuring(page, () => writer.must('PUT', path, { Name: 'shared', Description: 'theirs' }))
    assert.equal((await writer.must<AclPolicy>('GET', path)).Description, 'theirs')
    await button(conflict, 'Overwrite with my version').click()
    await saved(page)
    assert.equal((await writer.must<AclPolicy>('GET', path)).Description, 'mine')
    assert.deepEqual(errors, [])
    await page.context().close()
  }

  test('says how to enable ACLs', async (t) => {
    const agent = await startAgentProcess(['-dev'])
    t.after(() => agent.kill())
    const page = await open(`http://127.0.0.1:${agent.ports.http}/ui/dc1/acls/tokens`)
    await shown(page, 'ACLs are disabled')
    await shown(page, 'consul acl bootstrap')
    assert.equal(await button(page, 'Log in').count(), 0)
    await checkAccessible(page)
    await page.context().close()
  })

  test("a secondary datacenter saves a policy against the primary's version", async () => {
    const primary = await all.start({ kind: 'ours', name: 'primary', server: true, settings: SETTINGS })
    const secondary = await all.start({
      kind: 'ours',
      name: 'secondary',
      server: true,
      datacenter: 'dc2',
      wan: [primary],
      settings: WITH_UI,
      acl: { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT, master: '' } },
    })
    await checkConflict(secondary, 'dc2', primary)
  })

  test('with servers that lack check-and-set, compares right before the write', { skip: missing(CONSUL) }, async () => {
    const server = await all.start({ kind: CONSUL, name: 'consul', server: true, settings: SETTINGS })
    await checkConflict(
      await all.start({ kind: 'ours', name: 'client', lan: [server], settings: WITH_UI }),
      'dc1',
      server,
    )
  })
})
