/** Agents whose logs or data are on a frozen file system. The tests mostly wait, so they run at the same time. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, type TestContext, test } from 'node:test'
import { CONSUL, type Launched, launchAgent } from '../../support/launch.ts'
import { freePorts, portFlags } from '../../support/ports.ts'
import { httpRequest } from '../../support/process.ts'
import { freeze, mountImage, NO_MOUNTS, unmount } from '../../support/small-disk.ts'
import { makeUntil } from '../../support/until.ts'

/** For a request that does not need the disk. */
const PROMPT_MS = 2_000
/** For one that does, and for a shutdown. */
const DEADLINE_MS = 16_000
const until = makeUntil(DEADLINE_MS)
const HUNG = /a disk is not responding.*/g
const SERVER = ['-server', '-bootstrap']

/** @returns undefined if no file system can be mounted */
function setUp(t: TestContext) {
  const healthy = mkdtempSync(join(tmpdir(), 'proconsul-hung-'))
  const sick = join(healthy, 'sick')
  mkdirSync(sick)
  const isMounted = mountImage(sick, 'ext4', 128)
  const agents: Launched[] = []
  let thaw = async () => {}
  t.after(async () => {
    await thaw()
    await Promise.all(agents.map((agent) => agent.kill()))
    if (isMounted) await unmount(sick)
    rmSync(healthy, { recursive: true })
  })
  if (!isMounted) return void t.skip(NO_MOUNTS)

  /** @param output the file for standard output and error */
  async function start(name: string, flags: string[], output?: string) {
    const ports = await freePorts()
    const all = [
      `-node=${name}`,
      '-bind=127.0.0.1',
      '-grpc-port=-1',
      '-grpc-tls-port=-1',
      ...portFlags(ports),
      ...flags,
    ]
    const within = (command: string, args: string[]) =>
      output === undefined
        ? { command, args }
        : { command: 'sh', args: ['-c', 'exec "$@" >"$0" 2>&1', output, command, ...args] }
    const process = launchAgent(CONSUL, all, { within })
    agents.push(process)
    const http = (method: string, path: string, body?: object, timeoutMs = PROMPT_MS) =>
      Promise.race([
        httpRequest(ports.http, method, path, body && JSON.stringify(body)),
        new Promise<never>((_, fail) => setTimeout(fail, timeoutMs, new Error(`${path} timed out`)).unref()),
      ])
    const ok = async (...request: Parameters<typeof http>) => {
      const { status, body } = await http(...request)
      assert.equal(status, 200, body)
      return body
    }
    await process.until('the node', async () => (await ok('GET', `/v1/health/node/${name}`)).includes('serfHealth'))
    async function terminate() {
      process.child.kill('SIGTERM')
      const isOpen = () => Promise.all([ports.http, ports.dns, ports.serfLan, ports.server].map(accepts))
      await until('closed ports', async () => !(await isOpen()).includes(true))
    }
    return { process, ports, http, ok, terminate }
  }

  const hang = () => {
    thaw = freeze(sick)
  }
  return { healthy, sick, start, hang, thaw: () => thaw() }
}

function accepts(port: number): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect(port, '127.0.0.1', () => done(Boolean(socket.destroy())))
    socket.on('error', () => done(false))
  })
}

const read = (path: string) => readFileSync(path, 'utf8')
const sink = (name: string, folder: string) => [name, { path: `${folder}/${name}.json` }]

suite('a hung disk', { concurrency: true, timeout: 120_000 }, () => {
  test('under every log delays neither requests nor the shutdown', async (t) => {
    const disks = setUp(t)
    if (disks === undefined) return
    const { healthy, sick } = disks
    // With the log file and standard output, these are more files than libuv has threads by default.
    const sinks = [sink('a', sick), sink('b', sick), sink('c', sick), sink('witness', healthy)]
    const flags = [...SERVER, `-data-dir=${healthy}/data`, `-log-file=${sick}/`, '-log-level=debug']
    const config = join(healthy, 'server.json')
    writeFileSync(config, JSON.stringify({ audit: { enabled: true, sink: Object.fromEntries(sinks) } }))
    const server = await disks.start(
      'server',
      [...flags, `-config-file=${config}`, `-pid-file=${sick}/pid`],
      `${sick}/output`,
    )
    disks.hang()
    for (let n = 0; n < 20; n++) await server.ok('PUT', `/v1/kv/key-${n}`, { n })
    await server.ok('PUT', '/v1/agent/reload')
    await server.ok('PUT', '/v1/kv/last', {})
    await until('the healthy audit log', async () => read(`${healthy}/witness.json`).includes('/v1/kv/last'))
    await server.terminate()
    await disks.thaw()
    await server.process.exited
  })

  test('under the log file is reported once, as is its recovery', async (t) => {
    const disks = setUp(t)
    if (disks === undefined) return
    const { healthy, sick } = disks
    const flags = [...SERVER, `-data-dir=${healthy}/data`, `-log-file=${sick}/consul.log`, '-log-level=debug']
    const server = await disks.start('server', flags, `${healthy}/output`)
    const output = () => read(`${healthy}/output`)
    disks.hang()
    await server.ok('PUT', '/v1/kv/during-the-hang', {})
    await until('the report', async () => output().includes(`path=${sick}`))
    await disks.thaw()
    await until('the recovery', async () => output().includes('the disk responds again'))
    await server.process.kill('SIGTERM')
    assert.equal(output().match(HUNG)?.length, 1)
    assert.match(read(`${sick}/consul.log`), /during-the-hang.*Exit code[^\n]*\n$/s)
    assert.match(output(), /Exit code[^\n]*\n$/)
  })

  test('under the data of a client agent fails only registrations', async (t) => {
    const disks = setUp(t)
    if (disks === undefined) return
    const { healthy, sick } = disks
    const server = await disks.start('server', [...SERVER, `-data-dir=${healthy}/data`])
    const config = join(healthy, 'client.json')
    writeFileSync(config, '{}')
    const joins = `-retry-join=127.0.0.1:${server.ports.serfLan}`
    const client = await disks.start('client', [`-data-dir=${sick}/data`, joins, `-config-file=${config}`])
    const register = '/v1/agent/service/register'
    await client.ok('PUT', register, { Name: 'web', Check: { TTL: '30s' } })
    await client.ok('PUT', register, { Name: 'old' })
    disks.hang()
    const refused = client.http('PUT', register, { Name: 'new' }, DEADLINE_MS)
    for (const [verb, status] of [
      ['pass', 'passing'],
      ['warn', 'warning'],
      ['pass', 'passing'],
    ]) {
      await client.ok('PUT', `/v1/agent/check/${verb}/service:web`)
      assert.equal(JSON.parse(await server.ok('GET', '/v1/health/checks/web'))[0].Status, status)
    }
    const { status, body } = await refused
    assert.deepEqual([status, body], [500, `the disk of "${sick}/data" has not responded for 10s`])
    assert.equal((await client.http('PUT', '/v1/agent/service/deregister/old')).status, 500)
    writeFileSync(config, '{"service": {"name": "configured"}}')
    await client.ok('PUT', '/v1/agent/reload')
    await client.ok('PUT', '/v1/agent/check/pass/service:web')
    assert.deepEqual(Object.keys(JSON.parse(await client.ok('GET', '/v1/agent/services'))).sort(), [
      'configured',
      'web',
    ])

    await disks.thaw()
    await client.process.printed(/the disk responds again/)
    await client.ok('PUT', register, { Name: 'later' })
    const stored = readdirSync(`${sick}/data/services`, { withFileTypes: true }).filter((entry) => entry.isFile())
    const names = stored.map(({ name }) => JSON.parse(read(`${sick}/data/services/${name}`)).Service.ID)
    assert.deepEqual(names.sort(), ['later', 'web'])
    assert.equal(client.process.output().match(HUNG)?.length, 1)

    disks.hang()
    await client.terminate()
    assert.match(await server.ok('GET', '/v1/agent/members'), /"Name":"client"[^}]*\}[^}]*"Status":3/)
  })

  test('under the data of a server leaves its reads, compression and shutdown working', async (t) => {
    const disks = setUp(t)
    if (disks === undefined) return
    const server = await disks.start('server', [...SERVER, `-data-dir=${disks.sick}/data`])
    await server.ok('PUT', '/v1/kv/large', { text: 'x'.repeat(400_000) })
    disks.hang()
    for (const path of ['/v1/kv/hangs', '/v1/agent/maintenance?enable=true']) {
      server.http('PUT', path, {}, DEADLINE_MS).catch(() => {})
    }
    server.http('GET', '/v1/snapshot?stale', undefined, DEADLINE_MS).catch(() => {})
    await server.process.printed(/a disk is not responding/)
    const compressed = await fetch(`http://127.0.0.1:${server.ports.http}/v1/kv/large?stale&raw`, {
      signal: AbortSignal.timeout(PROMPT_MS),
    })
    assert.equal(compressed.headers.get('content-encoding'), 'gzip')
    assert.equal(JSON.parse(await compressed.text()).text.length, 400_000)
    await server.terminate()
    assert.equal(server.process.output().match(HUNG)?.length, 1)
  })
})
