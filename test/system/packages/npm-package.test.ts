/**
 * The npm package, installed from its tarball and from a git URL, locally and globally: what it contains, and that its
 * command, entry points and types work on the oldest supported Node.js.
 */
import assert from 'node:assert/strict'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { isBuiltin } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join, posix, relative } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { startAutoJoinMock } from '../../support/aws.ts'
import { checkPackagedDemo } from '../../support/demo.ts'
import { freePorts, ROOT, runCommand, startAgentProcess } from '../../support/process.ts'
import { needs, installed as programPath } from '../../support/programs.ts'
import { secured } from '../../support/secured.ts'
import {
  type Installation,
  installGlobally,
  installLocally,
  makeRepository,
  NO_NPM_CACHE,
  NO_OLDEST_NODE,
  OLDEST_NODE,
  PATH,
  pack,
  shell,
} from './npm-installs.ts'

interface Manifest {
  version: string
  engines: { node: string }
  man: string[]
  peerDependencies: Record<string, string>
}

const MANIFEST: Manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
const TSC = join(ROOT, 'node_modules/typescript/bin/tsc')
const NODES = [OLDEST_NODE, process.execPath]
const LINTERS = programPath('package-linters', 'node_modules/.bin')

/** Resolves symlinks, since a program sees its real path. */
const work = realpathSync(mkdtempSync(join(tmpdir(), 'proconsul-package-')))
const repository = join(work, 'repository')
const project = join(work, 'project')
const installed = join(project, 'node_modules/proconsul')
const command = join(project, 'node_modules/.bin/consul')
let tarball: string
let local: Installation

before(async () => {
  if (NO_OLDEST_NODE) return
  await makeRepository(repository)
  tarball = await pack(repository)
  local = await installLocally(project, tarball)
  // For the type checker, which also searches the parent folder.
  mkdirSync(join(work, 'node_modules'))
  symlinkSync(join(ROOT, 'node_modules/@types'), join(work, 'node_modules/@types'))
})
after(() => rmSync(work, { recursive: true, force: true }))

function files(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
    .sort()
}

/** Checks that nothing else was installed, and that the command runs. */
async function checkInstallation({ root, command }: Installation): Promise<void> {
  assert.deepEqual(
    readdirSync(dirname(root)).filter((name) => !['.bin', '.package-lock.json'].includes(name)),
    ['proconsul'],
  )
  assert.deepEqual(readdirSync(dirname(command)).sort(), ['consul', 'proconsul'])
  // The names of chunks have hashes, which depend on the path of node_modules.
  const unhashed = (folder: string) =>
    files(folder)
      .filter((path) => !/^dist.(chunks|ui)/.test(path))
      .map((path) => path.replace(/\w+\.chunks$/, 'HASH.chunks'))
      .sort()
  assert.deepEqual(unhashed(root), unhashed(installed))
  assert.ok(existsSync(join(root, 'dist/ui/index.html')))
  const version = await shell(tmpdir(), command, 'version')
  assert.ok(version.includes(`\nProconsul v${MANIFEST.version}\n`), version)
  assert.match(await shell(tmpdir(), command, 'help', 'guides/ports'), /^# Ports/)
}

describe('installing', { skip: NO_OLDEST_NODE, concurrency: 2 }, () => {
  const url = `git+file://${repository}`
  for (const [source, skip] of [
    ['git URL', NO_NPM_CACHE],
    ['tarball', false],
  ] as const) {
    test(`the ${source} in a project leaves it on its own Node.js`, { skip }, async () => {
      const installation = source === 'tarball' ? local : await installLocally(join(work, 'git-project'), url)
      await checkInstallation(installation)
      assert.equal(await shell(installation.folder, 'npm', 'start', '--silent'), `${realpathSync(OLDEST_NODE)}\n`)
      const script = "import { startTestAgent } from 'proconsul/testing'; await (await startTestAgent()).stop()"
      await shell(installation.folder, 'node', '--input-type=module', '--eval', script)
    })

    test(`the ${source} globally provides the command and the manual pages`, { skip }, async () => {
      const installation = await installGlobally(
        join(work, `prefix of ${source}`),
        source === 'tarball' ? tarball : url,
      )
      await checkInstallation(installation)
      const manual = join(installation.folder, 'share/man/man1')
      assert.deepEqual(readdirSync(manual).sort(), files(join(installed, 'dist/man')))
      assert.match(readFileSync(join(manual, 'consul-kv.1'), 'utf8'), /^\.TH CONSUL-KV 1/)
    })
  }
})

describe('the published package', { skip: NO_OLDEST_NODE }, () => {
  test('contains the command, the compiled code with its types, and the docs, but no tests', () => {
    const all = files(installed)
    const known =
      /^(package\.json|README\.md|LICENSE|CHANGELOG\.md|bin\/consul|docs\/.*|dist\/.*\.(js|d\.ts)|dist\/(cli|chunks)\/\w+\.cjs|dist\/cli\/\w+\.chunks|dist\/LICENCES\.txt|dist\/man\/consul.*\.1|dist\/ui\/.*)$/
    assert.deepEqual(
      all.filter((path) => !known.test(path)),
      [],
    )
    assert.deepEqual(
      all.filter((path) => /\.(test|suite|testing|fixture)\.|testdata/.test(path)),
      [],
    )
    for (const path of [
      'bin/consul',
      'LICENSE',
      'README.md',
      'dist/index.js',
      'dist/man/consul-kv.1',
      'dist/api/index.js',
      'dist/testing.js',
    ]) {
      assert.ok(all.includes(path), path)
    }
    for (const entryPoint of ['index', 'testing', 'api/index'])
      assert.ok(all.includes(`dist/${entryPoint}.d.ts`), entryPoint)
    assert.deepEqual(
      all.filter((path) => path.startsWith('dist/man/')),
      MANIFEST.man.toSorted(),
      '`man` in package.json',
    )
    assert.ok((statSync(join(installed, 'bin/consul')).mode & 0o111) === 0o111, 'the command may be run')
  })

  test('imports only its own files, its optional peers and Node.js modules', () => {
    const all = new Set(files(installed))
    const allowed = new Set(Object.keys(MANIFEST.peerDependencies))
    const unresolved: string[] = []
    for (const path of all) {
      if (!/^dist\/(?!ui).*\.(js|d\.ts)$/.test(path)) continue
      const text = readFileSync(join(installed, path), 'utf8').replace(/\/\*[\s\S]*?\*\//g, '')
      for (const [, from, dynamic] of text.matchAll(
        /^(?:import|export|\}).* from ["']([^"']+)["'];$|\bimport\(["']([^"']+)["']\)/gm,
      )) {
        const name = from ?? dynamic!
        const target = posix.join(dirname(path), name)
        const found = name.startsWith('.')
          ? all.has(target) || (path.endsWith('.d.ts') && all.has(target.replace(/\.ts$/, '.d.ts')))
          : name.startsWith('node:') || allowed.has(/^(@[^/]+\/)?[^/]+/.exec(name)![0])
        if (!found) unresolved.push(`${path}: ${name}`)
      }
    }
    assert.deepEqual(unresolved, [])
  })

  test('bundles everything that the command imports', () => {
    const all = new Set(files(installed))
    const scripts = [...all].filter((path) => path.startsWith('dist/cli/'))
    assert.ok(scripts.length > 1)
    for (const path of scripts) {
      // A message of the AWS SDK quotes `[require("...");]`.
      const called = readFileSync(join(installed, path), 'utf8').matchAll(
        /(?<!calling \[)\b_*require\("(?:lazy:)?([\w@./:-]+)"\)/g,
      )
      const known = (name: string) => isBuiltin(name) || name in MANIFEST.peerDependencies
      assert.deepEqual(
        [...called].map(([, name]) => name!).filter((name) => !known(name)),
        [],
        path,
      )
    }
  })

  test('passes publint and the check of @arethetypeswrong/cli', {
    skip: !LINTERS && needs('package-linters'),
  }, async () => {
    for (const [name, ...args] of [
      ['publint', '--strict'],
      ['attw', '--profile=esm-only'],
    ]) {
      const { code, stdout, stderr } = await runCommand([tarball, ...args], { command: join(LINTERS!, name!) })
      assert.equal(code, 0, stdout + stderr)
    }
  })

  test('runs a durable secured server and a client agent on the oldest Node.js in `engines`', async (t) => {
    const cluster = secured()
    t.after(() => cluster.stop())
    await shell(cluster.folder, command, 'tls', 'ca', 'create')
    await shell(cluster.folder, command, 'tls', 'cert', 'create', '-server')
    const [ca_file, cert_file, key_file] = ['consul-agent-ca', 'dc1-server-consul-0', 'dc1-server-consul-0-key'].map(
      (name) => join(cluster.folder, `${name}.pem`),
    )
    const tls = { defaults: { ca_file, cert_file, key_file, verify_incoming: true, verify_outgoing: true } }
    const settings = { tls, encrypt: (await shell(work, command, 'keygen')).trim(), ports: { grpc_tls: -1 } }
    const options = { kind: 'ours', command, env: { PATH }, settings } as const
    const server = await cluster.start({ ...options, name: 'server', server: true })
    const client = await cluster.start({ ...options, name: 'client', lan: [server] })
    await cluster.until('a write', () => client.must('PUT', '/v1/kv/color', 'green'))
    assert.equal((await client.request('PUT', '/v1/kv/color', 'red', '')).status, 403)
    const { Stats } = await server.must<{ Stats: { runtime: { version: string } } }>('GET', '/v1/agent/self')
    assert.equal(Stats.runtime.version, `node v${/\d+/.exec(MANIFEST.engines.node)}.0.0`)
    await cluster.until('a root', async () => (await server.request('GET', '/v1/connect/ca/roots')).status === 200)
    const rotation = { Provider: 'consul', Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 } }
    await server.must('PUT', '/v1/connect/ca/configuration', rotation)

    await server.agent.kill('SIGKILL')
    await cluster.start({ ...options, name: 'server', server: true, after: server, lan: [client] })
    await cluster.until('the key', async () => (await client.request('GET', '/v1/kv/color?raw')).body === 'green')
  })

  test('runs the demo on the oldest Node.js', () => checkPackagedDemo(command, { PATH }))

  test('locks a data directory against agents on the same and on another Node.js', async (t) => {
    for (const [index, holder] of NODES.entries()) {
      const args = ['-bind=127.0.0.1', `-data-dir=${join(work, `locked-${index}`)}`]
      const start = (node: string) => startAgentProcess(args, { command, wait: false, env: { PROCONSUL_NODE: node } })
      const first = await start(holder)
      t.after(() => first.kill('SIGKILL'))
      await first.printed(/agent running/)
      for (const node of NODES) {
        const second = await start(node)
        t.after(() => second.kill('SIGKILL'))
        await second.printed(new RegExp(`is in use by process ${first.child.pid}`))
        assert.equal(await second.exited, 1)
      }
    }
  })

  test('embeds durable secured agents on the oldest Node.js, and changes no globals', async () => {
    await shell(project, command, 'tls', 'ca', 'create')
    await shell(project, command, 'tls', 'cert', 'create', '-server')
    copyFileSync(join(import.meta.dirname, 'secured-program.js'), join(project, 'secured.js'))
    const { server, serfLan, http } = await freePorts()
    const args = ['secured.js', ...[server, serfLan, http].map(String)]
    const lines = ['anonymous: 403', 'filtered: server', 'twin: in-use', 'restarted: green']
    assert.deepEqual(await runCommand(args, { command: OLDEST_NODE, cwd: project, timeoutMs: 120_000 }), {
      code: 0,
      stdout: `${lines.join('\n')}\nglobals: undefined\n`,
      stderr: '',
    })
  })

  test('provides its entry points to JavaScript', async () => {
    const program = join(project, 'user.js')
    writeFileSync(
      program,
      `
      import { startAgent } from 'proconsul'
      import { connect } from 'proconsul/api'
      import { connect as connectByEnvironment } from 'proconsul/client'
      import { startTestAgent } from 'proconsul/testing'
      const ports = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc: -1 }
      const agents = [await startTestAgent(), await startAgent({ config: { ports } })]
      for (const agent of agents) {
        await agent.ready
        const { kv } = connect({ address: agent.http })
        await connectByEnvironment({ env: { CONSUL_HTTP_ADDR: agent.http } }).kv.put('greeting', 'hello')
        console.log(Buffer.from((await kv.get('greeting')).value.Value).toString())
      }
      await Promise.all(agents.map((agent) => agent.stop()))
      `,
    )
    for (const command of NODES) {
      const result = await runCommand([program], { command })
      assert.deepEqual(result, { code: 0, stdout: 'hello\nhello\n', stderr: '' }, command)
    }
  })

  test('looks up join addresses in AWS, in the command and in a program that embeds an agent', async (t) => {
    const ports = await freePorts()
    const address = `127.0.0.1:${ports.serfLan}`
    const { source, env, close } = await startAutoJoinMock(address)
    t.after(close)
    const agent = await startAgentProcess(['-dev', `-retry-join=${source}`], { ports, command, env: { ...env, PATH } })
    t.after(() => agent.kill())
    await agent.printed(/Discovered servers: .*127\.0\.0\.1/)
    const program = join(project, 'auto-join.js')
    writeFileSync(
      program,
      `
      import { startAgent } from 'proconsul'
      const ports = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc: -1 }
      let resolve
      const found = new Promise((done) => (resolve = done))
      const log = ({ message, fields }) => /^(Discovered|Cannot discover)/.test(message) && resolve(fields.servers ?? fields.error)
      const agent = await startAgent({ config: { ports, retry_join: ['${source}'] }, log })
      console.log(await found)
      await agent.stop()
      `,
    )
    for (const command of NODES) {
      const result = await runCommand([program], { command, env })
      assert.deepEqual(result, { code: 0, stdout: `${address}\n`, stderr: '' }, command)
    }
  })

  test('runs read workers in a program that embeds an agent', async () => {
    const program = join(project, 'workers.js')
    writeFileSync(
      program,
      `
      import { startAgent } from 'proconsul'
      const ports = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc: -1 }
      const { promise, resolve } = Promise.withResolvers()
      const log = ({ name, message }) => name === 'agent.workers' && resolve(message)
      const agent = await startAgent({ config: { ports, proconsul: { read_workers: { min: 1 } } }, log })
      await agent.ready
      console.log(await promise, (await fetch(agent.http + '/v1/kv/missing')).status)
      await agent.stop()
      `,
    )
    const result = await runCommand([program], { command: process.execPath })
    assert.deepEqual(result, { code: 0, stdout: 'started read worker 404\n', stderr: '' })
  })

  test('provides types for Node.js and, for the API client, for browsers', async () => {
    writeFileSync(
      join(project, 'node.ts'),
      `
      import { type Agent, type AgentOptions, ConfigError, startAgent } from 'proconsul'
      import { connect, type KVPair } from 'proconsul/api'
      import { type ConnectOptions } from 'proconsul/client'
      import { startTestAgent } from 'proconsul/testing'
      const options: AgentOptions = { dev: true, config: { node_name: 'typed' } }
      const agent: Agent = await startAgent(options).catch((error: ConfigError) => startTestAgent())
      const { Nodes } = await agent.call('Catalog.ListNodes', {})
      const names: string[] | undefined = Nodes?.map(({ Node }) => Node)
      const pair: KVPair | null = (await connect({ address: agent.http }).kv.get('a')).value
      // @ts-expect-error There is no such method.
      await agent.call('Catalog.NoSuchMethod', {})
      // @ts-expect-error The result is not a number.
      const wrong: number = pair
      const secured: ConnectOptions = { caFile: 'ca.pem' }
      console.log(names, wrong, secured)
      `,
    )
    writeFileSync(
      join(project, 'browser.ts'),
      `
      import { connect, follow } from 'proconsul/api'
      for await (const { value } of follow((options) => connect().health.service('web', options))) {
        document.title = value.map(({ Node, Service }) => Node.Node + Service.Port.toFixed()).join()
      }
      `,
    )
    const check = (file: string, ...settings: string[]) =>
      runCommand([TSC, '--noEmit', '--strict', '--module', 'nodenext', '--target', 'es2024', ...settings, file], {
        command: process.execPath,
        cwd: project,
      })
    const [node, browser] = await Promise.all([
      check('node.ts', '--types', 'node'),
      check('browser.ts', '--types', '', '--lib', 'es2024,dom,dom.asynciterable'),
    ])
    assert.deepEqual(
      [node, browser].map(({ stdout, code }) => ({ stdout, code })),
      [
        { stdout: '', code: 0 },
        { stdout: '', code: 0 },
      ],
    )
  })
})
