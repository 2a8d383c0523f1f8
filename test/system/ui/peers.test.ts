/** The life of a peering between two secured clusters, driven from their web UIs. */
import assert from 'node:assert/strict'
import { after, afterEach, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { type PeerCluster, peeringLab } from '../../support/peering.ts'
import { MANAGEMENT } from '../../support/secured.ts'
import { checkAppearance } from './appearance.ts'
import { browsing, skip } from './browser.ts'
import { answer, button } from './mesh-steps.ts'

suite('peers in the web UI', { skip, timeout: 500_000 }, () => {
  const { open, errors } = browsing()
  const lab = peeringLab()
  /** East accepts, and west dials. */
  let east: PeerCluster
  let west: PeerCluster
  let accepting: Page
  let dialing: Page
  const originOf = (cluster: PeerCluster) => `http://127.0.0.1:${cluster.front.ports.http}`
  const urlOf = (cluster: PeerCluster, path: string) => `${originOf(cluster)}/ui/${cluster.name}/${path}`
  const openAs = (cluster: PeerCluster, value: string) =>
    open(urlOf(cluster, 'peers'), {
      permissions: ['clipboard-read', 'clipboard-write'],
      storageState: {
        cookies: [],
        origins: [{ origin: originOf(cluster), localStorage: [{ name: 'proconsul.token', value }] }],
      },
    })
  const showState = (page: Page, state: string) =>
    page.locator('.page-header').getByText(state, { exact: true }).waitFor()

  /** Copies the token from its dialog, where it is masked, and closes that. */
  async function takeToken(page: Page): Promise<string> {
    const dialog = page.getByRole('dialog', { name: 'Peering token for west' })
    await button(dialog, 'Copy peering token').click()
    let token = ''
    await button(dialog, 'Show token').click()
    const shown = await dialog.getByText(/^eyJ/).textContent()
    await lab.until('the token is in the clipboard', async () => {
      token = await page.evaluate<string>('navigator.clipboard.readText()')
      return token === shown
    })
    await button(dialog, 'Hide token').click()
    await button(dialog, 'Show token').waitFor()
    assert.equal((await page.content()).includes(token), false)
    await answer(page, 'Done')
    await dialog.waitFor({ state: 'detached' })
    const kept = await page.evaluate<string>('JSON.stringify([localStorage, sessionStorage, location.href])')
    assert.equal(kept.includes(token), false)
    return token
  }

  before(async () => {
    const settings = { ui_config: { enabled: true } }
    ;[east, west] = await Promise.all([
      lab.cluster('east', { settings }),
      lab.cluster('west', { settings, clients: ['ours'] }),
    ])
    accepting = await openAs(east, MANAGEMENT)
    dialing = await openAs(west, MANAGEMENT)
  })
  afterEach(() => assert.deepEqual(errors, []))
  after(() => lab.stop())

  test('a token is generated and regenerated in one cluster, and only the new one establishes the peering', async () => {
    await accepting.getByText('No peers', { exact: true }).waitFor()
    await button(accepting, 'Generate token').click()
    await accepting.getByLabel('Peer name').fill('West!')
    await answer(accepting, 'Generate token')
    await accepting.getByText(/lower-case letters/).waitFor()
    await accepting.getByLabel('Peer name').fill('west')
    await answer(accepting, 'Generate token')
    await button(accepting, 'Show token').waitFor()
    assert.doesNotMatch(await accepting.content(), /eyJ/)
    await checkAppearance(accepting)
    const first = await takeToken(accepting)

    await button(accepting, 'Generate token').click()
    await accepting.getByLabel('Peer name').fill('west')
    await answer(accepting, 'Generate token')
    await accepting.getByText('A peer with this name already exists.').waitFor()
    await answer(accepting, 'Cancel')
    await accepting
      .getByRole('row', { name: /Pending/ })
      .getByRole('link', { name: 'west' })
      .click()
    await button(accepting, 'Regenerate token').click()
    await answer(accepting, 'Regenerate token')
    const second = await takeToken(accepting)

    await button(dialing, 'Establish peering').click()
    await dialing.getByLabel('Peer name').fill('east')
    await dialing.getByLabel('Peering token').fill(first)
    await answer(dialing, 'Establish peering')
    await dialing
      .getByRole('dialog')
      .getByRole('alert')
      .getByText(/secret/)
      .waitFor()
    await dialing.getByLabel('Peering token').fill(second)
    await answer(dialing, 'Establish peering')
    await dialing.waitForURL(/peers\/east$/)
    await Promise.all([showState(dialing, 'Active'), showState(accepting, 'Active')])
  })

  test('the tabs show imported and exported services, and server addresses', async () => {
    await east.register('web', 'web-1')
    await east.register('db', 'db-1', 'critical')
    await west.register('local', 'local-1')
    await east.export(west, ['web', 'db'])
    await dialing.goto(urlOf(west, 'peers/east/imported-services'))
    await dialing.getByRole('row', { name: /^db Down/ }).waitFor()
    await dialing.getByRole('row', { name: /^web Passing/ }).waitFor()
    assert.deepEqual(await dialing.locator('tbody .row-link').allTextContents(), ['db', 'web'])
    assert.match((await dialing.getByRole('link', { name: 'web', exact: true }).getAttribute('href'))!, /peer=east/)
    await checkAppearance(dialing)
    await dialing.getByRole('link', { name: 'Server addresses' }).click()
    await dialing.getByText(`127.0.0.1:${east.front.ports.grpcTls}`).waitFor()
    await accepting.getByRole('link', { name: 'Exported services' }).click()
    await accepting.getByRole('link', { name: 'db', exact: true }).waitFor()
  })

  test("a reader gets no buttons, and another datacenter's page shows no peers", async () => {
    await west.must('PUT', '/v1/acl/policy', { Name: 'peers', Rules: 'peering = "read"' })
    const { SecretID } = await west.must<{ SecretID: string }>('PUT', '/v1/acl/token', {
      Policies: [{ Name: 'peers' }],
    })
    const page = await openAs(west, SecretID)
    await page.getByRole('row', { name: /^east.*Active/ }).waitFor()
    assert.equal(await button(page, 'Generate token').count(), 0)
    await page.goto(`${originOf(west)}/ui/other/peers`)
    await page.getByText('This agent shows only the peers of west').waitFor()
    await page.goto(`${originOf(west)}/ui/other/overview`)
    await page.getByText('only the UI of an agent in other shows this').waitFor()
    assert.equal(await page.getByRole('link', { name: 'east' }).count(), 0)
    await page.close()
  })

  test('a failing peering shows since when and why, and is deleted after confirmation', async () => {
    const page = dialing
    await accepting.close()
    await page.goto(urlOf(west, 'peers'))
    await east.front.agent.kill('SIGKILL')
    const row = page.getByRole('row', { name: /^east.*Failing/ })
    await row.waitFor()
    const { FailingSince } = (await lab.untilState(west, east, 'FAILING')).StreamStatus!
    await row
      .locator(`time[datetime="${new Date(FailingSince!).toISOString()}"]`)
      .first()
      .waitFor()
    await lab.until('the row has the reason', async () => {
      const { LastError } = (await west.peering(east))!.StreamStatus!
      return (await row.textContent())!.includes(LastError!)
    })
    await checkAppearance(page)
    await row.getByRole('link').click()
    await page.getByRole('alert').getByText('Failing since').waitFor()
    await page
      .getByRole('row', { name: /^web Unknown/ })
      .getByRole('link')
      .click()
    await page.getByText('The peering with east is failing').waitFor()
    await page.getByText('web-1').first().waitFor()
    assert.equal(await page.locator('main .status-passing').count(), 0)
    await page.goBack()
    await button(page, 'Delete').click()
    await answer(page, 'Cancel')
    assert.equal((await west.peering(east))?.State, 'FAILING')
    await button(page, 'Delete').click()
    await answer(page, 'Delete')
    await page.getByText('No peers', { exact: true }).waitFor()
    assert.equal(await west.peering(east), undefined)
  })
})
