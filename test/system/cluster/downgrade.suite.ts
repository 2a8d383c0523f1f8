/**
 * The procedures of docs/guides/upgrade.md and docs/reference/upgrade-notes.md: a secured cluster moves from an earlier
 * release to this one, back, and forward again, one agent at a time on its own data directory, while a client writes.
 * Each version also restores a snapshot of the other.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { unpackPreviousRelease } from '../../support/previous-release.ts'
import { type AgentProcess, CONSUL, freePorts, runCommand, startAgentProcess } from '../../support/process.ts'
import { MANAGEMENT } from '../../support/secured.ts'
import { makeUntil } from '../../support/until.ts'

const NAMES = ['s0', 's1', 's2', 'client']
const WRITE_PAUSE_MS = 20

async function writeConfig(folder: string): Promise<string> {
  const authority = await makeTestCa()
  const { cert, key } = await authority.issue(serverNames())
  const files = writeAll(join(folder, 'tls'), { ca: authority.cert, cert, key })
  const path = join(folder, 'config.json')
  writeFileSync(
    path,
    JSON.stringify({
      ca_file: files.ca,
      cert_file: files.cert,
      key_file: files.key,
      verify_incoming: true,
      verify_outgoing: true,
      verify_server_hostname: true,
      raft_snapshot_threshold: 40,
      raft_snapshot_interval: '1s',
      retry_interval: '500ms',
      encrypt: Buffer.alloc(32, 7).toString('base64'),
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT, agent: MANAGEMENT } },
      autopilot: { cleanup_dead_servers: false, server_stabilization_time: '200ms', last_contact_threshold: '2s' },
    }),
  )
  return path
}

export async function upgradeAndGoBack(t: TestContext, release: string): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-downgrade-'))
  const previous = unpackPreviousRelease(join(folder, 'previous'), release)
  const config = await writeConfig(folder)
  const ports = await Promise.all(NAMES.map(() => freePorts()))
  const agents: AgentProcess[] = []
  let writing = true
  t.after(async () => {
    writing = false
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })
  const until = makeUntil(90_000, () => agents.map((agent) => agent.output().slice(-3000)).join('\n\n'))

  async function start(n: number, command: string): Promise<void> {
    agents[n] = await startAgentProcess(
      [
        ...[`-node=${NAMES[n]}`, '-bind=127.0.0.1', `-data-dir=${join(folder, NAMES[n]!)}`, `-config-file=${config}`],
        ...(n < 3 ? ['-server', '-bootstrap-expect=3'] : []),
        ...ports.slice(0, 3).map(({ serfLan }) => `-retry-join=127.0.0.1:${serfLan}`),
      ],
      { command, ports: ports[n], wait: false },
    )
  }

  async function request(n: number, method: string, path: string, body?: unknown, token = MANAGEMENT) {
    const response = await agents[n]!.http(method, path, JSON.stringify(body), { 'X-Consul-Token': token })
    assert.equal(response.status, 200, `${method} ${path}: ${response.body}`)
    return JSON.parse(response.body || 'null')
  }

  /** Writes through the client agent, retrying during elections. */
  async function put(path: string, body: unknown, method = 'PUT') {
    let result = { SecretID: '' }
    await until(`${method} ${path}`, async () => {
      result = await request(3, method, path, body)
      return true
    })
    return result
  }

  /** The agent has a write that was made after its start, and autopilot counts three healthy voters. */
  async function caughtUp(n: number): Promise<void> {
    const key = `/v1/kv/marks/${crypto.randomUUID()}`
    await put(key, 'x')
    await until(`${NAMES[n]} has caught up`, async () => {
      await request(n, 'GET', `${key}?stale`)
      return (await request(n, 'GET', '/v1/operator/autopilot/health')).FailureTolerance === 1
    })
  }

  const acknowledged: string[] = []
  async function write(): Promise<void> {
    for (let n = 0; writing; n++) {
      const written = await request(n % NAMES.length, 'PUT', `/v1/kv/load/${n}`, n).catch(() => false)
      if (written) acknowledged.push(`load/${n}`)
      await sleep(WRITE_PAUSE_MS)
    }
  }

  const secrets = new Map<string, string>()
  async function useFeatures(name: string): Promise<void> {
    await put('/v1/agent/service/register', { Name: name, Port: 80 })
    await put('/v1/config', { Kind: 'service-intentions', Name: name, Sources: [{ Name: '*', Action: 'deny' }] })
    secrets.set(name, (await put('/v1/acl/token', { ServiceIdentities: [{ ServiceName: name }] })).SecretID)
  }

  async function assertComplete(): Promise<void> {
    const expected = [...acknowledged]
    for (const n of NAMES.keys()) {
      await until(`${NAMES[n]} serves all that was written`, async () => {
        const keys = new Set(await request(n, 'GET', '/v1/kv/load/?keys&stale'))
        for (const [name, secret] of secrets) {
          assert.equal(
            (await request(n, 'GET', `/v1/health/service/${name}?stale&passing`, undefined, secret)).length,
            1,
          )
          assert.equal((await request(n, 'GET', `/v1/config/service-intentions/${name}?stale`)).Sources.length, 1)
          assert.ok((await request(n, 'GET', `/v1/agent/connect/ca/leaf/${name}`, undefined, secret)).CertPEM)
        }
        return expected.every((key) => keys.has(key))
      })
    }
  }

  /** Leaves entries of this release in the log, and ends in a state that the guide allows for the way back. */
  async function drainAndStop(): Promise<void> {
    await put('/v1/drains', { ServiceName: 'before', Reason: 'upgrade', Force: true }, 'POST')
    const [{ ID }] = await request(3, 'GET', '/v1/drains?consistent')
    assert.deepEqual(await request(3, 'GET', '/v1/health/service/before?passing&consistent'), [])
    await request(3, 'DELETE', `/v1/drains/${ID}`)
  }

  async function assertRestores(command: string): Promise<void> {
    const expected = [...acknowledged]
    const target = await startAgentProcess(['-dev', '-grpc-tls-port=-1'], { command })
    t.after(() => target.kill())
    for (const [action, { ports }] of Object.entries({ save: agents[3]!, restore: target })) {
      const flags = [`-http-addr=127.0.0.1:${ports.http}`, `-token=${MANAGEMENT}`]
      const { code, stderr } = await runCommand(['snapshot', action, ...flags, join(folder, 'backup.snap')])
      assert.equal(code, 0, stderr)
    }
    const keys = new Set(JSON.parse((await target.http('GET', '/v1/kv/load/?keys')).body))
    assert.deepEqual(
      expected.filter((key) => !keys.has(key)),
      [],
    )
    await target.kill()
  }

  // Its exit fills the compile cache. Otherwise each of the four agents would strip the types of all sources.
  await (await startAgentProcess(['-dev', '-grpc-tls-port=-1'], { command: previous })).kill('SIGTERM')
  await Promise.all(NAMES.map((_, n) => start(n, previous)))
  await caughtUp(3)
  await useFeatures('before')
  const writer = write()
  for (const [name, command] of Object.entries({ upgraded: CONSUL, downgraded: previous, again: CONSUL })) {
    for (const n of NAMES.keys()) {
      await agents[n]!.kill('SIGTERM')
      await start(n, command)
      await caughtUp(n)
    }
    await useFeatures(name)
    await assertComplete()
    if (name === 'upgraded') await drainAndStop()
    if (name !== 'again') await assertRestores(command === CONSUL ? previous : CONSUL)
    for (const agent of agents) assert.doesNotMatch(agent.output(), /lost entries|entries were lost|damaged|corrupt/i)
  }
  writing = false
  await writer
  assert.ok(acknowledged.length > 0)
  await assertComplete()
}
