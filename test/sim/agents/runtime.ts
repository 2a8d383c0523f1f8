/**
 * Makes what agents use besides their `Host` deterministic: Node's thread pool, lazy imports, and the global timers
 * of the HTTP/2 client. Import it before any agent code, which keeps references to the functions that are replaced here.
 */
import crypto from 'node:crypto'
import { globSync, readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { Transform } from 'node:stream'
import { promisify } from 'node:util'
import zlib from 'node:zlib'
import type { World } from '../../../src/sim/world.ts'

/** The most frequent length of its DER encoding. */
const P256_SIGNATURE_BYTES = 71

/** A stream that converts its whole input at the end, on this thread. */
function converting(convert: (input: Buffer) => Buffer): Transform {
  const chunks: Buffer[] = []
  const stream = new Transform({
    transform(chunk: Buffer, _encoding, done) {
      chunks.push(Buffer.from(chunk))
      done()
    },
    flush: (done) => done(null, convert(Buffer.concat(chunks))),
  })
  return Object.defineProperty(stream, 'bytesWritten', { get: () => Buffer.concat(chunks).length })
}

Object.defineProperties(zlib, {
  createGzip: { value: () => converting((input) => zlib.gzipSync(input, { level: 0 })) },
  createGunzip: { value: () => converting(zlib.gunzipSync) },
})
const generateKeyPair = async (type: 'ec', options: { namedCurve: string }) => crypto.generateKeyPairSync(type, options)
Object.defineProperty(crypto, 'generateKeyPair', {
  value: Object.assign(() => {}, { [promisify.custom]: generateKeyPair }),
})
// Keys stay random, but certificates get a fixed size, on which the timing of the disk depends.
const { sign, randomBytes } = crypto
Object.assign(crypto, {
  sign(hash: string, content: Buffer, key: crypto.KeyObject): Buffer {
    for (;;) {
      const signature = sign(hash, content, key)
      if (signature.length === P256_SIGNATURE_BYTES) return signature
    }
  },
  randomBytes: (length: number) => randomBytes(length).fill(0x40, 0, 1),
})
syncBuiltinESMExports()

/** Folders and files with features that simulated agents do not use. */
const UNUSED = /\b(discover|login|backup|workers|auto-config|wan-federation|migrate|ca|tls|testdata)\/|otlp|test/

/** Loads the modules that agents import on demand. Reading one would take a varying amount of virtual time. */
export async function preload(): Promise<void> {
  const source = new URL('../../../src/', import.meta.url)
  for (const path of globSync(['agent/**/*.ts', 'serve/grpc/*.ts'], { cwd: source })) {
    if (UNUSED.test(path)) continue
    const file = new URL(path, source)
    for (const [, target] of readFileSync(file, 'utf8').matchAll(/\bimport\('(\..+?)'\)/g))
      if (!UNUSED.test(target!)) await import(new URL(target!, file).href)
  }
}

class VirtualTimer {
  cancel = () => {}

  unref(): this {
    return this
  }
}

/** Moves the global timers to virtual time. @returns a function that moves them back */
export function useVirtualTimers(world: World): () => void {
  const real = { setTimeout, setInterval, clearTimeout, clearInterval }
  const start = (repeats: boolean) => (run: () => void, ms: number) => {
    const timer = new VirtualTimer()
    const arm = () => {
      timer.cancel = world.after(ms, () => {
        if (repeats) arm()
        run()
      })
    }
    arm()
    return timer
  }
  const clear = (timer?: VirtualTimer | NodeJS.Timeout) =>
    timer instanceof VirtualTimer ? timer.cancel() : real.clearTimeout(timer)
  const virtual = { setTimeout: start(false), setInterval: start(true), clearTimeout: clear, clearInterval: clear }
  Object.assign(globalThis, virtual)
  return () => void Object.assign(globalThis, real)
}
