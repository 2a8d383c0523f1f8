/** Destructive dialogs with a remote and an unreachable datacenter, on Proconsul's servers and on Consul's. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { MANAGEMENT, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'
import { button, shown } from './acl-steps.ts'
import { affected, grantByLogin, splitToCanary } from './affected-steps.ts'
import { browsing, skip } from './browser.ts'
import { answer } from './mesh-steps.ts'
import { expectRows, visit } from './tables.ts'

const settings = { ...PATIENT_GOSSIP, primary_datacenter: 'dc1', connect: { enabled: true } }

for (const kind of ['ours', '1.16.4'] as const) {
  suite(`web UI: other datacenters, servers: ${kind}`, {
    skip: skip || (kind !== 'ours' && missing(kind)),
    timeout: 300_000,
  }, () => {
    const { open, errors } = browsing()
    const all = secured()
    let remote: SecuredAgent
    let client: SecuredAgent
    let page: Page
    let origin = ''
    const go = (path: string) => visit(page, `${origin}/ui/${path}`)
    after(() => all.stop())

    before(async () => {
      const local = await all.start({ kind, name: 'local', server: true, settings })
      const acl = { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT, master: '' } }
      remote = await all.start({ kind, name: 'remote', server: true, datacenter: 'dc2', wan: [local], settings, acl })
      const ui = { ...settings, performance: { rpc_hold_timeout: '2s' }, ui_config: { enabled: true } }
      client = await all.start({ kind: 'ours', name: 'client', lan: [local], settings: ui })
      await all.until('dc2', async () => (await client.must<unknown[]>('GET', '/v1/catalog/nodes?dc=dc2')).length > 0)
      origin = `http://127.0.0.1:${client.ports.http}`
      const localStorage = [{ name: 'proconsul.token', value: MANAGEMENT }]
      page = await open(`${origin}/ui/dc1/services`, {
        storageState: { cookies: [], origins: [{ origin, localStorage }] },
      })
    })

    test('a resolver names its splitter and its callers', async () => {
      await splitToCanary(client)
      await go('dc1/config/service-resolver/canary')
      await button(page, 'Delete').click()
      await affected(page, 'service-splitter shop')
      await affected(page, 'probe-proxy')
      await button(page.getByRole('dialog'), 'Delete').click({ trial: true })
      assert.equal(await page.getByText('More may be affected').count(), 0)
      await answer(page, 'Cancel')
    })

    test("a remote folder's search follows its keys, and an undo goes to the datacenter of the deletion", async () => {
      await client.must('PUT', '/v1/kv/app/deep/a?dc=dc2', 'other')
      await go('dc2/kv/app/?filter=needle')
      await shown(page, 'No matches')
      await client.must('PUT', '/v1/kv/app/deep/a?dc=dc2', 'needle')
      await expectRows(page, 'Search', ['deep/a'])
      await go('dc2/kv/app/')
      await button(page, 'Delete deep/').click()
      await shown(page.getByRole('dialog'), 'Datacenter dc2')
      await answer(page, 'Delete')
      await shown(page, 'app/deep/ in dc2')
      await go('dc1/kv')
      await button(page, 'Undo').click()
      await shown(page, 'Restored 1 key')
      assert.equal((await client.request('GET', '/v1/kv/app/deep/a?dc=dc2&raw')).body, 'needle')
    })

    test('a drain in the remote datacenter starts, or is refused in Chinese', async () => {
      await client.must('PUT', '/v1/catalog/register', { Datacenter: 'dc2', Node: 'far', Address: '10.0.0.2' })
      await page.evaluate("localStorage.setItem('proconsul.language', 'zh-CN')")
      await page.goto(`${origin}/ui/dc2/nodes/far`)
      await button(page, '摘流').click()
      await shown(page.getByRole('dialog'), '数据中心 dc2')
      await page.getByLabel('原因').fill('重启')
      await page.keyboard.press('Enter')
      await shown(page, kind === 'ours' ? '节点 far 已摘流' : '有服务器不支持摘流')
      await page.evaluate("localStorage.removeItem('proconsul.language')")
      await page.reload()
    })

    test('a role names a binding rule of the remote datacenter, or says that it could not look', async () => {
      const { ID } = await client.must<{ ID: string }>('PUT', '/v1/acl/role', { Name: 'ops' })
      await all.until('local tokens in dc2', () => grantByLogin(client, 'ops', '?dc=dc2').then(() => true))
      await go(`dc1/acls/roles/${ID}`)
      await button(page, 'Delete').click()
      await affected(page, 'Binding rule in dc2 sso → ops')
      await answer(page, 'Cancel')

      await remote.agent.kill('SIGKILL')
      await button(page, 'Delete').click()
      await shown(page, /(No response yet|Could not be checked): .* in dc2/)
      assert.equal(await page.getByText('not affected').count(), 0)
      await answer(page, 'Delete')
      await page.waitForURL(/acls\/roles$/)
      assert.deepEqual(errors, [])
    })
  })
}
