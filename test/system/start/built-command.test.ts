/**
 * The built command: the sources of a checkout are authoritative, code caches only affect speed, and a process loads
 * only the code that it uses.
 */
import assert from 'node:assert/strict'
import { execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import {
  globSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, suite, type TestContext, test } from 'node:test'
import { buildCommand, NODE_FLAGS, writeCommand } from '../../../scripts/command.ts'
import { chunksFile, codeCacheFile, sourcesMember } from '../../../src/main/built/names.ts'
import { packOnDisk } from '../../../src/main/built/pack.ts'
import type { Sources } from '../../../src/main/built/stale.ts'
import { launchAgent } from '../../support/launch.ts'
import { freePorts, portFlags } from '../../support/ports.ts'
import { ROOT, runCommand } from '../../support/process.ts'

const work = mkdtempSync(join(tmpdir(), 'proconsul-built-'))
after(() => rmSync(work, { recursive: true }))

/** Reports at the exit what the process has loaded. */
const OBSERVER = join(work, 'observer.cjs')
writeFileSync(
  OBSERVER,
  `const vm = require('node:vm')
   const loaded = { bytes: 0, compiled: 0 }
   vm.Script = class extends vm.Script {
     constructor(source, options) {
       super(source, options)
       loaded.bytes += source.length
       if (this.cachedDataRejected !== false) loaded.compiled++
     }
   }
   process.on('exit', () => {
     const builtins = process.moduleLoadList.flatMap((line) => /^NativeModule (\\w+)$/.exec(line)?.[1] ?? [])
     require('node:fs').writeFileSync(__dirname + '/loaded', JSON.stringify({ ...loaded, builtins }))
   })`,
)
const lastLoaded = (): { bytes: number; compiled: number; builtins: string[] } =>
  JSON.parse(readFileSync(join(work, 'loaded'), 'utf8'))

function node(args: string[], env: NodeJS.ProcessEnv = {}): string {
  return execFileSync(process.execPath, args, { encoding: 'utf8', stdio: 'pipe', env, timeout: 60_000 })
}

test('the built command handles non-ASCII input', async () => {
  const { stderr } = await runCommand(['debug', '-duration=10µs'])
  assert.match(stderr, /duration must be longer than 10s/)
})

test("the flags of the launcher and of the executable keep Node's own code caches valid", () => {
  const tagWith = (flags: string[]) => node([...flags, '-p', 'v8.cachedDataVersionTag()'])
  assert.equal(tagWith(NODE_FLAGS), tagWith([]))
  const launcher = /^exec "\$node" .*/m.exec(readFileSync(join(ROOT, 'bin/consul'), 'utf8'))![0]
  for (const flag of launcher.match(/--\S+/g)!) assert.ok(NODE_FLAGS.includes(flag), flag)
})

suite('the loader', () => {
  const chunk = (body: string) => Buffer.from(`(function(runtime,module,require){${body}})`)
  const program = (body: string) => `module.exports = { async start(argv) { ${body}; return 0 } }`

  async function build(body: string, others: Record<string, Buffer> = {}) {
    const folder = mkdtempSync(join(work, 'build-'))
    const hash = await writeCommand(folder, new Map(Object.entries({ main: chunk(program(body)), ...others })))
    const run = (env?: NodeJS.ProcessEnv) => node(['-r', OBSERVER, join(folder, 'consul.cjs'), 'a b'], env)
    return { folder, hash, run }
  }

  test('runs with a missing or corrupt code cache, and names a truncated pack', async () => {
    const { folder, hash, run } = await build('console.log(...argv)')
    assert.equal(run(), 'a b\n')
    writeFileSync(join(folder, codeCacheFile(hash)), 'nothing that V8 knows')
    assert.equal(run(), 'a b\n')
    truncateSync(join(folder, chunksFile(hash)), 40)
    assert.throws(run, /a file of the program is damaged/)
  })

  test("fills the user's code cache, and repairs a damaged one", async () => {
    const { folder, hash, run } = await build('console.log(...argv)')
    const cache = join(folder, 'cache')
    function chunksCompiled(): number {
      assert.equal(run({ NODE_COMPILE_CACHE: cache }), 'a b\n')
      return lastLoaded().compiled
    }
    assert.deepEqual([chunksCompiled(), chunksCompiled()], [1, 0])
    const file = join(cache, readdirSync(cache)[0]!, codeCacheFile(hash))
    const bytes = readFileSync(file)
    writeFileSync(file, bytes.fill(0xff, bytes.length - 100))
    assert.deepEqual([chunksCompiled(), chunksCompiled()], [1, 0])
  })

  test("removes all but the newest of other builds' caches, and no other file", async () => {
    const { folder, hash, run } = await build('')
    const env = { NODE_COMPILE_CACHE: join(folder, 'cache') }
    const cache = node(['-p', 'require("node:module").getCompileCacheDir()'], env).trim()
    const oldestFirst = ['unrelated', `${codeCacheFile('a')}.123`, ...['b', 'c', 'd', 'e'].map(codeCacheFile)]
    for (const [seconds, file] of oldestFirst.entries()) {
      writeFileSync(join(cache, file), '')
      utimesSync(join(cache, file), seconds, seconds)
    }
    run(env)
    assert.deepEqual(
      [...oldestFirst, codeCacheFile(hash)].filter((file) => readdirSync(cache).includes(file)),
      ['unrelated', ...['c', 'd', 'e', hash].map(codeCacheFile)],
    )
  })

  test("fills the user's code cache from a process that keeps running", async () => {
    const { folder, run } = await build(
      `const tag = require('node:v8').cachedDataVersionTag
       for (const first = tag(); tag() === first; ) await require('node:timers/promises').setTimeout(20)`,
    )
    for (const compiled of [1, 0]) {
      run({ NODE_COMPILE_CACHE: join(folder, 'cache') })
      assert.equal(lastLoaded().compiled, compiled)
    }
  })

  test('loads a chunk after the program was removed from the disk', async () => {
    const { run } = await build(
      `require('node:fs').rmSync(new URL('.', runtime.url), { recursive: true })
       console.log(await runtime.import('late'))`,
      { late: chunk('module.exports = "late"') },
    )
    assert.equal(run(), 'late\n')
  })

  test('runs a failing chunk once, and rejects every import of it', async () => {
    const { run } = await build(`for (const _ of [1, 2]) await runtime.import('bad').catch(console.log)`, {
      bad: chunk('console.log("ran"); throw "failed"'),
    })
    assert.equal(run(), 'ran\nfailed\nfailed\n')
  })

  test('runs the chunks of a bundle only when they are imported, and each once', async () => {
    const logs = (name: string) => chunk(`console.log('${name}')`)
    const { run } = await build(`for (const name of ['a', 'both', 'b', 'a', 'b']) runtime.load(name)`, {
      a: logs('a alone'),
      b: logs('b alone'),
      both: chunk(`runtime.define({ a: ${logs('a')}, b: ${logs('b')}, c: ${logs('c')} })`),
    })
    assert.equal(run(), 'a alone\nb\n')
  })

  test('sets the remaining flags of V8 in a process that keeps running, which can still load chunks', async () => {
    const { run } = await build(
      `const tag = require('node:v8').cachedDataVersionTag
       for (const first = tag(); tag() === first; ) await require('node:timers/promises').setTimeout(20)
       console.log(await runtime.import('late'))`,
      { late: chunk('module.exports = "late"') },
    )
    assert.equal(run(), 'late\n')
  })

  test("a late chunk and a late module of Node.js load under the start's flags, which code caches need", async () => {
    const { run } = await build(
      `const tag = require('node:v8').cachedDataVersionTag
       const first = tag()
       while (tag() === first) await require('node:timers/promises').setTimeout(20)
       const tuned = tag()
       let ofBuiltin
       const v8 = require('node:v8'), { setFlagsFromString } = v8
       v8.setFlagsFromString = (flags) => {
         if (process.moduleLoadList.includes('NativeModule http2')) ofBuiltin ??= tag()
         setFlagsFromString(flags)
       }
       process.getBuiltinModule('node:http2')
       console.log(ofBuiltin === first, (await runtime.import('late')) === first, tag() === tuned)`,
      { late: chunk('module.exports = require("node:v8").cachedDataVersionTag()') },
    )
    assert.equal(run(), 'true true true\n')
  })

  test('falls back to the sources if one has changed', async () => {
    const source = join(work, 'source.cjs')
    writeFileSync(source, program('console.log("source")'))
    const { size, mtimeMs } = statSync(source)
    const sources: Sources = { root: '..', entry: 'source.cjs', files: [['source.cjs', size, mtimeMs]] }
    const { run } = await build('console.log("built")', {
      [sourcesMember('main')]: Buffer.from(JSON.stringify(sources)),
    })
    assert.equal(run(), 'built\n')
    writeFileSync(source, program('console.log("changed")'))
    assert.equal(run(), 'changed\n')
  })
})

suite('the real command', () => {
  const folder = join(work, 'real')
  const observed = ['-r', OBSERVER, join(folder, 'consul.cjs')]
  before(() => buildCommand(folder, { standalone: true, codeCaches: false }))

  async function startAgent(t: TestContext, flags: string[]) {
    const ports = await freePorts()
    const local = ['-bind=127.0.0.1', '-grpc-port=-1', '-grpc-tls-port=-1', ...portFlags(ports)]
    const agent = launchAgent([process.execPath, ...observed], [...flags, ...local, '-hcl=leave_on_terminate = false'])
    t.after(() => agent.kill())
    await agent.printed(/Consul agent running!/)
    return { agent, ports }
  }

  test('signs for a running agent of the previous release, whose files it has replaced', async (t) => {
    const helper = fork(join(folder, 'consul.cjs'), ['make-certificates'], {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    })
    t.after(() => helper.kill())
    async function run(task: string, wish: unknown) {
      helper.send({ id: 7, task, wish })
      return (await Promise.race([once(helper, 'message'), once(helper, 'exit')]))[0]
    }
    const names = [{ type: 'ip', value: '::1' }]
    const { made } = await run('request', { names, authority: false, keyType: 'ec', keyBits: 256 })
    assert.deepEqual(await run('readNames', { request: made.request }), { id: 7, made: names })
    assert.deepEqual(await run('readNames', { request: '' }), { id: 7, fault: 'no PEM-encoded data found' })
  })

  /** The time of a start grows with this code. If a bound fails, load the new feature with a dynamic import. */
  function assertLoaded(kilobytesMax: number, unused: string[]): void {
    const { bytes, builtins } = lastLoaded()
    assert.ok(bytes > 0 && bytes <= kilobytesMax * 1000, `loaded ${bytes} bytes`)
    assert.deepEqual(
      ['net', ...unused].filter((name) => builtins.includes(name)),
      ['net'],
    )
  }

  test('a server and `kv put` load only what they use', async (t) => {
    const { agent, ports } = await startAgent(t, ['-dev'])
    assert.match(node([...observed, 'kv', 'put', `-http-addr=127.0.0.1:${ports.http}`, 'a', 'b']), /^Success/)
    assertLoaded(230, ['tls', 'http', 'crypto', 'child_process'])
    await agent.kill('SIGTERM')
    assertLoaded(3600, ['tls', 'http', 'http2'])
  })

  test('a client agent loads less than a server', async (t) => {
    const { agent } = await startAgent(t, [`-data-dir=${work}/client`])
    await agent.kill('SIGTERM')
    assertLoaded(2600, ['tls', 'http', 'http2'])
  })

  test('exports metrics with the OpenTelemetry libraries that the executable includes', async (t) => {
    const collector = createServer().listen(0, '127.0.0.1')
    t.after(() => collector.close().closeAllConnections())
    await once(collector, 'listening')
    const exported = once(collector, 'request')
    const { port } = collector.address() as AddressInfo
    await startAgent(t, ['-dev', `-hcl=proconsul { otlp_endpoint = "http://127.0.0.1:${port}" }`])
    const [request] = await exported
    assert.match(await text(request), /"resourceMetrics".*"consul\.raft\./)
  })

  test("has none of the cores' `check()` methods, which only simulations call", () => {
    const pack = readFileSync(globSync(`${folder}/*.chunks`)[0]!, 'latin1')
    assert.ok(pack.includes('failed to reconcile member'), 'the pack has the cores as text')
    assert.deepEqual(pack.match(/[{},]check\(\)\{.{0,80}/g), null)
  })

  // A leader may load it at any time, and runs nothing else meanwhile.
  test('the AWS client adds little to the code of a server', () => {
    const chunks = packOnDisk(globSync(`${folder}/*.chunks`)[0]!)
    function loadedWith(entries: RegExp): Set<string> {
      const names = new Set(chunks.names().filter((name) => entries.test(name)))
      for (const name of names)
        for (const [, imported] of String(chunks.read(name)).matchAll(/\.load\("(chunk-\w+)"\)/g)) names.add(imported!)
      return names
    }
    const ofServer = loadedWith(/^(main|(agent|server)-\w+)$/)
    const added = [...loadedWith(/^aws-client-/)].filter((name) => !ofServer.has(name))
    const bytes = added.reduce((sum, name) => sum + chunks.read(name)!.length, 0)
    chunks.close()
    assert.ok(bytes > 0 && bytes <= 120_000, `${bytes} bytes`)
  })

  test('every chunk can be evaluated, and has no undefined export', () => {
    const script = `
      const { makeLoader } = require('${ROOT}/src/main/built/loader.ts')
      const chunks = require('${ROOT}/src/main/built/pack.ts').packOnDisk(fs.globSync('${folder}/*.chunks')[0])
      const { load } = makeLoader({ filename: '${folder}/consul.cjs', chunks, cache: { read() {} }, require })
      // The client's helpers are left out on purpose.
      for (const chunk of chunks.names().filter((name) => !name.startsWith('helpers-')))
        for (const [name, value] of Object.entries(load(chunk) ?? {})) if (value === undefined) console.log(chunk, name)`
    assert.equal(node(['-e', script]), '')
  })
})
