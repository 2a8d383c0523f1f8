/**
 * The single executable in a bare environment: no Node.js, shell or home directory, only the system libraries that it
 * links to. As root it runs in a chroot; otherwise just with a minimal environment.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { startAutoJoinMock } from '../../support/aws.ts'
import { checkPackagedDemo } from '../../support/demo.ts'
import { queryDns } from '../../support/dns-client.ts'
import { type AgentProcess, freePorts, runCommand, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

/** @param packages the output directory of `npm run package` */
export function executable(packages: string): void {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-alone-'))
  const program = join(root, 'consul')
  const isRoot = process.getuid?.() === 0
  const chrootWrapper = `${root}-enter`
  const command = isRoot ? chrootWrapper : program
  const env = { PATH: process.env.PATH!, HOME: '', NODE_OPTIONS: '--no-such-flag' }
  const running: AgentProcess[] = []

  before(() => {
    const [archive] = readdirSync(packages).filter((name) => name.endsWith('.zip'))
    execFileSync('python3', ['-m', 'zipfile', '-e', join(packages, archive!), root])
    assert.deepEqual(readdirSync(root).sort(), ['LICENSE.txt', 'consul'])
    // Python's zipfile does not preserve the executable bit.
    execFileSync('chmod', ['755', program])
    if (!isRoot) return
    const linked = execFileSync('ldd', [program], { encoding: 'utf8' })
    for (const [, arrow, library] of linked.matchAll(/(=> )?(\/\S+)/g)) {
      // Without its cache, the loader searches only the standard folders.
      const copy = join(root, arrow ? `lib/${basename(library!)}` : library!)
      mkdirSync(dirname(copy), { recursive: true })
      copyFileSync(library!, copy)
    }
    mkdirSync(join(root, 'data'))
    // Spawning needs /dev/null for unused standard streams.
    mkdirSync(join(root, 'dev'))
    writeFileSync(join(root, 'dev/null'), '')
    writeFileSync(chrootWrapper, `#!/bin/sh\nexec chroot '${root}' /consul "$@"\n`, { mode: 0o755 })
  })
  after(async () => {
    await Promise.all(running.map((agent) => agent.kill()))
    for (const path of [root, chrootWrapper]) rmSync(path, { recursive: true, force: true })
  })

  const run = (...args: string[]) => runCommand(args, { command, env })

  test('prints its version and help', async () => {
    assert.match((await run('version')).stdout, /^Consul v1\.16\.4\n/)
    assert.match((await run('kv', 'get', '-help')).stdout, /^Usage: consul kv get/)
    assert.match((await run('help', 'guides/ports')).stdout, /^# Ports/)
    const found = execFileSync('consul', ['version'], { cwd: '/', env: { PATH: root }, encoding: 'utf8' })
    assert.match(found, /^Consul v/, 'where the shell finds it on the PATH')
  })

  test('runs the demo', () => checkPackagedDemo(program, { ...env, PATH: '' }))

  test('runs read workers', async () => {
    const args = ['-dev', '-hcl=proconsul { read_workers { min = 1 } }']
    const agent = await startAgentProcess(args, { ports: await freePorts(), command, env })
    running.push(agent)
    await makeUntil(60_000, agent.output)('a worker', async () => agent.output().includes('started read worker'))
    // On a new connection, which the worker gets.
    const at = `-http-addr=127.0.0.1:${agent.ports.http}`
    assert.match((await run('catalog', 'nodes', at, '-filter=Address matches "^127"')).stdout, /127\.0\.0\.1/)
    assert.doesNotMatch(agent.output(), /read worker failed/)
  })

  test('looks up join addresses in AWS', async (t) => {
    const ports = await freePorts()
    const aws = await startAutoJoinMock(`127.0.0.1:${ports.serfLan}`)
    t.after(aws.close)
    const options = { ports, command, env: { ...env, ...aws.env } }
    const agent = await startAgentProcess(['-dev', `-retry-join=${aws.source}`], options)
    running.push(agent)
    await agent.printed(new RegExp(`Discovered servers: .*127\\.0\\.0\\.1:${ports.serfLan}`))
  })

  test('serves KV, DNS and certificates, and keeps its data after being killed', async () => {
    const ports = await freePorts()
    const data = isRoot ? '/data' : join(root, 'data')
    const start = async () => {
      const args = ['-server', '-bootstrap', '-bind=127.0.0.1', '-node=alone', '-ui', `-data-dir=${data}`]
      const agent = await startAgentProcess(args, { ports, command, env })
      running.push(agent)
      return agent
    }
    const first = await start()
    assert.match(first.output(), /Starting Consul agent/)
    assert.match((await first.http('GET', '/ui/dc1/kv')).body, /<script type="module"/)
    const at = `-http-addr=127.0.0.1:${ports.http}`
    assert.match((await run('members', at)).stdout, /^alone +127\.0\.0\.1:\d+ +alive +server/m)
    assert.equal((await run('kv', 'put', at, 'colour', 'green')).code, 0)
    assert.ok((await queryDns(ports.dns, 'consul.service.consul')).answers?.length)
    const filter = encodeURIComponent('ServiceName matches "^con.ul$"')
    assert.match((await first.http('GET', `/v1/catalog/service/consul?filter=${filter}`)).body, /"Node": *"alone"/)
    // The CA initializes after startup.
    const leaf = () => first.http('GET', '/v1/agent/connect/ca/leaf/web')
    while ((await leaf()).status !== 200) await new Promise((done) => setTimeout(done, 50))
    await first.kill()
    await start()
    assert.equal((await run('kv', 'get', at, 'colour')).stdout, 'green\n')
  })
}
