/**
 * Builds the command as a few scripts (src/cli/pieces.ts), each with all that it imports: one that starts, one with most commands,
 * one with those that need much of the agent, one that makes certificates, and one for regular expressions. With each goes what V8
 * has compiled of it after a while of work, for this platform.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, relative, resolve } from 'node:path'
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild'
import { MEMORY_SHARE } from '../src/agent/telemetry/memory.ts'
import { messageOf } from '../src/base/message-of.ts'
import type { Origin } from '../src/cli/built.ts'
import { type Piece, START } from '../src/cli/pieces.ts'

const ROOT = resolve(import.meta.dirname, '..')

/** What each piece stands for. */
const ENTRIES: Record<Piece, string> = {
  commands: 'src/cli/main.ts',
  large: 'src/cli/large.ts',
  certifier: 'src/host/x509/certifier.ts',
  regexps: relative(ROOT, createRequire(import.meta.url).resolve('re2js')),
}

/** Most commands are short, and take longer to start than to work: what is in their script costs each of them. */
const COMMANDS_BYTES_MAX = 450_000

const COMPILING_MS_MAX = 120_000

/** What bin/consul tells Node.js. V8 reads compiled code only where its flags are those that it was compiled with. */
export const NODE_FLAGS = [
  '--max-semi-space-size=8',
  `--max-old-space-size-percentage=${MEMORY_SHARE * 100}`,
  '--disable-warning=ExperimentalWarning',
]

/** What is loaded once it is needed, and large. */
const apart: Plugin = {
  name: 'apart',
  setup(context) {
    context.onResolve({ filter: /^\.\/large\.ts$/ }, () => ({ path: './large.cjs', external: true }))
    context.onResolve({ filter: /^\.\/regexps\.cjs$/ }, ({ path }) => ({ path, external: true }))
    context.onLoad({ filter: /base.go-regexp\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(
        "createRequire(import.meta.url)('re2js')",
        "require('./regexps.cjs')",
      ),
      loader: 'ts',
    }))
  },
}

/** What users install beside the package (src/host/process/libraries.ts). */
const libraries: Plugin = {
  name: 'libraries',
  setup(context) {
    context.onLoad({ filter: /host.libraries\.ts$/ }, () => ({
      contents: "import * as resources from '@opentelemetry/resources'; export const dependencyOf = () => resources",
      resolveDir: join(ROOT, 'node_modules/@opentelemetry/sdk-metrics'),
    }))
  },
}

const SCRIPT = {
  bundle: true,
  format: 'cjs',
  platform: 'node',
  target: 'node22',
  // Names stay as they are, for profiles and reports of errors.
  minifyWhitespace: true,
  minifySyntax: true,
  logLevel: 'warning',
} satisfies BuildOptions

const PIECE = {
  ...SCRIPT,
  supported: { 'dynamic-import': false },
  define: { 'import.meta.url': 'ownUrl', 'import.meta.resolve': 'ownResolve', 'import.meta.filename': '""' },
  banner: {
    js: `const ownUrl=require("${START}").url,ownResolve=name=>process.getBuiltinModule("node:module").createRequire(ownUrl).resolve(name);`,
  },
} satisfies BuildOptions

/** All of them, with all that they can hold. */
export const SCRIPTS = {
  ...PIECE,
  entryPoints: Object.values(ENTRIES).map((entry) => join(ROOT, entry)),
  plugins: [apart, libraries],
} satisfies BuildOptions

export interface Place {
  /** The sources lie beside it, and may change. */
  inCheckout?: boolean
  /** Nothing can lie beside the program, so optional libraries are in it. */
  alone?: boolean
}

/** The script that the others are started by. */
export async function buildStart(folder: string, inCheckout: boolean): Promise<void> {
  await build({
    ...SCRIPT,
    entryPoints: [join(ROOT, 'src/cli/built.ts')],
    outfile: join(folder, START),
    define: { IN_CHECKOUT: String(inCheckout) },
  })
}

export async function buildCommand(folder: string, { inCheckout = false, alone = false }: Place = {}): Promise<void> {
  await buildStart(folder, inCheckout)
  for (const [name, entry] of Object.entries(ENTRIES)) {
    const outfile = join(folder, `${name}.cjs`)
    const { metafile } = await build({
      ...PIECE,
      entryPoints: [join(ROOT, entry)],
      outfile,
      plugins: [apart, ...(alone ? [libraries] : [])],
      external: alone ? [] : ['@opentelemetry/*'],
      metafile: true,
    })
    writeFileSync(outfile, toAscii(readFileSync(outfile, 'utf8')))
    const { size } = statSync(outfile)
    if (name === 'commands' && size > COMMANDS_BYTES_MAX) {
      throw new Error(`${size} bytes of commands that are to start fast: which has become one for src/cli/large.ts?`)
    }
    if (inCheckout) writeFileSync(join(folder, `${name}.json`), JSON.stringify(originOf(entry, metafile, folder)))
  }
  const compiler = join(import.meta.dirname, 'compile.ts')
  try {
    execFileSync(process.execPath, [...NODE_FLAGS, compiler, folder], {
      stdio: ['ignore', 'ignore', 'inherit'],
      timeout: COMPILING_MS_MAX,
    })
  } catch (error) {
    console.error(
      `The command will start more slowly, since no agent could run here to compile it: ${messageOf(error)}`,
    )
  }
}

/** Scripts are read a byte a character, for speed. esbuild escapes what is in strings, but not in regular expressions. */
function toAscii(script: string): string {
  return script.replace(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

function originOf(entry: string, { inputs }: Metafile, folder: string): Origin {
  const files = Object.keys(inputs).map((name): Origin['files'][number] => {
    const path = resolve(name)
    const { size, mtimeMs } = statSync(path)
    return [relative(folder, path), size, mtimeMs]
  })
  return { entry: relative(folder, join(ROOT, entry)), files }
}
