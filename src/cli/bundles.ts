/**
 * Loads the bundles of the built CLI (scripts/command.ts), each with its V8 code cache. Reading the cache takes a sixth
 * of the time of compiling, and needs no writable directory.
 */
const { Script } = process.getBuiltinModule('node:vm')

/** The entry bundle. Files shipped with the program are located relative to its URL. */
export const START = './consul.cjs'
/** Names of the other bundles. */
export type BundleName =
  | 'commands'
  | 'large'
  | 'acl'
  | 'kv'
  | 'doctor'
  | 'apply'
  | 'signer'
  | 'regexps'
  | 'envoy'
  | 'aws'
  | 'aws_profile'
  | 'aws_container'
  | 'discover'
  | 'direct_lookup'
  | 'backup'
  | 'snapshot_agent'
  | 'proxy'
  | 'child'

/** File name of a code cache, which is specific to the platform, architecture and Node.js version. */
export const codeCacheFile = (bundleName: BundleName) =>
  `${bundleName}.${process.platform}-${process.arch}-${process.version}.code`

export interface Bundle {
  source: string
  /** V8 code cache; ignored if it comes from another V8 version or other flags. */
  code?: Uint8Array
}

/** CommonJS `require`. */
type Require = (name: string) => unknown
type ModuleWrapper = (exports: object, require: Require, module: { exports: object }, filename: string) => void

/**
 * @param read returns the bundle, or the name of a module to load instead
 * @param fallback loads modules that are not bundles
 * @param onLoad called for each bundle that has run
 */
export function makeBundleLoader(
  filename: string,
  read: (name: BundleName) => Bundle | string,
  fallback: Require,
  onLoad: (name: BundleName, script: InstanceType<typeof Script>) => void = () => {},
): (name: BundleName) => unknown {
  const url = process.getBuiltinModule('node:url').pathToFileURL(filename).href
  const loaded = new Map<string, unknown>([[START, { url }]])
  const require: Require = (name) => {
    if (loaded.has(name)) return loaded.get(name)
    const bundleName = /^\.\/(\w+)\.cjs$/.exec(name)?.[1] as BundleName | undefined
    const bundle = bundleName === undefined ? name : read(bundleName)
    if (typeof bundle === 'string') return fallback(bundle)
    const script = new Script(`(function(exports,require,module,__filename){${bundle.source}\n})`, {
      filename: name,
      cachedData: bundle.code,
    })
    const module = { exports: {} }
    ;(script.runInThisContext() as ModuleWrapper)(module.exports, require, module, filename)
    loaded.set(name, module.exports)
    onLoad(bundleName!, script)
    return module.exports
  }
  return (name) => require(`./${name}.cjs`)
}
