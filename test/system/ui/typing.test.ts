/** Typing stays responsive in a large value, and in a long list that keeps changing. The bounds are on CPU time. */
import assert from 'node:assert/strict'
import { after, before, suite, type TestContext, test } from 'node:test'
import type { Page } from 'playwright-core'
import { shown } from './acl-steps.ts'
import { browsing, skip } from './browser.ts'
import { type SecuredUi, startSecuredUi } from './secured.ts'

const SERVICES = 2000
/** Longer than the editor waits before it checks the syntax. */
const PAUSE_MS = 300

/** @returns the CPU time of the page's main thread for each key, in milliseconds */
async function type(t: TestContext, page: Page, keys: readonly string[]): Promise<number> {
  const session = await page.context().newCDPSession(page)
  await session.send('Performance.enable', { timeDomain: 'threadTicks' })
  const busyMs = async () =>
    1000 * (await session.send('Performance.getMetrics')).metrics.find(({ name }) => name === 'TaskDuration')!.value
  await page.evaluate(`window.longest = 0, new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) longest = Math.max(longest, duration)
  }).observe({ type: 'longtask' })`)
  const start = await busyMs()
  for (const key of keys) await page.keyboard.press(key, { delay: PAUSE_MS })
  const perKeyMs = ((await busyMs()) - start) / keys.length
  t.diagnostic(
    `${Math.round(perKeyMs)} ms of CPU time for each key; longest task: ${await page.evaluate('longest')} ms`,
  )
  return perKeyMs
}

suite('typing', { skip, timeout: 600_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  before(async () => {
    ui = await startSecuredUi()
  })
  after(() => ui?.stop())

  test('in 400 kB of YAML, whose errors are still found', async (t) => {
    const value = Array.from({ length: 14_000 }, (_, n) => `setting_${n}: value-${n}-abc\n`).join('')
    await ui.must('PUT', '/v1/kv/large.yaml', value)
    const page = await open(ui.url('kv/large.yaml/edit'), ui.loggedIn())
    await page.getByRole('button', { name: 'Save' }).waitFor()
    await page.getByText('setting_0').click()
    await page.keyboard.press('End')
    assert.ok((await type(t, page, [...'abcdefghij'])) < 250)
    await page.keyboard.insertText('\nsetting_1: again')
    await shown(page, /Map keys must be unique at line 3/)
    await page.context().close()
  })

  test('in the search of 2,000 services with sidecars, under changes', async (t) => {
    const operations = (n: number, Status: string) => {
      const [Node, ID] = [`node-${n % 50}`, `service-${n}`]
      const sidecar = { ID: `${ID}-proxy`, Service: `${ID}-proxy`, Kind: 'connect-proxy', Port: 21_000 }
      const proxy = { DestinationServiceName: ID, DestinationServiceID: ID }
      return [
        { Service: { Verb: 'set', Node, Service: { ...sidecar, Proxy: proxy } } },
        { Service: { Verb: 'set', Node, Service: { ID, Service: ID, Tags: [`team-${n % 40}`, `build-${n}`] } } },
        { Check: { Verb: 'set', Check: { Node, CheckID: ID, Name: 'Probe', ServiceID: ID, Status } } },
      ]
    }
    const range = (length: number) => Array.from({ length }, (_, n) => n)
    const nodes = range(50).map((n) => ({ Node: { Verb: 'set', Node: { Node: `node-${n}`, Address: '10.0.0.1' } } }))
    await ui.must('PUT', '/v1/txn', nodes)
    for (let from = 0; from < SERVICES; from += 25)
      await ui.must(
        'PUT',
        '/v1/txn',
        range(25).flatMap((n) => operations(from + n, n % 5 ? 'passing' : 'critical')),
      )
    const page = await open(ui.url('services'), ui.loggedIn())
    await shown(page, '2,001 total')
    await page.getByRole('searchbox').click()
    let isTyping = true
    const changes = (async () => {
      for (let n = 0; isTyping; n++) {
        await ui.must('PUT', '/v1/txn', operations(n % 7, n % 2 ? 'passing' : 'critical'))
        await page.waitForTimeout(50)
      }
    })()
    const perKeyMs = await type(t, page, [...'service-', ...range(8).map(() => 'Backspace'), ...'service-1999'])
    isTyping = false
    await changes
    await shown(page, '2 of 4,001')
    assert.ok(perKeyMs < 250)
    assert.deepEqual(errors, [])
  })
})
