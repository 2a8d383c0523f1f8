/** Filters are exact, results stay current, Back keeps its place, and failures are called what they are. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { skip } from './browser.ts'
import { kvPages } from './kv-pages.ts'
import { expectRows, rowOf, visit } from './tables.ts'

suite('finding things', { skip, timeout: 300_000 }, () => {
  const all = kvPages()
  const { button, text } = all
  const go = (path: string) => visit(all.page, all.ui.url(path))
  const register = (Service: string, ID: string, Status: string, fields = {}) =>
    all.ui.must('PUT', '/v1/catalog/register', {
      Node: 'external',
      Address: '10.0.0.1',
      Service: { Service, ID, ...fields },
      Check: { CheckID: ID, Name: 'Probe', ServiceID: ID, Status },
    })

  test('tags, name and status combine in the URL, and the counts follow', async () => {
    const { page } = all
    await register('web', 'web-1', 'passing', { Tags: ['prod', 'v1'] })
    await register('web', 'web-2', 'passing', { Tags: ['prod', 'v10'] })
    await register('web-old', 'web-old', 'critical', { Tags: ['prod'] })
    await register('web-next', 'web-next', 'critical', {
      Tags: ['preprod', ...Array.from({ length: 40 }, (_, n) => `a${n}`)],
    })
    await register('db', 'db', 'critical', { Tags: ['prod'] })
    await go('services?filter=web')
    await button('Tags').click()
    await page.getByLabel('Search: Tags').fill('prod')
    await page.getByLabel('prod 2').check()
    await expectRows(page, 'Services', ['web-old', 'web'])
    await page.locator('.toolbar').getByRole('button', { name: 'Health' }).click()
    await page.getByLabel('Critical 1').check()
    await expectRows(page, 'Services', ['web-old'])
    assert.equal(new URL(page.url()).search, '?filter=web&tag=prod&status=critical')
    await go('services/web/tags')
    await all.link('v1').click()
    await expectRows(page, 'Instances', ['web-1'])
  })

  test('a service of which only the sidecar fails is not down', async () => {
    await register('api', 'api', 'passing')
    const proxy = { DestinationServiceName: 'api', DestinationServiceID: 'api' }
    await register('api-proxy', 'api-proxy', 'critical', { Kind: 'connect-proxy', Port: 21_000, Proxy: proxy })
    await go('services')
    await rowOf(all.page, 'api').filter({ hasText: 'Sidecar failing' }).waitFor()
    await go('services/api')
    await text('Sidecar failing')
    await register('api', 'api-2', 'critical')
    await text('Degraded')
    await register('api', 'api', 'critical')
    await all.page.getByText('Down', { exact: true }).waitFor()
  })

  test('the history has the failure of an instance that never passed', async () => {
    await all.ui.must('PUT', '/v1/agent/service/register', { Name: 'bad', Check: { CheckID: 'bad', TTL: '1h' } })
    await go('history?service=bad')
    await text('Starting')
    await all.ui.must('PUT', '/v1/agent/check/fail/bad?note=refused')
    await all.page
      .getByRole('listitem')
      .filter({ hasText: /Critical.*refused/ })
      .waitFor()
  })

  test('a first failure is recorded without a note too, and after a change of tags', async () => {
    const { must } = all.ui
    const put = (Name: string, Tags: string[] = []) =>
      must('PUT', '/v1/agent/service/register', { Name, Tags, Check: { CheckID: Name, TTL: '1h' } })
    for (const [name, query] of [
      ['retagged', '?note=refused'],
      ['silent', ''],
    ] as const) {
      await put(name)
      await go(`history?service=${name}`)
      await text('Starting')
      if (query !== '') await put(name, ['v2'])
      await must('PUT', `/v1/agent/check/fail/${name}${query}`)
      await all.page
        .getByRole('listitem')
        .filter({ hasText: new RegExp(`Critical.*${name}`) })
        .waitFor()
    }
    const [check] = (await all.consul.health.checks('silent')).value
    assert.deepEqual([check!.Output, check!.Notes], ['', ''])
    await go('services?filter=silent')
    await text('Down')
  })

  test("a folder's search and a query's result follow their data", async () => {
    const { page, consul } = all
    await consul.kv.put('app/deep/a', 'needle')
    await go('kv/app/?filter=needle')
    await expectRows(page, 'Search', ['deep/a'])
    await consul.kv.delete('app/deep/a')
    await text('No matches')

    const ID = await consul.query.create({ Name: 'q', Service: { Service: 'web' } })
    await go(`queries/${ID}`)
    await button('Run').click()
    await text('2 instances in dc1')
    await register('web', 'web-2', 'critical')
    await text('1 instance in dc1')
    await consul.query.update({ ID, Name: 'q', Service: { Service: 'db' } })
    await text('0 instances in dc1')
  })

  test('Back returns to the place in a long list', async () => {
    const { page } = all
    for (let from = 100; from < 400; from += 50)
      await all.consul.txn(Array.from({ length: 50 }, (_, n) => ({ KV: { Verb: 'set', Key: `long/${from + n}` } })))
    await go('kv/long/')
    await text('300 total')
    await page.evaluate('scrollTo(0, 8000)')
    await all.link('303').click()
    await button('Save').waitFor()
    await page.goBack()
    await all.link('303').waitFor()
    assert.equal(await page.evaluate('scrollY'), 8000)
  })

  test('Back shows as many checks as were shown', async () => {
    const Checks = Array.from({ length: 60 }, (_, n) => ({ CheckID: `c${n}`, Name: `c${n}`, Status: 'passing' }))
    await all.ui.must('PUT', '/v1/catalog/register', { Node: 'many', Address: '10.0.0.2', Checks })
    await go('nodes/many/health-checks')
    await button('Show more (10 left)').click()
    await go('kv/long/')
    await text('300 total')
    await all.page.goBack()
    await all.page.getByRole('list', { name: 'Health checks' }).getByRole('listitem').nth(59).waitFor()
  })

  test('a narrow menu shows the whole of a long tag', async () => {
    const tag = 'traefik.http.routers.web.rule=Host(`www.example.com`) && PathPrefix(`/one`)'
    await register('routed', 'routed', 'passing', { Tags: [tag] })
    await all.page.setViewportSize({ width: 375, height: 700 })
    await go('services?filter=routed')
    await button('Tags').click()
    const label = all.page.locator('.menu-item').getByText(tag)
    assert.ok(await label.evaluate((element) => element.scrollWidth <= element.clientWidth))
    const { x, width } = (await label.boundingBox())!
    assert.ok(x >= 0 && x + width <= 375)
  })
})
