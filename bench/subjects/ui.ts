/**
 * Measures web UI latencies in a browser: `npm run bench -- ui`, after `npm run
 * build:ui` and with chromium on the PATH. The agent has 5,000 services, a flat folder of 100,000 keys, and with
 * `--million` a million keys in a thousand folders.
 */
import { parseArgs } from 'node:util'
import { chromium, type Page } from 'playwright-core'
import { startAgentProcess } from '../../test/support/process.ts'
import { BROWSER, QUIET } from '../../test/system/ui/browser.ts'
import { pageSettled } from '../../test/system/ui/settled.ts'

const OPS_MAX = 128
const CONCURRENCY = 16

const { values: flags } = parseArgs({ options: { million: { type: 'boolean', default: false } } })
const agent = await startAgentProcess(['-dev', '-node=x', '-log-level=error'])
const root = `http://127.0.0.1:${agent.ports.http}`
const browser = await chromium.launch({ executablePath: BROWSER!, args: QUIET })

async function put(path: string, body: unknown): Promise<void> {
  const response = await fetch(root + path, { method: 'PUT', body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
  await response.arrayBuffer()
}

async function each(count: number, run: (n: number) => Promise<void>): Promise<void> {
  let next = 0
  await Promise.all(
    Array.from({ length: CONCURRENCY }, async () => {
      while (next < count) await run(next++)
    }),
  )
}

async function putKeys(count: number, name: (n: number) => string): Promise<void> {
  await each(Math.ceil(count / OPS_MAX), (n) => {
    const keys = Array.from({ length: Math.min(OPS_MAX, count - n * OPS_MAX) }, (_, at) => name(n * OPS_MAX + at))
    return put(
      '/v1/txn',
      keys.map((Key) => ({ KV: { Verb: 'set', Key, Value: 'eA==' } })),
    )
  })
}

/**
 * Scrolls down by one screen per frame.
 * @returns the longest time between two frames, in ms
 */
async function longestFrame(page: Page): Promise<number> {
  return page.evaluate<number>(`new Promise((done) => {
    let frames = 0, longest = 0, last = performance.now()
    const step = () => {
      const now = performance.now()
      longest = Math.max(longest, now - last)
      last = now
      scrollBy(0, innerHeight)
      if (++frames < 200) requestAnimationFrame(step)
      else done(longest)
    }
    requestAnimationFrame(step)
  })`)
}

const ROW = 'main tbody tr'
const SHOWN = `new MutationObserver(() => {
  if (window.shownAt === undefined && document.querySelector('${ROW}')) window.shownAt = performance.now()
}).observe(document, { childList: true, subtree: true })`

async function open(path: string): Promise<{ page: Page; ms: number }> {
  const page = await (await browser.newContext()).newPage()
  await page.addInitScript(SHOWN)
  await page.goto(root + path)
  await page.locator(ROW).first().waitFor()
  return { page, ms: await page.evaluate<number>('window.shownAt') }
}

/** @returns the time from the search's shortcut until it offers `name`, in ms */
async function searchFor(page: Page, name: string): Promise<number> {
  const startedAt = performance.now()
  await page.keyboard.press('Control+k')
  await page.getByRole('combobox').fill(name)
  await page.getByRole('option', { name }).first().waitFor()
  const ms = performance.now() - startedAt
  await page.keyboard.press('Escape')
  return ms
}

const median = (all: number[]) => all.sort((a, b) => a - b)[all.length >> 1]!
const report = (what: string, value: number, unit: string) =>
  console.log(`${what}: ${Math.round(value * 10) / 10} ${unit}`)

try {
  const first = await browser.newPage()
  await first.goto(`${root}/ui/`)
  await pageSettled(first)
  const bytes = await first.evaluate<number>(
    `performance.getEntries().reduce((sum, { encodedBodySize = 0 }) => sum + encodedBodySize, 0)`,
  )
  report('first page, compressed', bytes / 1000, 'KB')
  await first.close()

  const few = []
  for (let n = 0; n < 7; n++) {
    const { page, ms } = await open('/ui/dc1/services')
    few.push(ms)
    await page.context().close()
  }
  report('until services are shown, median of 7', median(few), 'ms')

  await put('/v1/agent/service/register', { Name: 'aa', Check: { TTL: '1h', Status: 'passing' } })
  await each(5000, (n) =>
    put('/v1/catalog/register', { Node: `n${n % 50}`, Address: '127.0.0.1', Service: { Service: `service-${n}` } }),
  )
  const services = await open('/ui/dc1/services')
  report('until 5,000 services are shown', services.ms, 'ms')
  const seen = []
  for (const status of ['fail', 'pass', 'fail', 'pass', 'fail']) {
    const startedAt = performance.now()
    await put(`/v1/agent/check/${status}/service:aa`, undefined)
    const row = services.page.locator(ROW, { has: services.page.getByRole('link', { name: 'aa', exact: true }) })
    await row
      .locator(status === 'fail' ? '.status-critical' : '.status-passing')
      .first()
      .waitFor()
    seen.push(performance.now() - startedAt)
  }
  report('from a change of a check until it is on the screen, longest of 5', Math.max(...seen), 'ms')
  report('scrolling 5,000 services, longest frame', await longestFrame(services.page), 'ms')
  report('searching 5,000 services', await searchFor(services.page, 'service-4999'), 'ms')

  await putKeys(100_000, (n) => `flat/key-${n}`)
  const flat = await open('/ui/dc1/kv/flat/')
  report('until 100,000 keys are shown', flat.ms, 'ms')
  report('scrolling 100,000 keys, longest frame', await longestFrame(flat.page), 'ms')

  if (flags.million) {
    await flat.page.context().close()
    await putKeys(1_000_000, (n) => `tree/${n % 1000}/${n}`)
    const tree = await open('/ui/dc1/kv/tree/')
    report('until a folder with a million keys below is shown', tree.ms, 'ms')
    report('searching a million keys by prefix', await searchFor(tree.page, 'tree/999/999999'), 'ms')
    const waits = []
    for (let n = 0; n < 200; n++) {
      const startedAt = performance.now()
      await put(`/v1/kv/tree/1/${n}`, n)
      waits.push(performance.now() - startedAt)
    }
    report('a write below it, with the folder on the screen, longest of 200', Math.max(...waits), 'ms')
  }
} finally {
  await browser.close()
  await agent.kill()
}
