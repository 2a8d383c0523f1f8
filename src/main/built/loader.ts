/**
 * Loads the chunks of the built command. The build splits the program at every dynamic import (scripts/chunks.ts), so a
 * process reads, compiles and keeps only the code that it imports.
 */
import type { Loading } from '../../host/process/v8-flags.ts'
import type { CodeCache } from './code-cache.ts'
import { LAZY_PREFIX } from './names.ts'
import type { Pack } from './pack.ts'

const { Script } = process.getBuiltinModule('node:vm')

/** What a chunk uses in place of the syntax of ES modules. */
export interface Runtime {
  /** `import.meta.url` */
  url: string
  /** `import.meta.resolve` */
  resolve(name: string): string
  /** A static import of a chunk. @returns its exports */
  load(chunk: string): unknown
  /** A dynamic import of a chunk. */
  import(chunk: string): Promise<unknown>
  /** Called by a bundle, with the chunks that it has compiled together. Each still runs only when it is imported. */
  define(chunks: Record<string, ChunkFunction>): void
}

export interface LoaderDeps {
  /** The path of the script that Node.js has started. */
  filename: string
  chunks: Pack
  cache: CodeCache
  /** Loads the modules that are not chunks. */
  require(name: string): unknown
  /** @returns the path of a module to import instead of the chunk */
  substitute?(chunk: string): string | undefined
  /** Encloses the compilation and the run of each chunk. */
  loading?: Loading | undefined
}

interface Module {
  exports?: unknown
  /** As with ES modules, a chunk runs once, and every later import repeats its exception. */
  failure?: { error: unknown }
}

type ChunkFunction = (runtime: Runtime, module: Module, require: LoaderDeps['require']) => void

export function makeLoader({ filename, chunks, cache, require, substitute, loading }: LoaderDeps): Runtime {
  const modules = new Map<string, Module>()
  /** The chunks of bundles that have yet to run. */
  const defined = new Map<string, ChunkFunction>()
  const runtime: Runtime = {
    get url() {
      return process.getBuiltinModule('node:url').pathToFileURL(filename).href
    },
    define(functions) {
      for (const chunk of Object.keys(functions)) if (!modules.has(chunk)) defined.set(chunk, functions[chunk]!)
    },
    resolve: (name) => process.getBuiltinModule('node:module').createRequire(filename).resolve(name),
    load(chunk) {
      const { exports, failure } = modules.get(chunk) ?? loading?.(() => evaluate(chunk)) ?? evaluate(chunk)
      if (failure !== undefined) throw failure.error
      return exports
    },
    // The importing chunk may still be running, and the imported one may need its exports.
    import: (chunk) =>
      Promise.resolve().then(() => {
        const path = modules.has(chunk) ? undefined : substitute?.(chunk)
        return path === undefined ? runtime.load(chunk) : require(path)
      }),
  }
  const requireLazily = (name: string) =>
    name.startsWith(LAZY_PREFIX) ? lazyBuiltin(name.slice(LAZY_PREFIX.length)) : require(name)

  function compile(chunk: string): ChunkFunction {
    const source = chunks.read(chunk)?.toString('latin1')
    if (source === undefined) throw new Error(`the program has no chunk named ${chunk}`)
    const script = new Script(source, { filename: chunk, cachedData: cache.read(chunk) })
    if (script.cachedDataRejected !== false) cache.onCompiled?.(chunk, script)
    return script.runInThisContext()
  }

  function evaluate(chunk: string): Module {
    const run = defined.get(chunk) ?? compile(chunk)
    defined.delete(chunk)
    const module: Module = {}
    modules.set(chunk, module)
    try {
      run(runtime, module, requireLazily)
    } catch (error) {
      module.failure = { error }
    }
    return module
  }

  return runtime
}

const lazyBuiltins = new Map<string, object>()

/**
 * Most processes import modules that they never use, and `node:tls` alone parses all root certificates when it is
 * loaded. The first read of an export reaches the proxy, and later ones find an ordinary property.
 */
function lazyBuiltin(name: string): object {
  const known = lazyBuiltins.get(name)
  if (known !== undefined) return known
  function get(_: object, key: string | symbol): unknown {
    const value: unknown = Reflect.get(process.getBuiltinModule(name)!, key)
    Object.defineProperty(exports, key, { value })
    return value
  }
  const exports: object = Object.create(new Proxy({}, { get }))
  lazyBuiltins.set(name, exports)
  return exports
}
