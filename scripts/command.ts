/**
 * Builds the command: a small script (src/main/built/start.ts), a pack of the chunks into which dynamic imports split
 * the program, and a pack of their V8 code caches for this platform, recorded after a warm-up run.
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, relative, resolve } from 'node:path'
import { Script } from 'node:vm'
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild'
import { MEMORY_SHARE } from '../src/agent/telemetry/memory.ts'
import { messageOf } from '../src/base/message-of.ts'
import { NO_INSPECTOR_FLAG } from '../src/host/process/inspector.ts'
import { DEPENDENCIES } from '../src/host/process/libraries.ts'
import { chunksFile, ENTRIES, START, sourcesMember } from '../src/main/built/names.ts'
import { encodePack } from '../src/main/built/pack.ts'
import type { Sources } from '../src/main/built/stale.ts'
import { chunkName, RUNTIME, toChunks } from './chunks.ts'
import { withoutChecks } from './without-checks.ts'

const ROOT = resolve(import.meta.dirname, '..')

/** Selects the AWS SDK's ES modules, from which unused code can be dropped. */
export const ES_MODULES = { mainFields: ['module', 'main'], conditions: ['module'] } satisfies BuildOptions

/** The oldest Node.js in `engines`. */
export const FOR_OLDEST_NODE = { platform: 'node', target: 'node26' } satisfies BuildOptions

const COMPILING_MS_MAX = 120_000

/** The flags that bin/consul passes to Node.js. The others are set later (src/host/process/v8-flags.ts). */
export const NODE_FLAGS = [
  NO_INSPECTOR_FLAG,
  '--max-semi-space-size=8',
  `--max-old-space-size-percentage=${MEMORY_SHARE * 100}`,
  '--disable-warning=ExperimentalWarning',
]

/** The file that loads re2js by its name, which every build must redirect to a bundle. */
export const LOADS_REGEXP_ENGINE = /base.regexp.regexp\.ts$/

const replacements: Plugin = {
  name: 'replacements',
  setup(context) {
    // No command uses the client's helpers, so they are in no chunk.
    context.onLoad({ filter: /src.api.helpers\.ts$/ }, () => ({
      contents: "throw new Error('the command is built without the helpers of the client: see scripts/command.ts')",
    }))
    // The regular expression engine is loaded on demand but synchronously, so it is an entry of its own.
    context.onLoad({ filter: LOADS_REGEXP_ENGINE }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(
        "createRequire(import.meta.url)('re2js')",
        `${RUNTIME}.load('regexps')`,
      ),
      loader: 'ts',
    }))
    // So is SHA-256, which only enrollment needs. The library computes its constants as it loads, in a loop that starts
    // V8's last compiler, and that adds 5 MB to an idle server.
    context.onLoad({ filter: /model.cluster.enrollment-rows\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(
        "import { sha256 } from '@noble/hashes/sha2.js'",
        `const sha256 = (bytes) => ${RUNTIME}.load('sha2').sha256(bytes)`,
      ),
      loader: 'ts',
    }))
  },
}

/** Bundles the optional libraries that users otherwise install next to the package (src/host/process/libraries.ts). */
const libraries: Plugin = {
  name: 'libraries',
  setup(context) {
    context.onLoad({ filter: /host.process.libraries\.ts$/ }, () => ({
      contents: `${DEPENDENCIES.map((name, i) => `import * as dependency${i} from '${name}'`).join('\n')}
        const all = { ${DEPENDENCIES.map((name, i) => `'${name}': dependency${i}`).join(', ')} }
        export const dependencyOf = (library, name) => all[name]`,
      resolveDir: join(ROOT, 'node_modules/@opentelemetry/exporter-metrics-otlp-http'),
    }))
  },
}

const pathOf = createRequire(import.meta.url).resolve

const SCRIPT = {
  ...FOR_OLDEST_NODE,
  absWorkingDir: ROOT,
  bundle: true,
  // Identifiers are not minified, so that profiles and stack traces stay readable.
  minifyWhitespace: true,
  minifySyntax: true,
  logLevel: 'warning',
} satisfies BuildOptions

/** The build options of the chunks, including the optional libraries. */
export const SCRIPTS = {
  ...SCRIPT,
  ...ES_MODULES,
  entryPoints: { ...ENTRIES, regexps: pathOf('re2js'), sha2: pathOf('@noble/hashes/sha2.js') },
  format: 'esm',
  splitting: true,
  legalComments: 'inline',
  define: {
    'import.meta.url': `${RUNTIME}.url`,
    'import.meta.resolve': `${RUNTIME}.resolve`,
    'import.meta.filename': '""',
  },
  plugins: [replacements, withoutChecks, libraries],
} satisfies BuildOptions

/**
 * Bundles each of the AWS SDK's credential providers by itself. They import the same index modules as the AWS client,
 * whose chunks would otherwise have all that any of them uses. It is not in `SCRIPTS`, because it hides their libraries
 * from the list of licences.
 */
const separateAwsProviders: Plugin = {
  name: 'separate-aws-providers',
  setup(context) {
    context.onLoad({ filter: /host.aws.sdk-\w+\.ts$/ }, async ({ path }) => {
      const options = { ...SCRIPT, ...ES_MODULES, inject: [], entryPoints: [path] }
      const { outputFiles } = await build({ ...options, format: 'esm', legalComments: 'inline', write: false })
      return { contents: outputFiles[0]!.text }
    })
  },
}

export interface CommandBuildOptions {
  /** The build is next to its sources, which may change. */
  inCheckout?: boolean
  /** The build is a single executable, so optional libraries are bundled into it. */
  standalone?: boolean
  /** A code cache serves only the version of Node.js that wrote it. */
  codeCaches?: boolean
  /** These take precedence over the build's own. */
  plugins?: Plugin[]
}

export async function buildCommand(
  folder: string,
  { inCheckout = false, standalone = false, codeCaches = true, plugins = [] }: CommandBuildOptions = {},
): Promise<void> {
  const { outputFiles, metafile } = await build({
    ...SCRIPTS,
    plugins: [
      ...plugins,
      ...SCRIPTS.plugins.filter((plugin) => standalone || plugin !== libraries),
      separateAwsProviders,
    ],
    external: standalone ? [] : ['@opentelemetry/*'],
    outdir: ROOT,
    write: false,
    metafile: true,
  })
  const members = await toChunks(outputFiles, metafile, ROOT)
  for (const [name, source] of members) {
    // Throws if a form of import or export was not converted, which would otherwise show only when the chunk is used.
    new Script(source.toString('latin1'), { filename: name })
    // A checkout would find the package, so only a packaged agent would fail.
    if (source.includes('("re2js")'))
      throw new Error(`${name} loads re2js from node_modules: correct LOADS_REGEXP_ENGINE`)
  }
  if (inCheckout) {
    for (const [chunk, sources] of sourcesOfCommands(metafile, folder)) {
      members.set(sourcesMember(chunk), Buffer.from(JSON.stringify(sources)))
    }
  }
  const hash = await writeCommand(folder, members)
  if (codeCaches) writeCodeCaches(folder, hash)
}

/** Writes the pack, and the script that loads it. @returns the hash that names the build */
export async function writeCommand(folder: string, members: ReadonlyMap<string, Uint8Array>): Promise<string> {
  const pack = encodePack(members)
  const hash = createHash('sha256').update(pack).digest('hex').slice(0, 16)
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, chunksFile(hash)), pack)
  await build({
    ...SCRIPT,
    format: 'cjs',
    entryPoints: ['src/main/built/start.ts'],
    outfile: resolve(folder, START),
    define: { BUILD: JSON.stringify(hash) },
  })
  return hash
}

function writeCodeCaches(folder: string, hash: string): void {
  const compiler = join(import.meta.dirname, 'compile.ts')
  try {
    execFileSync(process.execPath, [...NODE_FLAGS, compiler, folder, hash], {
      stdio: ['ignore', 'ignore', 'inherit'],
      // The warm-up talks only to its own agents.
      env: { ...process.env, NODE_USE_ENV_PROXY: '0' },
      timeout: COMPILING_MS_MAX,
    })
  } catch (error) {
    console.error(
      `The CLI will start more slowly, because the warm-up run for its code cache failed: ${messageOf(error)}`,
    )
  }
}

const COMMAND_TABLE = 'src/main/table.ts'

/**
 * Lists the sources of the main entry and of each command, by their chunks. Libraries are left out, since installing
 * them builds the command again.
 */
function sourcesOfCommands({ inputs, outputs }: Metafile, folder: string): Map<string, Sources> {
  const importsOf = (file: string) =>
    inputs[file]!.imports.map(({ path }) => path).filter((path) => path.startsWith('src/'))
  function reachableFrom(entry: string): Set<string> {
    const files = new Set([entry])
    for (const file of files) if (file !== COMMAND_TABLE) for (const path of importsOf(file)) files.add(path)
    return files
  }
  const entries = new Set([ENTRIES.main, ...importsOf(COMMAND_TABLE)])
  const checkedFirst = reachableFrom(ENTRIES.main)
  const sources = new Map<string, Sources>()
  for (const [output, { entryPoint: entry }] of Object.entries(outputs)) {
    if (entry === undefined || !entries.has(entry)) continue
    const paths = [...reachableFrom(entry)].filter((path) => entry === ENTRIES.main || !checkedFirst.has(path))
    const files = paths.map((path): Sources['files'][number] => {
      const { size, mtimeMs } = statSync(join(ROOT, path))
      return [path, size, mtimeMs]
    })
    sources.set(chunkName(output), { root: relative(folder, ROOT), entry, files })
  }
  return sources
}
