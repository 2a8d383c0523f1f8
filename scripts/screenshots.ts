/**
 * Takes screenshots of the web UI on the sample datacenter, after `npm run build:ui` and with chromium on the PATH:
 *
 *     npx node --conditions=proconsul-source scripts/screenshots.ts            # those in docs/images
 *     npx node --conditions=proconsul-source scripts/screenshots.ts --out DIR [--view 375-dark-zh]... [PATH]...
 *
 * Without paths it takes every page. A view is a width, optionally followed by `dark`, `zh` and `anonymous`. In paths,
 * `:token`, `:policy`, `:role` and `:query` stand for the sample's IDs.
 * `--consul` shows the same data in the UI of the binary in `REAL_CONSUL_1_16`.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type Browser, chromium, type Page } from 'playwright-core'
import { BROWSER, QUIET } from '../test/system/ui/browser.ts'
import { loadSample, samplePath } from '../test/system/ui/sample.ts'
import { SAMPLE_PAGES } from '../test/system/ui/sample-pages.ts'
import { MANAGEMENT, type SecuredUi, startSecuredUi } from '../test/system/ui/secured.ts'
import { pageSettled } from '../test/system/ui/settled.ts'

/** File name, path and view. */
const DOCS_IMAGES = [
  ['web-ui-overview', 'overview', '1280'],
  ['web-ui-overview-zh', 'overview', '1280-zh'],
  ['web-ui-services', 'services', '1280'],
  ['web-ui-service', 'services/api/routing', '1280-dark'],
  ['web-ui-key-value', 'kv/shop/settings.yaml/edit?tab=history', '1280'],
] as const
/** Time for what loads without a placeholder, such as permissions and the editor. */
const GRACE_MS = 1000
const LOAD_TIMEOUT_MS = 15_000

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    out: { type: 'string' },
    view: { type: 'string', multiple: true, default: ['1280'] },
    servers: { type: 'string' },
    consul: { type: 'boolean', default: false },
  },
})
const isForDocs = flags.out === undefined
if (isForDocs && (positionals.length > 0 || flags.consul)) throw new Error('paths and --consul need --out')
const paths = positionals.length > 0 ? positionals : SAMPLE_PAGES.map(([path]) => path)
if (flags.consul && !process.env.REAL_CONSUL_1_16) throw new Error('--consul needs REAL_CONSUL_1_16')
const out = resolve(flags.out ?? join(import.meta.dirname, '../docs/images'))
const shots = isForDocs
  ? DOCS_IMAGES
  : flags.view.flatMap((view) => paths.map((path) => [`${path.replace(/\W+/g, '_')}-${view}`, path, view] as const))

async function openView(browser: Browser, ui: SecuredUi, view: string): Promise<Page> {
  const [width, ...traits] = view.split('-')
  const context = await browser.newContext({
    ...(!traits.includes('anonymous') && ui.loggedIn()),
    viewport: { width: Number(width), height: isForDocs ? 760 : 800 },
    deviceScaleFactor: isForDocs ? 1.5 : 1,
    colorScheme: traits.includes('dark') ? 'dark' : 'light',
    locale: traits.includes('zh') ? 'zh-CN' : 'en-US',
  })
  if (flags.consul && !traits.includes('anonymous')) {
    const token = JSON.stringify(await ui.must('GET', '/v1/acl/token/self'))
    await context.addInitScript(`localStorage.setItem('consul:token', ${JSON.stringify(token)})`)
  }
  const page = await context.newPage()
  page.on('pageerror', (error) => console.error(`${page.url()}: ${error}`))
  return page
}

const kind = flags.consul ? '1.16.4' : 'ours'
const backups = mkdtempSync(join(tmpdir(), 'backups-'))
const snapshot_agent = { token: MANAGEMENT, local_storage: { path: backups } }
const ui = await startSecuredUi({
  servers: Number(flags.servers ?? (isForDocs ? 3 : 1)),
  serverKind: kind,
  clientKind: kind,
  serverSettings: isForDocs ? { proconsul: { snapshot_agent } } : {},
})
try {
  const sample = await loadSample(ui)
  await using browser = await chromium.launch({ executablePath: BROWSER!, args: QUIET })
  mkdirSync(out, { recursive: true })
  for (const [view, ofView] of Map.groupBy(shots, ([, , view]) => view)) {
    const page = await openView(browser, ui, view)
    for (const [name, path] of ofView) {
      await page.goto(ui.url(samplePath(path, sample)))
      if (flags.consul) await page.waitForTimeout(2 * GRACE_MS)
      else await Promise.race([pageSettled(page), page.waitForTimeout(LOAD_TIMEOUT_MS)]).catch(() => {})
      await page.waitForTimeout(GRACE_MS)
      const file = join(out, `${name}.png`)
      await page.screenshot({ path: file, animations: 'disabled', fullPage: !isForDocs })
      console.log(file)
    }
    await page.context().close()
  }
} finally {
  await ui.stop()
  rmSync(backups, { recursive: true, force: true })
}
