/**
 * Builds the CLI as a few self-contained bundles (src/cli/bundles.ts): the entry point, the common commands, the
 * commands with large dependencies, the certificate signer, the regular expression engine, the xDS server, the built-in
 * proxy, child processes, and cloud auto-join. Each gets a V8 code cache for this platform, recorded after a warm-up run.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, relative, resolve } from 'node:path'
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild'
import { MEMORY_SHARE } from '../src/agent/telemetry/memory.ts'
import { messageOf } from '../src/base/message-of.ts'
import type { BundleSources } from '../src/cli/built.ts'
import { type BundleName, START } from '../src/cli/bundles.ts'
import { NO_INSPECTOR_FLAG } from '../src/host/process/inspector.ts'

const ROOT = resolve(import.meta.dirname, '..')

/** Entry module of each bundle. */
const ENTRIES: Record<BundleName, string> = {
  commands: 'src/cli/main.ts',
  large: 'src/cli/large.ts',
  acl: 'src/cli/acl-commands.ts',
  kv: 'src/cli/kv-commands.ts',
  doctor: 'src/cli/doctor-commands.ts',
  apply: 'src/cli/apply/commands.ts',
  signer: 'src/host/x509/signer.ts',
  envoy: 'src/agent/xds/envoy.ts',
  aws: 'src/host/aws/aws-client.ts',
  aws_profile: 'src/host/aws/sdk-profile.ts',
  aws_container: 'src/host/aws/sdk-container.ts',
  discover: 'src/agent/discover/lookup.ts',
  direct_lookup: 'src/host/net/direct-lookup.ts',
  backup: 'src/agent/backup/server.ts',
  snapshot_agent: 'src/cli/snapshot-agent/command.ts',
  proxy: 'src/cli/commands/connect-proxy.ts',
  child: 'src/cli/child.ts',
  regexps: relative(ROOT, createRequire(import.meta.url).resolve('re2js')),
}

/**
 * Size limit of the common bundle. Most commands spend more time starting than working, so each byte here slows all of
 * them.
 */
const COMMANDS_BYTES_MAX = 450_000

/** A leader may load the `aws` bundle at any time, which blocks its event loop for about 2 ms per 100 kB. */
const AWS_BYTES_MAX = 120_000

/** Selects the AWS SDK's ES modules, from which unused code can be dropped. */
export const ES_MODULES = { mainFields: ['module', 'main'], conditions: ['module'] } satisfies BuildOptions

/** Makes a bundle run on the oldest Node.js in `engines`. */
export const FOR_OLDEST_NODE = {
  platform: 'node',
  target: 'node20.19',
  inject: [join(ROOT, 'scripts/oldest-node/fallbacks.ts')],
} satisfies BuildOptions

const COMPILING_MS_MAX = 120_000

/** The flags that bin/consul passes to Node.js. V8 accepts a code cache only under the flags it was created with. */
export const NODE_FLAGS = [
  NO_INSPECTOR_FLAG,
  '--max-semi-space-size=8',
  '--heap-growing-percent=100',
  '--external-memory-accounted-in-global-limit',
  '--external-memory-max-growing-factor=1.5',
  `--max-old-space-size-percentage=${MEMORY_SHARE * 100}`,
  '--disable-warning=ExperimentalWarning',
]

/** The file that loads re2js by its name, which every build must redirect to a bundle. */
export const LOADS_REGEXP_ENGINE = /base.regexp.regexp\.ts$/

/** Keeps large, lazily loaded modules in separate bundles. */
const lazyBundles: Plugin = {
  name: 'apart',
  setup(context) {
    context.onResolve({ filter: /^\.\.?\/large\.ts$/ }, () => ({ path: './large.cjs', external: true }))
    context.onResolve({ filter: /^\.\/acl-commands\.ts$/ }, () => ({ path: './acl.cjs', external: true }))
    context.onResolve({ filter: /^\.\/kv-commands\.ts$/ }, () => ({ path: './kv.cjs', external: true }))
    context.onResolve({ filter: /^\.\/doctor-commands\.ts$/ }, () => ({ path: './doctor.cjs', external: true }))
    context.onResolve({ filter: /^\.\/envoy\.ts$/ }, ({ importer }) =>
      /agent.xds.methods\.ts$/.test(importer) ? { path: './envoy.cjs', external: true } : undefined,
    )
    context.onResolve({ filter: /^\.\/apply\/commands\.ts$/ }, () => ({ path: './apply.cjs', external: true }))
    context.onResolve({ filter: /^\.\/aws-client\.ts$/ }, () => ({ path: './aws.cjs', external: true }))
    context.onResolve({ filter: /^\.\/sdk-profile\.ts$/ }, () => ({ path: './aws_profile.cjs', external: true }))
    context.onResolve({ filter: /^\.\/sdk-container\.ts$/ }, () => ({ path: './aws_container.cjs', external: true }))
    context.onResolve({ filter: /^\.\/direct-lookup\.ts$/ }, () => ({ path: './direct_lookup.cjs', external: true }))
    context.onResolve({ filter: /^\.\/lookup\.ts$/ }, ({ importer }) =>
      /agent.discover.discover\.ts$/.test(importer) ? { path: './discover.cjs', external: true } : undefined,
    )
    context.onResolve({ filter: /^\.\/server\.ts$/ }, ({ importer }) =>
      /agent.backup.open\.ts$/.test(importer) ? { path: './backup.cjs', external: true } : undefined,
    )
    context.onResolve({ filter: /^\.\/snapshot-agent\/command\.ts$/ }, () => ({
      path: './snapshot_agent.cjs',
      external: true,
    }))
    context.onResolve({ filter: /^\.\/commands\/connect-proxy\.ts$/ }, () => ({ path: './proxy.cjs', external: true }))
    context.onResolve({ filter: /^\.\.\/child\.ts$/ }, ({ importer }) =>
      /commands.(lock|watch)\.ts$/.test(importer) ? { path: './child.cjs', external: true } : undefined,
    )
    // No command uses the client's helpers, so they are in no bundle.
    context.onLoad({ filter: /src.api.helpers\.ts$/ }, () => ({
      contents: "throw new Error('the command is built without the helpers of the client: see scripts/command.ts')",
    }))
    context.onResolve({ filter: /^\.\/regexps\.cjs$/ }, ({ path }) => ({ path, external: true }))
    context.onLoad({ filter: LOADS_REGEXP_ENGINE }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(
        "createRequire(import.meta.url)('re2js')",
        "require('./regexps.cjs')",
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
      contents: "import * as resources from '@opentelemetry/resources'; export const dependencyOf = () => resources",
      resolveDir: join(ROOT, 'node_modules/@opentelemetry/sdk-metrics'),
    }))
  },
}

const SCRIPT = {
  ...FOR_OLDEST_NODE,
  bundle: true,
  format: 'cjs',
  // Identifiers are not minified, so that profiles and stack traces stay readable.
  minifyWhitespace: true,
  minifySyntax: true,
  logLevel: 'warning',
} satisfies BuildOptions

const BUNDLE = {
  ...SCRIPT,
  supported: { 'dynamic-import': false },
  define: { 'import.meta.url': 'ownUrl', 'import.meta.resolve': 'ownResolve', 'import.meta.filename': '""' },
  banner: {
    js: `const ownUrl=require("${START}").url,ownResolve=name=>process.getBuiltinModule("node:module").createRequire(ownUrl).resolve(name);`,
  },
} satisfies BuildOptions

/** Build options that cover all bundles, including the optional libraries. */
export const SCRIPTS = {
  ...BUNDLE,
  entryPoints: Object.values(ENTRIES).map((entry) => join(ROOT, entry)),
  plugins: [lazyBundles, libraries],
} satisfies BuildOptions

export interface CommandBuildOptions {
  /** The build is next to its sources, which may change. */
  inCheckout?: boolean
  /** The build is a single executable, so optional libraries are bundled into it. */
  standalone?: boolean
  /** A code cache serves only the version of Node.js that wrote it. */
  codeCaches?: boolean
}

/** Builds the entry bundle, which loads the others. */
export async function buildStart(folder: string, inCheckout: boolean): Promise<void> {
  await build({
    ...SCRIPT,
    entryPoints: [join(ROOT, 'src/cli/built.ts')],
    outfile: join(folder, START),
    define: { IN_CHECKOUT: String(inCheckout) },
  })
}

export async function buildCommand(
  folder: string,
  { inCheckout = false, standalone = false, codeCaches = true }: CommandBuildOptions = {},
): Promise<void> {
  await buildStart(folder, inCheckout)
  for (const [name, entry] of Object.entries(ENTRIES)) {
    const outfile = join(folder, `${name}.cjs`)
    const { metafile } = await build({
      ...BUNDLE,
      ...(name.startsWith('aws') && ES_MODULES),
      entryPoints: [join(ROOT, entry)],
      outfile,
      plugins: [lazyBundles, ...(standalone ? [libraries] : [])],
      external: standalone ? [] : ['@opentelemetry/*'],
      metafile: true,
    })
    const code = readFileSync(outfile, 'utf8')
    // A checkout would find the package, so only a packaged agent would fail.
    if (code.includes('(ownUrl)("re2js")'))
      throw new Error(`the ${name} bundle loads re2js from node_modules: correct LOADS_REGEXP_ENGINE`)
    writeFileSync(outfile, toAscii(code))
    const { size } = statSync(outfile)
    if (name === 'commands' && size > COMMANDS_BYTES_MAX) {
      throw new Error(
        `the commands bundle has ${size} bytes, too many to start quickly: move the command that grew to src/cli/large.ts`,
      )
    }
    if (name === 'aws' && size > AWS_BYTES_MAX) {
      throw new Error(
        `the aws bundle has ${size} bytes, too many for a leader to load: move what grew to another bundle`,
      )
    }
    if (inCheckout) writeFileSync(join(folder, `${name}.json`), JSON.stringify(sourcesOf(entry, metafile, folder)))
  }
  if (codeCaches) writeCodeCaches(folder)
}

function writeCodeCaches(folder: string): void {
  const compiler = join(import.meta.dirname, 'compile.ts')
  try {
    execFileSync(process.execPath, [...NODE_FLAGS, compiler, folder], {
      stdio: ['ignore', 'ignore', 'inherit'],
      timeout: COMPILING_MS_MAX,
    })
  } catch (error) {
    console.error(
      `The CLI will start more slowly, because the warm-up run for its code cache failed: ${messageOf(error)}`,
    )
  }
}

/**
 * Bundles are read as Latin-1 for speed. esbuild escapes non-ASCII characters in strings, but not in regular
 * expressions.
 */
function toAscii(script: string): string {
  return script.replace(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

function sourcesOf(entry: string, { inputs }: Metafile, folder: string): BundleSources {
  const files = Object.keys(inputs).map((name): BundleSources['files'][number] => {
    const path = resolve(name)
    const { size, mtimeMs } = statSync(path)
    return [relative(folder, path), size, mtimeMs]
  })
  return { entry: relative(folder, join(ROOT, entry)), files }
}
