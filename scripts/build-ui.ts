/** Builds the web UI into a folder. Every file except index.html has a content hash in its name. */
import { globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { build, type Plugin } from 'esbuild'

const ROOT = resolve(import.meta.dirname, '..')

/** Each is a bundle of its own. */
export const UI_WORKERS = { live: 'ui/live/worker.ts', syntax: 'ui/components/editor/syntax-worker.ts' }

/** Appends the style sheets of components and pages to the kit's, so that a page never appears before its styles. */
const allStyles: Plugin = {
  name: 'all-styles',
  setup(bundler) {
    bundler.onLoad({ filter: /[\\/]ui[\\/]style\.css$/ }, ({ path }) => {
      const own = globSync('*/**/*.css', { cwd: join(ROOT, 'ui'), exclude: ['styles'] }).sort()
      const imports = own.map((file) => `@import "./${file.replaceAll('\\', '/')}";`)
      return { contents: [readFileSync(path, 'utf8'), ...imports].join('\n'), loader: 'css' }
    })
  },
}

/** @returns the name of its file */
async function buildWorker(entry: string, out: string): Promise<string> {
  const { metafile } = await build({
    entryPoints: [join(ROOT, entry)],
    outdir: out,
    entryNames: '[name]-[hash]',
    bundle: true,
    target: 'es2022',
    minify: true,
    metafile: true,
  })
  return basename(Object.keys(metafile.outputs)[0]!)
}

/** @param out the output folder, which is emptied first */
export async function buildUi(out: string): Promise<void> {
  rmSync(out, { recursive: true, force: true })
  mkdirSync(out, { recursive: true })
  const { metafile } = await build({
    define: {
      WORKER_FILE: JSON.stringify(await buildWorker(UI_WORKERS.live, out)),
      SYNTAX_WORKER_FILE: JSON.stringify(await buildWorker(UI_WORKERS.syntax, out)),
    },
    entryPoints: ['main.tsx', 'style.css', 'icon.svg'].map((name) => join(ROOT, 'ui', name)),
    outdir: out,
    entryNames: '[name]-[hash]',
    chunkNames: '[name]-[hash]',
    bundle: true,
    splitting: true,
    format: 'esm',
    target: ['es2022', 'chrome123', 'firefox120', 'safari17.5'],
    minify: true,
    metafile: true,
    tsconfig: join(ROOT, 'ui/tsconfig.json'),
    loader: { '.svg': 'copy' },
    plugins: [allStyles],
    logLevel: 'warning',
  })
  const outputs = Object.keys(metafile.outputs).map((path) => basename(path))
  const named = (start: string) => outputs.find((name) => name.startsWith(`${start}-`))!
  /** Preload the entry point's static imports, so that the browser fetches them in parallel. */
  const main = Object.entries(metafile.outputs).find(([path]) => basename(path) === named('main'))![1]
  const first = main.imports
    .filter(({ kind }) => kind === 'import-statement')
    .map(({ path }) => `<link rel="modulepreload" href="${basename(path)}" />`)
  const page = readFileSync(join(ROOT, 'ui/index.html'), 'utf8')
    .replace('{{script}}', named('main'))
    .replace('{{style}}', named('style'))
    .replace('{{icon}}', named('icon'))
    .replace('{{first}}', first.join('\n    '))
  writeFileSync(join(out, 'index.html'), page)
}

if (process.argv[1] === import.meta.filename) await buildUi(join(ROOT, 'dist/ui'))
