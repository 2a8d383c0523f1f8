/** Runs VitePress on a copy of the README and of every file that its links lead to. */
import { execFileSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { partsOf } from '../../src/cli/manual/sections.ts'
import { IMAGE, LINK, sitePathOf, targetOf } from './links.ts'
import { sidebarOf } from './sidebar.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const BUILD_MS_MAX = 900_000

export interface SiteOptions {
  /** A folder in which site/package.json is installed. */
  generator: string
  output: string
  /** The path under which the site is served, with a slash at each end. */
  base: string
}

export function buildSite({ generator, output, base }: SiteOptions): void {
  const work = realpathSync(mkdtempSync(join(tmpdir(), 'proconsul-site-')))
  try {
    copyPages(work)
    for (const name of ['.vitepress', 'package.json'])
      cpSync(join(ROOT, 'site', name), join(work, name), { recursive: true })
    symlinkSync(join(generator, 'node_modules'), join(work, 'node_modules'))
    cpSync(join(ROOT, 'src/cli/manual/sections.ts'), join(work, '.vitepress/sections.ts'))
    writeFileSync(join(work, '.vitepress/sidebar.json'), JSON.stringify(sidebarOf(read)))
    rmSync(output, { recursive: true, force: true })
    const args = ['node_modules/vitepress/bin/vitepress.js', 'build', '--outDir', output, '--base', base]
    execFileSync(process.execPath, args, { cwd: work, stdio: ['ignore', 2, 2], timeout: BUILD_MS_MAX })
  } finally {
    rmSync(work, { recursive: true })
  }
}

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')

function copyPages(folder: string): void {
  const reached = new Set(['README.md'])
  for (const path of reached) {
    const copy = join(folder, sitePathOf(path))
    mkdirSync(dirname(copy), { recursive: true })
    if (IMAGE.test(path)) cpSync(join(ROOT, path), copy)
    else if (path.endsWith('.md')) writeFileSync(copy, adapt(path, reached))
    else writeFileSync(copy, `---\nsearch: false\n---\n# ${path}\n\n~~~~text\n${read(path)}\n~~~~\n`)
  }
}

/** Drops a page's comments, and points its links at the site's pages, whose sources it adds to `reached`. */
function adapt(path: string, reached: Set<string>): string {
  function relink(whole: string, label: string, link: string): string {
    if (URL.canParse(link) || link.startsWith('#')) return whole
    const { file, hash } = targetOf(link, path)
    if (statSync(join(ROOT, file)).isDirectory()) return label
    reached.add(file)
    return `[${label}](/${sitePathOf(file)}${hash})`
  }
  return partsOf(read(path))
    .map(({ isCode, text }) => (isCode ? text : text.replace(/(?<!`)<!--.*?-->/gs, '').replace(LINK, relink)))
    .join('')
}
