/** Outages, partial failures and maintenance look different, and actions are offered only where they work. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import type { UiService } from '../../../src/api/index.ts'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'
import { answer, button } from './mesh-steps.ts'
import { type SecuredUi, startSecuredUi } from './secured.ts'
import { expectRows, rowOf, visit } from './tables.ts'

suite('availability and maintenance', { skip, timeout: 300_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  let page: Page
  const go = (path: string) => visit(page, ui.url(path))
  const items = (name: string) => page.getByRole('list', { name }).getByRole('listitem')
  const register = (Service: string, ID: string, Status: string, fields = {}) =>
    ui.must('PUT', '/v1/catalog/register', {
      Node: 'external',
      Address: '10.0.0.1',
      Service: { Service, ID, ...fields },
      Check: { CheckID: ID, Name: 'Probe', ServiceID: ID, Status },
    })

  before(async () => {
    ui = await startSecuredUi()
    await ui.must('PUT', '/v1/agent/service/register', { Name: 'batch', Check: { TTL: '1h' } })
    await ui.servers[0]!.must('PUT', '/v1/agent/service/register', { Name: 'remote' })
    page = await open(ui.url('services/batch/instances/dc1-client/batch'), ui.loggedIn())
  })
  after(() => ui?.stop())

  test("maintenance at the page's agent is no failure, even if the instance is stopped", async () => {
    await button(page, 'Start maintenance').click()
    await page.getByLabel('Reason').fill('new disk')
    await checkAccessible(page)
    await answer(page, 'Start maintenance')
    await page.locator('main').getByText('new disk').waitFor()
    await go('overview')
    await items('In maintenance')
      .filter({ hasText: /batch.*0 of 1 healthy/ })
      .waitFor()
    await page.getByText('Single server: no failure tolerance', { exact: true }).first().waitFor()
    assert.equal(await items('Failing services').count(), 0)
    assert.equal(await page.getByRole('alert').count(), 0)
  })

  test('an outage ranks before a partial failure, and that before maintenance', async () => {
    for (const n of [1, 2, 3]) await register('api', `api-${n}`, 'passing')
    const proxy = { DestinationServiceName: 'api', DestinationServiceID: 'api-3' }
    await register('api-proxy', 'api-proxy', 'critical', { Kind: 'connect-proxy', Port: 21_000, Proxy: proxy })
    await register('web', 'web', 'critical')
    await page.getByRole('alert').getByText('2 services failing (1 down)').waitFor()
    assert.match(
      (await items('Failing services').allTextContents()).join(),
      /Down.*web.*0 of 1.*Sidecar failing.*api.*2 of 3/s,
    )
    await go('services')
    await expectRows(page, 'Services', ['web', 'api', 'batch'], { first: true })
    for (const [name, hasText] of [
      ['web', /Down.*0 of 1 healthy/],
      ['api', /Sidecar failing.*2 of 3 healthy/],
      ['batch', /Maintenance.*0 of 1 healthy/],
    ] as const)
      await rowOf(page, name).filter({ hasText }).waitFor()
    await go('services?status=critical')
    await expectRows(page, 'Services', ['web', 'api'])
    await go('services?status=maintenance')
    await expectRows(page, 'Services', ['batch'])
    const plain = await ui.must<UiService[]>('GET', '/v1/internal/ui/services')
    assert.ok(plain.every((service) => !('InstanceHealth' in service)))
  })

  test("a topology and a gateway's services keep maintenance apart too", async () => {
    const proxyOf = (name: string, Upstreams: object[]) => ({
      Kind: 'connect-proxy',
      Port: 21_001,
      Proxy: { DestinationServiceName: name, DestinationServiceID: name, Upstreams },
    })
    const Upstreams = ['batch', 'api'].map((DestinationName, at) => ({ DestinationName, LocalBindPort: 9000 + at }))
    await register('web-proxy', 'web-proxy', 'passing', proxyOf('web', Upstreams))
    await register('batch-proxy', 'batch-proxy', 'passing', proxyOf('batch', []))
    await go('services/web/topology')
    const called = page.locator('.topology-called').getByRole('listitem')
    await called.filter({ hasText: /Maintenance.*batch/ }).waitFor()
    await called.filter({ hasText: /Sidecar failing.*api/ }).waitFor()
    await register('exit', 'exit', 'passing', { Kind: 'terminating-gateway', Port: 8443 })
    const Services = [{ Name: 'batch' }, { Name: 'web' }]
    await ui.must('PUT', '/v1/config', { Kind: 'terminating-gateway', Name: 'exit', Services })
    await go('services/exit/services')
    await rowOf(page, 'batch').filter({ hasText: 'Maintenance' }).waitFor()
    await rowOf(page, 'web').filter({ hasText: 'Down' }).waitFor()
  })

  test('an instance is deregistered at its agent, or in the catalog if it has none', async () => {
    await go('services/batch/instances/dc1-client/batch')
    await button(page, 'End maintenance').click()
    await answer(page, 'End maintenance')
    await button(page, 'Start maintenance').waitFor()
    for (const path of ['batch/instances/dc1-client/batch', 'web/instances/external/web']) {
      await go(`services/${path}`)
      if (path.startsWith('web')) await button(page, 'Start maintenance').waitFor({ state: 'detached' })
      await button(page, 'Deregister').click()
      await answer(page, 'Deregister')
      await page.getByText('This instance is not registered').waitFor()
    }
    assert.deepEqual(await ui.must('GET', '/v1/agent/services'), {})
    assert.deepEqual(await ui.must('GET', '/v1/catalog/service/web'), [])
  })

  test("the page's node has maintenance too", async () => {
    await go('nodes/dc1-client')
    await button(page, 'Start maintenance').click()
    await answer(page, 'Start maintenance')
    await button(page, 'End maintenance').waitFor()
    await go('overview')
    await items('In maintenance').filter({ hasText: 'dc1-client' }).waitFor()
    assert.equal(await items('Failing nodes').count(), 0)
  })

  test("deregistering another agent's instance warns and offers a drain, which needs a second look", async () => {
    await go('services/remote/instances/dc1-server1/remote')
    await button(page, 'Deregister').click()
    await page.getByText('The agent on dc1-server1 would register this instance again').waitFor()
    await answer(page, 'Drain instead')
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Reason').fill('<b>bad</b> disk')
    await dialog.getByLabel('Your name').fill('ann')
    await dialog.getByLabel('Ends').selectOption('2h')
    await dialog.getByRole('button', { name: 'Drain', exact: true }).click()
    await dialog.getByText('No healthy instance of remote would remain').waitFor()
    await checkAccessible(page)
    assert.deepEqual(await ui.must('GET', '/v1/drains'), [])
    await answer(page, 'Drain anyway')
    await page
      .getByRole('status')
      .filter({ hasText: /Drained.*<b>bad<\/b> disk.*ann.*in 1\d\d minutes/ })
      .waitFor()
    assert.deepEqual(await ui.must('GET', '/v1/health/service/remote?passing'), [])
    await button(page, 'Stop drain').click()
    await answer(page, 'Stop drain')
    await button(page, 'Stop drain').waitFor({ state: 'detached' })
    assert.deepEqual(await ui.must('GET', '/v1/drains'), [])
  })

  test('a node without an agent is drained on its page, and is no failure', async () => {
    await go('nodes/external')
    await button(page, 'Drain').click()
    await page.getByRole('dialog').getByLabel('Reason').fill('reboot')
    await page.keyboard.press('Enter')
    await answer(page, 'Drain anyway')
    await page.getByText('The node external is drained').waitFor()
    await go('overview')
    await items('In maintenance').filter({ hasText: 'external' }).waitFor()
    assert.equal(await items('Failing nodes').count(), 0)
  })

  test('a token that may only read sees a drain, and gets a reason and no action', async () => {
    const { SecretID } = await ui.token('service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }')
    const reader = await open(ui.url('services/api/instances/external/api-1'), ui.loggedIn(SecretID))
    await reader.getByText('needs a token with service:write on api').waitFor()
    await reader.getByText('The node external is drained').waitFor()
    for (const name of ['Deregister', 'Drain', 'Stop drain']) assert.equal(await button(reader, name).count(), 0)
    assert.deepEqual(errors, [])
  })
})
