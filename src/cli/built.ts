/**
 * Entry point of the bundled CLI: in the single executable, the published package, and a checkout whose sources have
 * not changed since the build.
 */
import { WATCHDOG } from '../host/process/watchdog-name.ts'
import { WORKER_MARKER } from '../host/workers/marker.ts'
import { PROGRAM } from '../host/x509/program.ts'
import { type Bundle, type BundleName, codeCacheFile, makeBundleLoader } from './bundles.ts'
import type * as large from './large.ts'
import type * as main from './main.ts'

const { readFileSync, statSync } = process.getBuiltinModule('node:fs')
const { getRawAsset, isSea } = process.getBuiltinModule('node:sea')

/** The entry file's URL, imported by bundles that Node.js loaded itself because they have no code cache. */
export const { href: url } = process.getBuiltinModule('node:url').pathToFileURL(__filename)

/** The sources of a bundle, recorded in a checkout to detect a stale build. */
export interface BundleSources {
  /** The bundle's entry module. */
  entry: string
  /** Paths relative to the bundle's directory, with size and mtime. */
  files: [path: string, size: number, changedMs: number][]
}

function inExecutable(name: BundleName): Bundle {
  const asset = (path: string) => Buffer.from(getRawAsset(path) as ArrayBuffer)
  let code: Uint8Array | undefined
  try {
    code = asset(codeCacheFile(name))
  } catch {
    // An executable built on another platform has no code cache.
  }
  return { source: asset(`${name}.cjs`).toString('latin1'), code }
}

function onDisk(name: BundleName): Bundle | string {
  const path = `${__dirname}/${name}`
  const sourceEntry = IN_CHECKOUT ? entryIfStale(path) : undefined
  if (sourceEntry !== undefined) return sourceEntry
  try {
    const code = readFileSync(`${__dirname}/${codeCacheFile(name)}`)
    return { source: readFileSync(`${path}.cjs`).toString('latin1'), code }
  } catch {
    // No code cache: let Node.js load the file and use its own compile cache (see bin/consul).
    return `${path}.cjs`
  }
}

/**
 * In a checkout, sources take precedence over a stale bundle.
 * @returns the entry module to load instead, if any source has changed
 */
function entryIfStale(path: string): string | undefined {
  const { entry, files }: BundleSources = JSON.parse(readFileSync(`${path}.json`, 'utf8'))
  const isUnchanged = ([file, size, changedMs]: BundleSources['files'][number]) => {
    const now = statSync(`${__dirname}/${file}`, { throwIfNoEntry: false })
    return now?.size === size && now.mtimeMs === changedMs
  }
  return files.every(isUnchanged) ? undefined : `${__dirname}/${entry}`
}

/** Defined at build time. */
declare const IN_CHECKOUT: boolean

const load = makeBundleLoader(__filename, isSea() ? inExecutable : onDisk, require)

const argv = process.argv.slice(2)
// The certificate signer and the watchdog of `consul lock` run as child processes of this same program.
if (argv[0] === PROGRAM && process.send !== undefined) load('signer')
else if (argv[0] === WATCHDOG) load('child')
else if (argv[0] === WORKER_MARKER && !process.getBuiltinModule('node:worker_threads').isMainThread) {
  void (load('large') as typeof large).readWorker()
} else {
  const { start } = load('commands') as typeof main
  void start(argv).then((code) => process.exit(code))
}
