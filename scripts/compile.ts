/**
 * Writes the V8 code caches of the command's chunks (command.ts) after a warm-up: an agent on 127.0.0.1 and a few
 * commands against it. Functions that the warm-up does not call are compiled on first use.
 *
 *   node FLAGS compile.ts FOLDER BUILD
 */
import { writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { Script } from 'node:vm'
import type { Io } from '../src/cli/command.ts'
import { makeLoader } from '../src/main/built/loader.ts'
import { chunksFile, codeCacheFile, START, sourcesMember } from '../src/main/built/names.ts'
import { encodePack, packOnDisk } from '../src/main/built/pack.ts'
import type * as main from '../src/main/main.ts'
import { freePorts } from './free-ports.ts'

const PAUSE_MS = 20

const folder = resolve(process.argv[2]!)
const start = join(folder, START)
const build = process.argv[3]!
const chunks = packOnDisk(join(folder, chunksFile(build)))
const scripts = new Map<string, Script>()

/** Each loader evaluates its own copy of the modules, as a new process would. */
const newLoader = () =>
  makeLoader({
    filename: start,
    chunks,
    cache: {
      read: () => undefined,
      onCompiled: (chunk, script) => void scripts.set(chunk, scripts.get(chunk) ?? script),
    },
    require: createRequire(start),
  })

const output: string[] = []
const io: Io = {
  out: (line) => void output.push(line),
  outBytes: (bytes) => void output.push(String(bytes)),
  err: (line) => void output.push(line),
  stdin: () => new Uint8Array(0),
  env: {},
}

async function warmUpAgent(): Promise<void> {
  const { main: run } = newLoader().load('main') as typeof main
  const [http, ...others] = await freePorts(5)
  const ports = ['dns', 'server', 'serf-lan', 'serf-wan'].map((name, i) => `-${name}-port=${others[i]}`)
  const local = [
    '-bind=127.0.0.1',
    '-client=127.0.0.1',
    '-node=built',
    `-http-port=${http}`,
    '-grpc-port=-1',
    '-grpc-tls-port=-1',
    ...ports,
  ]
  const ended = run(['agent', '-dev', ...local], io).then((code) => {
    throw new Error(`the agent exited with ${code}:\n${output.join('\n')}`)
  })
  const runCommand = (...words: string[]) => run(words, { ...io, env: { CONSUL_HTTP_ADDR: `127.0.0.1:${http}` } })
  const put = async () => {
    while ((await runCommand('kv', 'put', 'colour', 'green')) !== 0) await wait(PAUSE_MS)
  }
  await Promise.race([put(), ended])
  for (const words of [
    ['kv', 'get', 'colour'],
    ['kv', 'history', 'colour'],
    ['members'],
    ['catalog', 'services'],
    ['event', '-name=built', '-service=.'],
    ['acl', 'token', 'list'],
    ['version'],
  ]) {
    await Promise.race([runCommand(...words), ended])
  }
}

await warmUpAgent()
const caches = new Map<string, Uint8Array>()
for (const chunk of chunks.names()) {
  if (chunk.endsWith(sourcesMember(''))) continue
  const script = scripts.get(chunk) ?? new Script(chunks.read(chunk)!.toString('latin1'))
  caches.set(chunk, script.createCachedData())
}
writeFileSync(join(folder, codeCacheFile(build)), encodePack(caches))
process.exit()
