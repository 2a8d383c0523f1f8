/**
 * Turns the ES modules into which esbuild has split the command into functions for src/main/built/loader.ts. Node.js can
 * give no code cache to an ES module, and takes much longer to load hundreds of them.
 *
 * An import becomes a constant, so that a call across chunks costs no more than one within a chunk. That is correct
 * only while no chunks import each other, and no exported variable is assigned later. Both are checked.
 */
import { readFileSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { type Metafile, type OutputFile, transform } from 'esbuild'
import { LAZY_PREFIX } from '../src/main/built/names.ts'
import { planBundles } from './bundles.ts'

/** The name of the loader's `Runtime` inside a chunk. It is short, because a start reads it thousands of times. */
export const RUNTIME = '__rt'

type Output = Metafile['outputs'][string]

export const chunkName = (path: string) => basename(path, '.js')

/** esbuild puts the imports of other chunks first, and the exports last. */
const LEADING_IMPORT = /import(?:\{([^}]*)\}from)?"(\.\/[\w.-]+)";/gy
const EXPORTS = /export\{([^}]*)\};\n$/
/** All that esbuild exports from a CommonJS library that is imported dynamically. */
const COMMONJS_EXPORTS = /export default (require_\w+\(\));\n$/
const DYNAMIC_IMPORT = /\bimport\("(\.\/[\w.-]+)"\)/g
const NAMED_IMPORT_OF_BUILTIN = /\b(import\{[\w$, ]*\}from")(node:)/g

/** @returns the source of each chunk and bundle, by its name */
export async function toChunks(files: OutputFile[], metafile: Metafile, root: string): Promise<Map<string, Buffer>> {
  const outputs = new Map(Object.entries(metafile.outputs).map(([path, output]) => [chunkName(path), output]))
  const dependenciesOf = makeDependencies(outputs)
  const bundles = planBundles(outputs, dependenciesOf)
  const converted = files.map(async ({ path, text }) => {
    const name = chunkName(path)
    const output = outputs.get(name)!
    checkExports(output, root)
    const body = await withoutExternalImports(linkChunks(text, dependenciesOf), output)
    const loads = bundles.filter(({ entries }) => entries.includes(name)).map((bundle) => loadOf(bundle.name))
    return [name, toAscii(loads.join('') + body)] as const
  })
  const bodies = new Map(await Promise.all(converted))
  for (const { name, chunks } of bundles) {
    const functions = chunks.map((chunk) => `"${chunk}":${functionOf(bodies.get(chunk)!)}`)
    bodies.set(name, `${RUNTIME}.define({${functions.join()}})`)
  }
  return new Map(bodies.entries().map(([name, body]) => [name, Buffer.from(functionOf(`"use strict";${body}`))]))
}

const functionOf = (body: string) => `(function(${RUNTIME},__module,require){${body}\n})`
const loadOf = (chunk: string) => `${RUNTIME}.load("${chunk}");`

/** @returns a function that gives all chunks that are loaded with a chunk */
function makeDependencies(outputs: Map<string, Output>): (chunk: string) => Set<string> {
  const known = new Map<string, Set<string> | 'in progress'>()
  return function dependenciesOf(chunk): Set<string> {
    const found = known.get(chunk)
    if (found === 'in progress') throw new Error(`the chunk ${chunk} is part of an import cycle`)
    if (found !== undefined) return found
    known.set(chunk, 'in progress')
    const all = new Set<string>()
    for (const { path, kind, external } of outputs.get(chunk)!.imports) {
      if (external || kind !== 'import-statement') continue
      all.add(chunkName(path))
      for (const indirect of dependenciesOf(chunkName(path))) all.add(indirect)
    }
    known.set(chunk, all)
    return all
  }
}

function linkChunks(text: string, dependenciesOf: (chunk: string) => Set<string>): string {
  const loaded = new Set<string>()
  return text
    .replace(LEADING_IMPORT, (_, names: string | undefined, path: string) => {
      const chunk = chunkName(path)
      const load = loadOf(chunk)
      if (names === undefined && loaded.has(chunk)) return ''
      for (const dependency of dependenciesOf(chunk)) loaded.add(dependency)
      return names === undefined ? load : `const{${names.replaceAll(' as ', ':')}}=${load}`
    })
    .replace(DYNAMIC_IMPORT, (_, path: string) => `${RUNTIME}.import("${chunkName(path)}")`)
    .replace(EXPORTS, (_, names: string) => `__module.exports={${names.replace(/([\w$]+) as ([\w$]+)/g, '$2:$1')}}`)
    .replace(COMMONJS_EXPORTS, '__module.exports={...$1,default:$1}')
}

/** esbuild turns the remaining imports into calls of `require`, and each use of them into a read of a property. */
async function withoutExternalImports(text: string, { imports }: Output): Promise<string> {
  if (!imports.some(({ external }) => external)) return text
  const { code } = await transform(text.replace(NAMED_IMPORT_OF_BUILTIN, `$1${LAZY_PREFIX}$2`), {
    format: 'cjs',
    minifyWhitespace: true,
    supported: { 'dynamic-import': false },
  })
  return code
}

/**
 * esbuild assigns the variables of an ES module that a library loads with `require` in such a function. The fallbacks
 * for the oldest Node.js have only functions.
 */
const INITIALIZER = /^init_(?!fallbacks$)/

function checkExports({ inputs, exports }: Output, root: string): void {
  const paths = Object.keys(inputs)
  const variables = paths.flatMap((path) =>
    [...readFileSync(resolve(root, path), 'latin1').matchAll(/^export let (\w+)/gm)].map(([, name]) => name),
  )
  const assignedLater = exports.find((name) => INITIALIZER.test(name) || variables.includes(name))
  if (assignedLater !== undefined) {
    throw new Error(`other chunks would miss the later assignments of ${assignedLater}, in one of ${paths.join(', ')}`)
  }
}

/**
 * Chunks are read as Latin-1 for speed. esbuild escapes other characters in strings, but not in regular expressions.
 */
function toAscii(script: string): string {
  return script.replace(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
