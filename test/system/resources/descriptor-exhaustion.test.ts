/** An agent process that runs out of file descriptors keeps running, and recovers without a restart. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { isProgram } from '../../../src/host/process/platform/commands.ts'
import { type AgentProcess, freePorts, runCommand, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const skip = !(await isProgram('prlimit')) && 'needs prlimit (util-linux)'

suite('out of file descriptors', { skip, timeout: 240_000 }, () => {
  let agent: AgentProcess
  let folder: string
  /** One connection, opened while descriptors were free. */
  const established = new Agent({ keepAlive: true, maxSockets: 1 })
  const until = makeUntil(60_000, () => agent.output().slice(-5_000))
  const setLimit = (files: number) => execFileSync('prlimit', [`--pid=${agent.child.pid}`, `--nofile=${files}:`])

  async function call(method: string, path: string, body?: unknown): Promise<{ status: number; body: string }> {
    const sent = request({ host: '127.0.0.1', port: agent.ports.http, method, path, agent: established })
    const [response] = await once(sent.end(JSON.stringify(body)), 'response')
    return { status: response.statusCode, body: await text(response) }
  }
  const checks = async () =>
    Object.values<{ Status: string; Output: string }>(JSON.parse((await call('GET', '/v1/agent/checks')).body))
  const allAre = (status: string) =>
    until(`all checks are ${status}`, async () => (await checks()).every(({ Status }) => Status === status))

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'proconsul-descriptors-'))
    const ports = await freePorts()
    const address = `127.0.0.1:${ports.http}`
    const probes = [
      { args: ['sh', '-c', `echo >> ${folder}/runs`] },
      { tcp: address },
      { udp: `127.0.0.1:${ports.serfLan}`, timeout: '200ms' },
      { http: `http://${address}/v1/status/leader` },
    ]
    const config = {
      enable_local_script_checks: true,
      disable_remote_exec: false,
      log_file: join(folder, 'agent.log'),
      log_rotate_bytes: 2_000,
      checks: probes.map((probe, i) => ({ name: `check-${i}`, interval: '1s', ...probe })),
      watches: [{ type: 'key', key: 'watched', args: ['sh', '-c', `cat > ${folder}/watched`] }],
    }
    writeFileSync(join(folder, 'config.json'), JSON.stringify(config))
    agent = await startAgentProcess(['-dev', '-node=x', `-config-file=${folder}/config.json`], { ports })
    await allAre('passing')
  })
  after(async () => {
    established.destroy()
    await agent?.kill()
    rmSync(folder, { recursive: true })
  })

  test('idle connections cannot take the descriptors that script checks need', async (t) => {
    setLimit(128)
    // The limit is read once per second.
    const limited = Date.now()
    await until('the limit is known', async () => Date.now() > limited + 1_000)
    const idle = Array.from({ length: 150 }, () =>
      connect(agent.ports.http, '127.0.0.1')
        .on('error', () => {})
        .resume(),
    )
    t.after(() => idle.map((socket) => socket.destroy()))
    await agent.printed(/too many open files.*limit=file_descriptors/)
    const runs = () => readFileSync(join(folder, 'runs')).length
    const before = runs()
    await until('the script check runs', async () => runs() > before)
  })

  test('checks, watches, exec and the log file fail without any, and then recover', async () => {
    const rotateCa = () =>
      call('PUT', '/v1/connect/ca/configuration', {
        Provider: 'consul',
        Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 },
      })
    setLimit(3)
    await allAre('critical')
    assert.match((await checks())[0]!.Output, /too many open files/)
    assert.equal((await call('GET', '/v1/agent/metrics')).status, 200)
    await rotateCa()
    const waiting = connect(agent.ports.http, '127.0.0.1').on('error', () => {})
    await once(waiting, 'connect')
    await call('PUT', '/v1/kv/watched', 'exhausted')
    await agent.printed(/agent.watch: .*(EMFILE|too many open files)/)

    setLimit(1_024)
    waiting.destroy()
    await allAre('passing')
    await call('PUT', '/v1/kv/watched', 'recovered')
    await until('the watch handler runs', async () =>
      readFileSync(join(folder, 'watched'), 'utf8').includes(btoa('"recovered"')),
    )
    assert.equal((await rotateCa()).status, 200)
    const exec = await runCommand(['exec', `-http-addr=127.0.0.1:${agent.ports.http}`, 'echo', 'recovered'])
    assert.match(exec.stdout, /x: recovered/)
    await until('the log file is written', async () => {
      await call('GET', '/v1/kv/logged')
      return readFileSync(join(folder, 'agent.log'), 'utf8').includes('/v1/kv/logged')
    })
  })
})

test('status reports a server that has run out of descriptors, until it has some again', { skip }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-descriptors-'))
  const server = await startAgentProcess([
    '-server',
    '-bootstrap',
    '-node=s1',
    '-bind=127.0.0.1',
    `-data-dir=${folder}/s1`,
  ])
  const joining = ['-node=c1', '-bind=127.0.0.1', `-retry-join=127.0.0.1:${server.ports.serfLan}`]
  const client = await startAgentProcess([...joining, `-data-dir=${folder}/c1`])
  t.after(async () => {
    await Promise.all([server.kill(), client.kill()])
    rmSync(folder, { recursive: true })
  })
  const setLimit = (files: number) => execFileSync('prlimit', [`--pid=${server.child.pid}`, `--nofile=${files}:`])
  const status = () => runCommand(['status', `-http-addr=127.0.0.1:${client.ports.http}`])
  const until = makeUntil(60_000, () => server.output().slice(-5_000))
  const isHealthy = () => until('the status is healthy', async () => (await status()).code === 0)
  await isHealthy()
  // With the first limit it refuses API connections, and with the second it cannot even count its descriptors.
  for (const limit of [readdirSync(`/proc/${server.child.pid}/fd`).length + 16, 3]) {
    setLimit(limit)
    await until(`the status names the server at a limit of ${limit}`, async () => {
      const { code, stdout } = await status()
      return code === 2 && stdout.includes('s1: it has run out of file descriptors')
    })
  }
  setLimit(1_024)
  await isHealthy()
})

test('a durable server applies its first regular expression without a free descriptor', { skip }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-descriptors-'))
  const agent = await startAgentProcess([...['-server', '-bootstrap', '-bind=127.0.0.1', `-data-dir=${folder}`]])
  const established = new Agent({ keepAlive: true, maxSockets: 1 })
  t.after(async () => {
    established.destroy()
    await agent.kill()
    rmSync(folder, { recursive: true })
  })
  async function createQuery(query: object): Promise<string> {
    const target = { host: '127.0.0.1', port: agent.ports.http, method: 'POST', path: '/v1/query' }
    const sent = request({ ...target, agent: established })
    const [response] = await once(sent.end(JSON.stringify({ ...query, Service: { Service: 'web' } })), 'response')
    return text(response)
  }
  await createQuery({ Name: 'plain' })
  execFileSync('prlimit', [`--pid=${agent.child.pid}`, '--nofile=3:'])
  const created = await createQuery({ Name: 'geo', Template: { Type: 'name_prefix_match', Regexp: '^geo-(.*)$' } })
  execFileSync('prlimit', [`--pid=${agent.child.pid}`, '--nofile=1024:'])
  assert.match(created, /^\{"ID":/)
})

test('connections that go to read workers leave the reserved descriptors free', {
  skip,
  timeout: 120_000,
}, async (t) => {
  const agent = await startAgentProcess(['-dev', '-node=x', '-hcl=proconsul { read_workers { min = 1 } }'])
  t.after(() => agent.kill())
  await agent.printed(/started read worker/)
  execFileSync('prlimit', [`--pid=${agent.child.pid}`, '--nofile=128:'])
  // The limit is read once per second.
  const limited = Date.now()
  await makeUntil(60_000)('the limit is known', async () => Date.now() > limited + 1_000)
  const idle = Array.from({ length: 150 }, () =>
    connect(agent.ports.http, '127.0.0.1')
      .on('error', () => {})
      .resume(),
  )
  t.after(() => idle.map((socket) => socket.destroy()))
  await agent.printed(/too many open files.*limit=file_descriptors/)
  assert.ok(readdirSync(`/proc/${agent.child.pid}/fd`).length < 128 - 16)
})
