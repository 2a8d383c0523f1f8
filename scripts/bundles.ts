/**
 * Adds bundles to the chunks (chunks.ts). The splitting leaves hundreds of small chunks, and each costs two reads and a
 * script of V8. A bundle has copies of all chunks that a much-used module imports, in one script with one code cache.
 * Other importers still find each chunk by itself.
 */
import type { Metafile } from 'esbuild'
import { ENTRIES } from '../src/main/built/names.ts'

export const BUNDLE_PREFIX = 'bundle-'

/** `after` is a bundle that has been loaded by then, whose chunks are left out. */
const BUNDLES: { name: string; module: string; after?: string }[] = [
  { name: 'main', module: ENTRIES.main },
  { name: 'api', module: 'src/cli/client.ts', after: 'main' },
  { name: 'config', module: 'src/agent/config/build.ts', after: 'main' },
  { name: 'agent-command', module: 'src/cli/commands/agent.ts', after: 'config' },
  { name: 'run', module: 'src/cli/agent/run.ts', after: 'agent-command' },
  { name: 'agent', module: 'src/agent/agent.ts', after: 'run' },
  { name: 'server', module: 'src/agent/server.ts', after: 'agent' },
  { name: 'client', module: 'src/agent/client.ts', after: 'agent' },
]

export interface Bundle {
  name: string
  chunks: string[]
  /** The targets of dynamic imports that need all of these chunks, and so load the bundle first. */
  entries: string[]
}

type Outputs = ReadonlyMap<string, Metafile['outputs'][string]>

/** @param dependenciesOf gives all chunks that are loaded with a chunk */
export function planBundles(outputs: Outputs, dependenciesOf: (chunk: string) => Set<string>): Bundle[] {
  const allEntries = [...outputs].flatMap(([chunk, { entryPoint }]) => (entryPoint === undefined ? [] : [chunk]))
  const loadedWith = new Map<string | undefined, Set<string>>()
  return BUNDLES.map(({ name, module, after }) => {
    const [root] = outputs.entries().find(([, { inputs }]) => module in inputs) ?? []
    if (root === undefined) throw new Error(`no chunk has ${module}: correct BUNDLES`)
    const needed = new Set([...dependenciesOf(root), root])
    const loaded = loadedWith.get(after) ?? new Set()
    loadedWith.set(name, needed.union(loaded))
    return {
      name: BUNDLE_PREFIX + name,
      chunks: [...needed.difference(loaded)].filter((chunk) => !allEntries.includes(chunk)),
      entries: allEntries.filter((entry) => entry === root || dependenciesOf(entry).has(root)),
    }
  })
}
