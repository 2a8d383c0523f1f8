/**
 * Builds the published `dist/`: a bundle for each entry point of the package, the CLI (command.ts), and the type
 * declarations. The bundles contain the libraries that they use, so the package has no dependencies.
 *
 * A checkout does not need this, because Node.js runs its TypeScript directly. Loading an agent from a few bundles
 * instead of hundreds of files takes half the CPU time and less memory.
 */
import { execFileSync } from 'node:child_process'
import { globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join, resolve } from 'node:path'
import { build, type Plugin } from 'esbuild'
import { buildUi } from './build-ui.ts'
import { buildCommand, ES_MODULES, FOR_OLDEST_NODE, LOADS_REGEXP_ENGINE } from './command.ts'
import { reachableDeclarations } from './declarations.ts'
import { manualPages } from './man.ts'
import { licences } from './package/licences.ts'
import { MANIFEST } from './package/platforms.ts'

const ROOT = resolve(import.meta.dirname, '..')
const OUT = join(ROOT, 'dist')
const ENTRY_POINTS = ['index', 'testing', 'api/index', 'client/index', 'mesh/index']

/**
 * Importing a Node builtin evaluates all its exports, some of which are expensive: `node:http` loads fetch, and
 * `node:fs` its promises and streams. This plugin uses `process.getBuiltinModule` instead and reads only the names that
 * are imported; esbuild drops the rest.
 */
const builtins: Plugin = {
  name: 'builtins',
  setup(context) {
    context.onResolve({ filter: /^[a-z]/ }, ({ path, kind }) => {
      if (!isBuiltin(path)) return undefined
      return { path, namespace: kind === 'require-call' ? 'required-builtin' : 'builtin', sideEffects: false }
    })
    // For libraries in CommonJS: an ES module has no `require`.
    context.onLoad({ filter: /.*/, namespace: 'required-builtin' }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule('${path}')`,
    }))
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

/** The regular expression engine is loaded on demand but synchronously, so it cannot be an ordinary chunk. */
const regexpEngine: Plugin = {
  name: 'regexp-engine',
  setup(context) {
    context.onLoad({ filter: LOADS_REGEXP_ENGINE }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace("(import.meta.url)('re2js')", "(import.meta.url)('./re2js.cjs')"),
      loader: 'ts',
    }))
  },
}

/** Emits the declarations that the entry points refer to. Others may name libraries that a user does not have. */
function buildTypes(): void {
  // `npm run types` checks them. Several threads would each resolve the same types, at twice the CPU time.
  const args = ['-p', join(ROOT, 'tsconfig.build.json'), '--noCheck', '--singleThreaded']
  execFileSync(join(ROOT, 'node_modules/.bin/tsc'), args, { stdio: 'inherit' })
  const used = reachableDeclarations(ENTRY_POINTS.map((name) => join(OUT, `${name}.d.ts`)))
  for (const name of globSync('**/*.d.ts', { cwd: OUT })) if (!used.has(join(OUT, name))) rmSync(join(OUT, name))
}

async function buildLibrary(): Promise<void> {
  const common = { ...FOR_OLDEST_NODE, absWorkingDir: ROOT, bundle: true, logLevel: 'warning' } as const
  await build({
    ...common,
    ...ES_MODULES,
    entryPoints: ENTRY_POINTS.map((name) => `src/${name}.ts`),
    outdir: OUT,
    outbase: 'src',
    // Dynamically imported modules, such as commands and the storage engine, become separate chunks.
    splitting: true,
    chunkNames: 'chunks/[name]-[hash]',
    format: 'esm',
    external: ['@opentelemetry/*'],
    plugins: [builtins, regexpEngine],
  })
  await build({ ...common, entryPoints: ['re2js'], format: 'cjs', outfile: join(OUT, 'chunks/re2js.cjs') })
}

/** On a global install, npm links those in `man` of package.json to where `man` finds them. */
async function buildManual(): Promise<void> {
  mkdirSync(join(OUT, 'man'))
  for (const [name, text] of Object.entries(await manualPages(MANIFEST.version)))
    writeFileSync(join(OUT, 'man', name), text)
}

rmSync(OUT, { recursive: true, force: true })
buildTypes()
await buildLibrary()
await buildCommand(join(OUT, 'cli'), { codeCaches: false })
await buildUi(join(OUT, 'ui'))
await buildManual()
writeFileSync(join(OUT, 'LICENCES.txt'), await licences({ withNode: false }))
