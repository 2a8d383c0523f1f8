/** What the browser tests of the KV pages share: a secured cluster, one page, and ways to find its parts. */
import assert from 'node:assert/strict'
import { after, afterEach, before } from 'node:test'
import type { Page } from 'playwright-core'
import { type Consul, connect } from '../../../src/api/index.ts'
import type { DatacenterOptions } from '../../support/envoy/datacenter.ts'
import { checkAppearance } from './appearance.ts'
import { browsing } from './browser.ts'
import { MANAGEMENT, type SecuredUi, startSecuredUi } from './secured.ts'

/** The flags of Consul's locks, which a double cannot hold. */
export const FLAGS = 3304740253564472344n

export function kvPages(options?: DatacenterOptions) {
  const { open, errors } = browsing()
  const all = {} as { ui: SecuredUi; page: Page; consul: Consul }
  before(async () => {
    all.ui = await startSecuredUi(options)
    all.consul = connect({ address: all.ui.origin, token: MANAGEMENT })
    all.page = await open(all.ui.url('kv'), { ...all.ui.loggedIn(), reducedMotion: 'reduce' })
    // The warning about unsaved changes.
    all.page.on('dialog', (dialog) => void dialog.accept())
  })
  afterEach(() => assert.deepEqual(errors.splice(0), []))
  after(() => all.ui?.stop())

  const button = (name: string, page = all.page) => page.getByRole('button', { name, exact: true })
  const entry = async (key: string) => (await all.consul.kv.get(key)).value
  return Object.assign(all, {
    open,
    button,
    entry,
    visit: (path: string) => all.page.goto(all.ui.url(path)),
    editor: (name = 'Value', page = all.page) => page.getByRole('textbox', { name, exact: true }),
    link: (name: string) => all.page.getByRole('main').getByRole('link', { name, exact: true }),
    text: (text: string | RegExp) => all.page.getByText(text).first().waitFor(),
    /** Clicks a button of the open dialog. */
    answer: (name: string) => all.page.getByRole('dialog').getByRole('button', { name, exact: true }).click(),
    async action(name: string) {
      await button('Actions').click()
      await button(name).click()
    },
    saved: () => all.page.getByRole('status').getByText('Saved', { exact: true }).waitFor(),
    async stored(key: string) {
      const pair = await entry(key)
      return pair === null ? undefined : Buffer.from(pair.Value).toString()
    },
    checkLooks: () => checkAppearance(all.page),
  })
}
