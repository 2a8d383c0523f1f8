/** Keeps real time and the history of this process out of a simulation of whole agents. */
import { AsyncLocalStorage, createHook } from 'node:async_hooks'
import { globSync, readFileSync } from 'node:fs'
import { Transform } from 'node:stream'
import { type Gzip, gunzipSync, gzipSync } from 'node:zlib'
import { CACHES } from '../../../src/base/cache/cache-budget.ts'
import type { GzipStreams } from '../../../src/wire/archive/gzip.ts'

/** A stream that converts its whole input at the end. */
function converting(convert: (input: Buffer) => Buffer): Gzip {
  const chunks: Buffer[] = []
  const transform = new Transform({
    transform(chunk: Buffer, _encoding, done) {
      chunks.push(Buffer.from(chunk))
      stream.bytesWritten += chunk.length
      done()
    },
    flush: (done) =>
      done(
        null,
        unwatched(() => convert(Buffer.concat(chunks))),
      ),
  })
  const stream = Object.assign(transform, { bytesWritten: 0 })
  return stream as Gzip
}

/** Without the thread pool. */
export const SYNCHRONOUS_GZIP: GzipStreams = {
  createGzip: () => converting((input) => gzipSync(input, { level: 0 })),
  createGunzip: () => converting(gunzipSync),
}

/** Folders and files with features that simulated agents do not use. */
const UNUSED =
  /\b(discover|login(?!\/validators)|backup|workers|auto-config|wan-federation|migrate|ca|tls|testdata)\/|otlp|test/

let loading: Promise<void> | undefined

/** Loads the modules that agents import on demand, and empties the caches, whose hits save time slices. */
export async function prepareProcess(): Promise<void> {
  loading ??= loadModules()
  await loading
  const { bytesMax } = CACHES
  CACHES.resize(0)
  CACHES.resize(bytesMax)
}

async function loadModules(): Promise<void> {
  const source = new URL('../../../src/', import.meta.url)
  for (const path of globSync(['agent/**/*.ts', 'serve/grpc/*.ts', 'wire/archive/*.ts'], { cwd: source })) {
    if (UNUSED.test(path)) continue
    const file = new URL(path, source)
    for (const [, target] of readFileSync(file, 'utf8').matchAll(/\bimport\('(\..+?)'\)/g))
      if (!UNUSED.test(target!)) await import(new URL(target!, file).href)
  }
}

/** Timers, files, sockets, processes and the thread pool, by the types of their asynchronous resources. */
const REAL_TIME = /^(Timeout|FS|FILE|TCP|UDP|PIPE|GET\w+INFO|QUERY|PROCESS|WORKER|ZLIB|KEYPAIRGEN|SIGNREQ|RANDOM)/
const isWatched = new AsyncLocalStorage<boolean>()

/** Reports each place at which the simulation bypasses its hosts with something that takes real time. */
export async function watched<T>(simulation: () => Promise<T>, report: (error: Error) => void): Promise<T> {
  const init = (_id: number, type: string) => {
    if (REAL_TIME.test(type) && isWatched.getStore()) report(new Error(`${type} bypasses the simulated Host`))
  }
  const hook = createHook({ init, trackPromises: false }).enable()
  try {
    return await isWatched.run(true, simulation)
  } finally {
    hook.disable()
  }
}

/** For work during which virtual time stands still. */
export function unwatched<T>(work: () => T): T {
  return isWatched.run(false, work)
}
