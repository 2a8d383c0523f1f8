/** The web UI on a served snapshot: it asks for the token, names the snapshot, and shows its pages without errors. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serveSnapshot } from '../../../src/agent/frozen/open.ts'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'
import { loadSample, samplePath } from './sample.ts'
import { SAMPLE_PAGES } from './sample-pages.ts'
import { MANAGEMENT, startSecuredUi } from './secured.ts'
import { pageSettled } from './settled.ts'

const NEEDS_CLUSTER = /^overview|create$|denials$|callers$|replication$/

const { open, errors } = browsing()

test('web UI: a snapshot', { skip, timeout: 300_000 }, async (t) => {
  const ui = await startSecuredUi()
  t.after(() => ui.stop())
  const sample = await loadSample(ui)
  const { body } = await fetch(new URL('/v1/snapshot', ui.url()), { headers: { 'X-Consul-Token': MANAGEMENT } })
  const served = await serveSnapshot(body!, { name: 'monday.snap' })
  t.after(served.close)

  const page = await open(served.http)
  await page.getByRole('dialog', { name: 'Log in' }).getByLabel('Token').fill(served.token)
  await page.keyboard.press('Enter')
  await page.getByText('Snapshot viewer').waitFor()
  await page.getByText('Snapshot monday.snap').waitFor()
  for (const [path, shown] of SAMPLE_PAGES.filter(([path]) => !NEEDS_CLUSTER.test(path))) {
    await page.goto(ui.url(samplePath(path, sample)).replace(/^http:\/\/[^/]+/, served.http))
    await page.locator('main').getByText(shown).filter({ visible: true }).first().waitFor()
    await pageSettled(page)
    assert.doesNotMatch(await page.locator('main').innerText(), /running agent/, path)
  }
  await checkAccessible(page)
  assert.deepEqual(errors, [])
})
