/** The entry point of the built command: in the single executable, in the published package, and in a checkout. */
import { attempt } from '../../base/attempt.ts'
import { type Loading, tuneV8AfterStart } from '../../host/process/v8-flags.ts'
import { WATCHDOG } from '../../host/process/watchdog-name.ts'
import { WORKER_MARKER } from '../../host/workers/marker.ts'
import { USER_HELPER } from '../../tools/as-user/name.ts'
import type * as main from '../main.ts'
import { builtCodeCache, type CodeCache, userCodeCache } from './code-cache.ts'
import { makeLoader } from './loader.ts'
import { chunksFile, codeCacheFile, type ENTRIES } from './names.ts'
import { type Pack, packInMemory, packOnDisk } from './pack.ts'
import { entryIfStale } from './stale.ts'

const { getRawAsset, isSea } = process.getBuiltinModule('node:sea')

/** The hash of the chunks, defined at build time. */
declare const BUILD: string

function openPack(file: string): Pack {
  return isSea() ? packInMemory(Buffer.from(getRawAsset(file) as ArrayBuffer)) : packOnDisk(`${__dirname}/${file}`)
}

/** Read workers are threads of this program, and the other helpers are child processes. */
function entryOf(firstArgument: string | undefined): keyof typeof ENTRIES {
  if (firstArgument === 'make-certificates' && process.send !== undefined) return 'signer'
  if (firstArgument === USER_HELPER && process.send !== undefined) return 'user'
  if (firstArgument === WATCHDOG) return 'watchdog'
  const isWorker = firstArgument === WORKER_MARKER && !process.getBuiltinModule('node:worker_threads').isMainThread
  return isWorker ? 'worker' : 'main'
}

/** The published package has no cache of its own, and neither has an executable that was built on another platform. */
function openCodeCache(mayWrite: boolean): CodeCache {
  const file = codeCacheFile(BUILD)
  const built = attempt(() => openPack(file))
  if (built !== undefined || !mayWrite) return builtCodeCache(built)
  // bin/consul chooses this folder.
  const folder = process.getBuiltinModule('node:module').getCompileCacheDir()
  return folder === undefined ? builtCodeCache(undefined) : userCodeCache(folder, file)
}

/** Node's own modules have code caches too, and `node:http2` alone takes tens of milliseconds without them. */
function loadBuiltinsWith(loading: Loading): void {
  const { getBuiltinModule } = process
  const loaded = new Set<string>()
  process.getBuiltinModule = (name: string) => {
    if (loaded.has(name)) return getBuiltinModule(name) as never
    loaded.add(name)
    return loading(() => getBuiltinModule(name)) as never
  }
}

const argv = process.argv.slice(2)
const entry = entryOf(argv[0])
const chunks = openPack(chunksFile(BUILD))
const cache = openCodeCache(entry === 'main')
const substitute = (chunk: string) => entryIfStale(chunks, __dirname, chunk)
const loading = entry === 'main' ? tuneV8AfterStart(() => void cache.save?.()) : undefined
if (loading !== undefined) loadBuiltinsWith(loading)
const loader = makeLoader({ filename: __filename, chunks, cache, require, substitute, loading })

// A helper's module starts by itself. The process that started the helper has checked its sources.
if (entry !== 'main') loader.load(entry)
else {
  void loader.import(entry).then(async (exports) => {
    const code = await (exports as typeof main).start(argv)
    await cache.save?.()
    process.exit(code)
  })
}
