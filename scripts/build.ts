/**
 * Builds the published `dist/`: a bundle for each entry point of the package, the CLI (command.ts), and the type
 * declarations.
 *
 * A checkout does not need this, because Node.js runs its TypeScript directly. Loading an agent from a few bundles
 * instead of hundreds of files takes half the CPU time and less memory.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { build, type Plugin } from 'esbuild'
import { buildUi } from './build-ui.ts'
import { buildCommand } from './command.ts'
import { manualPages } from './man.ts'

const ROOT = resolve(import.meta.dirname, '..')
const OUT = join(ROOT, 'dist')

/**
 * Importing a Node builtin evaluates all its exports, some of which are expensive: `node:http` loads fetch, and
 * `node:fs` its promises and streams. This plugin uses `process.getBuiltinModule` instead and reads only the names that
 * are imported; esbuild drops the rest.
 */
const builtins: Plugin = {
  name: 'builtins',
  setup(context) {
    context.onResolve({ filter: /^node:/ }, ({ path }) => ({ path, namespace: 'builtin', sideEffects: false }))
    context.onLoad({ filter: /.*/, namespace: 'builtin' }, ({ path }) => {
      const names = Object.keys(process.getBuiltinModule(path) ?? {}).filter((name) => /^[\w$]+$/.test(name))
      const picks = names
        .filter((name) => name !== 'default')
        .map((name, i) => `const pick${i} = /* @__PURE__ */ pick('${name}'); export { pick${i} as ${name} }`)
      return {
        contents: [
          `const pick = (name) => process.getBuiltinModule('${path}')[name]`,
          ...picks,
          `export default /* @__PURE__ */ process.getBuiltinModule('${path}')`,
        ].join('\n'),
      }
    })
  },
}

rmSync(OUT, { recursive: true, force: true })
execFileSync(join(ROOT, 'node_modules/.bin/tsc'), ['-p', join(ROOT, 'tsconfig.build.json')], { stdio: 'inherit' })
await build({
  entryPoints: ['index', 'testing', 'api/index', 'client/index', 'mesh/index'].map((name) =>
    join(ROOT, 'src', `${name}.ts`),
  ),
  outdir: OUT,
  outbase: join(ROOT, 'src'),
  bundle: true,
  // Dynamically imported modules, such as commands and the storage engine, become separate chunks.
  splitting: true,
  chunkNames: 'chunks/[name]-[hash]',
  format: 'esm',
  platform: 'node',
  target: 'node22',
  packages: 'external',
  plugins: [builtins],
  logLevel: 'warning',
})

await buildCommand(join(OUT, 'cli'))
await buildUi(join(OUT, 'ui'))

// On a global install, npm links these where `man` finds them (`directories.man` in package.json).
const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string }
const manual = join(OUT, 'man')
mkdirSync(manual)
for (const [name, text] of Object.entries(await manualPages(version))) writeFileSync(join(manual, name), text)
