/** The editor of config entries, and the pages that show their effect: the routing graph and the tabs of gateways. */
import assert from 'node:assert/strict'
import { after, afterEach, before, suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { checkAppearance } from './appearance.ts'
import { browsing, skip } from './browser.ts'
import { answer, beforeNextWrite, button, save, setSources, sourcesOf } from './mesh-steps.ts'
import { type SecuredUi, startSecuredUi } from './secured.ts'

/** Matches once the editor has loaded, and the token is known to have the permission. */
const editor = (page: Page) =>
  page
    .getByRole('textbox', { name: 'Entry as JSON' })
    .and(page.locator('[contenteditable=true]:not([aria-readonly=true])'))

suite('config entries in the web UI', { skip, timeout: 500_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  let page: Page
  const go = (path: string) => page.goto(ui.url(path))
  const write = (entry: object) => ui.must('PUT', '/v1/config', entry)
  const defaults = (Name: string, Protocol: string) => ({ Kind: 'service-defaults', Name, Protocol })
  const protocolOf = async (name: string) =>
    (await ui.must<{ Protocol: string }>('GET', `/v1/config/service-defaults/${encodeURIComponent(name)}`)).Protocol
  const register = (Service: string, Kind?: string) =>
    ui.must('PUT', '/v1/catalog/register', { Node: 'app', Address: '10.0.0.1', Service: { Service, Kind, Port: 80 } })

  before(async () => {
    ui = await startSecuredUi()
    await write({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
    await register('web')
    page = await open(ui.url('config'), ui.loggedIn())
  })
  afterEach(async () => {
    await page.unrouteAll({ behavior: 'ignoreErrors' })
    assert.deepEqual(errors, [])
  })
  after(() => ui?.stop())

  for (const moment of ['while the entry is open', 'while the save is in flight']) {
    test(`a deny that is added ${moment} is not undone`, async () => {
      const api = { Name: 'api', Action: 'allow' }
      const addDeny = () => setSources(ui, 'web', [api, { Name: 'evil', Action: 'deny' }])
      await setSources(ui, 'web', [api])
      await go('config/service-intentions/web')
      await editor(page).press('Control+End')
      await editor(page).press('Space')
      await button(page, 'Discard changes').waitFor()
      await (moment.includes('open') ? addDeny() : beforeNextWrite(page, addDeny))
      await button(page, 'Save').click()
      const conflict = page.getByRole('region', { name: 'Conflict' })
      await conflict.getByText(/evil/).first().waitFor()
      assert.deepEqual(await sourcesOf(ui, 'web'), ['api allow', 'evil deny'])
      await button(conflict, 'Discard my changes').click()
      await editor(page).getByText('"evil"').waitFor()
    })
  }

  test('changing the name in the editor never overwrites another entry', async () => {
    await write(defaults('one', 'http'))
    await write(defaults('two', 'grpc'))
    await go('config/service-defaults/one')
    await editor(page).fill(JSON.stringify(defaults('two', 'tcp')))
    await button(page, 'Create it as a new entry').click()
    await page.getByText('service-defaults/two already exists, and was not changed').waitFor()
    assert.equal(await button(page, 'Save').isDisabled(), true)
    await checkAppearance(page)

    const name = 'one?x=<b>1</b> #%'
    await editor(page).fill(JSON.stringify(defaults(name, 'tcp')))
    await page.getByText(`another entry: service-defaults/${name}`).waitFor()
    await button(page, 'Create it as a new entry').click()
    await page.getByRole('heading', { name }).waitFor()
    assert.deepEqual(await Promise.all(['one', 'two', name].map(protocolOf)), ['http', 'grpc', 'tcp'])
    await editor(page).getByText('"tcp"').waitFor()
    await button(page, 'Delete').click()
    await answer(page, 'Delete')
    await page.waitForURL(/config$/)
    const left = await ui.must<{ Name: string }[]>('GET', '/v1/config/service-defaults')
    assert.deepEqual(
      left.map(({ Name }) => Name),
      ['one', 'two'],
    )
  })

  test('a name in another case, which would detach the intentions from their service, is saved only if confirmed', async () => {
    const Sources = [{ Name: 'evil', Action: 'deny' }]
    const storedName = async () => (await ui.must<{ Name: string }>('GET', '/v1/config/service-intentions/cart')).Name
    await setSources(ui, 'cart', Sources)
    await go('config/service-intentions/cart')
    await editor(page).fill(JSON.stringify({ Kind: 'service-intentions', Name: 'Cart', Sources }))
    await button(page, 'Save').click()
    await page.getByRole('dialog').getByText('Rename cart to Cart?').waitFor()
    assert.equal(await storedName(), 'cart')
    await answer(page, 'Rename')
    await ui.until('it is renamed', async () => (await storedName()) === 'Cart')
    await page.getByRole('status').getByText('Saved').waitFor()
  })

  test('a pasted file with a BOM and CRLF is saved', async () => {
    await write(defaults('pasted', 'http'))
    await go('config/service-defaults/pasted')
    await editor(page).press('Control+a')
    await page.keyboard.insertText(`\ufeff${JSON.stringify(defaults('pasted', 'grpc'))}\r\n`)
    await save(page)
    assert.equal(await protocolOf('pasted'), 'grpc')
  })

  test('an entry is created from a template, unless it exists', async () => {
    await go('config/new?name=two')
    await editor(page).getByText('"two"').waitFor()
    await button(page, 'Create').click()
    await page.getByRole('link', { name: 'Open the existing entry' }).waitFor()
    assert.equal(await protocolOf('two'), 'grpc')
    await checkAppearance(page)
    await page.getByLabel('Kind').selectOption('mesh')
    await editor(page).getByText('"MeshDestinationsOnly"').waitFor()
    await button(page, 'Create').click()
    await page.waitForURL(/config\/mesh\/mesh$/)
    await go('config?kind=mesh,proxy-defaults')
    await page.getByRole('link', { name: 'mesh (mesh)' }).waitFor()
    assert.deepEqual(await page.locator('tbody .row-link').allTextContents(), [
      'global (proxy-defaults)',
      'mesh (mesh)',
    ])
    await checkAppearance(page)
  })

  test("a token with write on web edits web's defaults, and no mesh-wide entry", async () => {
    await write(defaults('web', 'http'))
    const { SecretID } = await ui.token('service "web" { policy = "write" }')
    const own = await open(ui.url('config'), ui.loggedIn(SecretID))
    await own.getByRole('link', { name: 'Create entry' }).waitFor()
    await own.getByRole('link', { name: 'web (service-defaults)' }).click()
    await editor(own).fill(JSON.stringify({ ...defaults('web', 'http'), MaxInboundConnections: 7 }))
    await save(own)
    const stored = await ui.must<{ MaxInboundConnections: number }>('GET', '/v1/config/service-defaults/web')
    assert.equal(stored.MaxInboundConnections, 7)
    for (const [path, rule] of [
      ['proxy-defaults/global', 'mesh = "write"'],
      ['service-intentions/web', 'intentions = "write"'],
    ] as const) {
      await own.goto(ui.url(`config/${path}`))
      await own.getByText(rule).waitFor()
      assert.equal(await button(own, 'Save').count(), 0)
    }
  })

  test('the routing graph shows routes, weights, redirects and failover as nested lists', async () => {
    await go('services/web/routing')
    await page.getByText(/No router, splitter or resolver/).waitFor()
    await page.getByRole('link', { name: 'Add splitter' }).waitFor()
    const Failover = { v1: { Targets: [{ Datacenter: 'dc2' }, { Peer: 'west' }] } }
    const Subsets = { v1: { Filter: 'Service.Meta.version == v1' }, v2: {} }
    await write({ Kind: 'service-resolver', Name: 'web', Subsets, Failover })
    await write({ Kind: 'service-resolver', Name: 'old-admin', Redirect: { Service: 'admin' } })
    const Splits = [87.5, 12.5].map((Weight, at) => ({ Weight, ServiceSubset: `v${at + 1}` }))
    await write({ Kind: 'service-splitter', Name: 'web', Splits })
    const Match = { HTTP: { PathPrefix: '/admin', Header: [{ Name: 'x-debug', Exact: '<b>', Invert: true }] } }
    await write({ Kind: 'service-router', Name: 'web', Routes: [{ Match, Destination: { Service: 'old-admin' } }] })

    const items = page.getByRole('region', { name: 'Routing of web' }).getByRole('listitem')
    await items
      .filter({ hasText: /Path starts with \/admin.*x-debug is not <b>.*Redirected from old-admin.*admin/ })
      .waitFor()
    const splits = items.filter({ hasText: 'All other requests' }).getByRole('listitem')
    await splits.filter({ hasText: /^12\.5%web subset v2/ }).waitFor()
    const failover = splits.filter({ hasText: /^87\.5%web subset v1/ }).getByRole('listitem')
    assert.match((await failover.allTextContents()).join('|'), /^web.*datacenter dc2.*\|web.*peer west/)
    await checkAppearance(page)
    await go('routing-config/old-admin')
    await page.getByRole('link', { name: 'Redirected from old-admin' }).click()
    await editor(page).getByText('"Redirect"').waitFor()
  })

  test('ingress and terminating gateways list their services', async () => {
    await Promise.all([register('edge', 'ingress-gateway'), register('exit', 'terminating-gateway')])
    const Services = [{ Name: 'web', Hosts: ['shop.example'] }, { Name: 'absent' }]
    await write({ Kind: 'ingress-gateway', Name: 'edge', Listeners: [{ Port: 8443, Protocol: 'http', Services }] })
    await write({
      Kind: 'terminating-gateway',
      Name: 'exit',
      Services: [{ Name: 'web', CAFile: '/ca', SNI: 'w.example' }],
    })
    await go('services/edge/upstreams')
    await page.getByRole('row', { name: /^web/ }).getByText('shop.example:8443').waitFor()
    await page
      .getByRole('row', { name: /^absent/ })
      .getByText('No instances')
      .waitFor()
    await checkAppearance(page)
    await go('services/edge/upstreams?instance=not-registered')
    await page.getByText('1 of 2').waitFor()
    await go('services/exit/services')
    await page.getByRole('row', { name: /^web/ }).getByText('TLS · SNI w.example').waitFor()
    await go('services/exit/intentions')
    await page.getByRole('link', { name: 'evil → web' }).waitFor()
  })

  test('an API gateway shows its listeners and routes, and why a route is not bound', async () => {
    await register('front', 'api-gateway')
    await write({ Kind: 'api-gateway', Name: 'front', Listeners: [{ Name: 'public', Port: 8080, Protocol: 'http' }] })
    const parent = (SectionName: string) => [{ Kind: 'api-gateway', Name: 'front', SectionName }]
    const Matches = [{ Method: 'GET', Path: { Match: 'prefix', Value: '/shop' } }]
    const Rules = [{ Matches, Services: [{ Name: 'web', Weight: 3 }, { Name: 'admin' }] }]
    await write({ Kind: 'http-route', Name: 'shop', Parents: parent('public'), Rules })
    await write({ Kind: 'http-route', Name: 'lost', Parents: parent('nowhere'), Rules })
    await go('services/front/upstreams')
    const card = (title: string) => page.locator('section', { has: page.getByRole('heading', { name: title }) })
    await card('Listener public')
      .getByRole('listitem')
      .filter({ hasText: /^shop.*GET.*\/shop.*web 75%.*admin 25%/ })
      .waitFor()
    await card('Routes that are not bound')
      .getByRole('listitem')
      .filter({ hasText: /^lost.*FailedToBind/ })
      .waitFor()
    await checkAppearance(page)
    await go('config')
    await page.getByRole('row', { name: /^lost/ }).getByText('Problem').waitFor()
  })
})

suite('config entries in the web UI of a secondary datacenter', { skip, timeout: 240_000 }, () => {
  const { open, errors } = browsing()
  const agents: AgentProcess[] = []
  after(() => Promise.all(agents.map((agent) => agent.kill())))

  test("saves are checked against the primary's index, not the copy's", async () => {
    const primary = await startAgentProcess(['-dev', '-node=x'])
    agents.push(primary)
    const entry = { Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'api', Action: 'allow' }] }
    // Takes the primary's index beyond any that the secondary reaches.
    for (let count = 0; count < 100; count++) await primary.http('PUT', '/v1/kv/a', String(count))
    await primary.http('PUT', '/v1/config', JSON.stringify(entry))
    const join = `-retry-join-wan=127.0.0.1:${primary.ports.serfWan}`
    const secondary = await startAgentProcess([
      '-dev',
      '-node=y',
      '-datacenter=dc2',
      '-hcl=primary_datacenter="dc1"',
      join,
    ])
    agents.push(secondary)
    const root = `http://127.0.0.1:${secondary.ports.http}/ui/dc2`
    const stored = async () => JSON.parse((await primary.http('GET', '/v1/config/service-intentions/web')).body)

    const page = await open(`${root}/intentions`)
    await page.getByRole('link', { name: 'api → web' }).click()
    await page.getByText('Changes are written in the primary datacenter, dc1').waitFor()
    await page.getByRole('radio', { name: 'Deny' }).check()
    await save(page)
    assert.equal((await stored()).Sources[0].Action, 'deny')
    await page.goto(`${root}/config/service-intentions/web`)
    await editor(page).fill(JSON.stringify({ ...entry, Meta: { from: 'dc2' } }))
    await save(page)
    assert.deepEqual((await stored()).Meta, { from: 'dc2' })
    assert.deepEqual(errors, [])
  })

  test("an edit of a datacenter with another primary is refused, not applied to the agent's", async () => {
    const [primary] = agents as [AgentProcess]
    const join = `-retry-join-wan=127.0.0.1:${primary.ports.serfWan}`
    const unrelated = await startAgentProcess(['-dev', '-node=z', '-datacenter=dc3', join])
    agents.push(unrelated)
    const path = '/v1/config/service-intentions/db'
    const entry = { Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'api', Action: 'allow' }] }
    for (const agent of [primary, unrelated]) await agent.http('PUT', '/v1/config', JSON.stringify(entry))
    const isReady = async (agent: AgentProcess, read: string) => (await agent.http('GET', read)).status === 200
    while (!(await isReady(primary, `${path}?dc=dc3`)) || !(await isReady(unrelated, `${path}?dc=dc2`)))
      await sleep(100)
    while (!(await unrelated.http('GET', '/v1/connect/ca/roots?dc=dc2')).body.includes('BEGIN')) await sleep(100)
    const actions = () =>
      Promise.all(
        [primary, unrelated].map(async (agent) => JSON.parse((await agent.http('GET', path)).body).Sources[0].Action),
      )
    const deny = async (agent: AgentProcess, datacenter: string) => {
      const page = await open(`http://127.0.0.1:${agent.ports.http}/ui/${datacenter}/intentions`)
      await page.getByRole('link', { name: 'api → db' }).click()
      await page.getByRole('radio', { name: 'Deny' }).check()
      await button(page, 'Save').click()
      await page.getByText(`Use the UI of an agent in ${datacenter}`).waitFor()
    }
    await deny(primary, 'dc3')
    await deny(unrelated, 'dc2')
    assert.deepEqual(await actions(), ['allow', 'allow'])
    assert.deepEqual(errors, [])
  })
})
