/** A cluster's identity beside Consul, which knows none. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import {
  type AgentProcess,
  CONSUL,
  freePorts,
  type Ports,
  runCommand,
  startAgentProcess,
} from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { makeUntil } from '../../support/until.ts'

const skip = NO_CONSUL_1_16
const REAL_CONSUL = process.env.REAL_CONSUL_1_16!
const ALONE = ['-server', '-bootstrap-expect=1']

function machines(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-identity-'))
  const agents: Record<string, AgentProcess> = {}
  const ports: Record<string, Ports> = {}
  t.after(async () => {
    await Promise.all(Object.values(agents).map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })
  const until = makeUntil(120_000, () =>
    Object.values(agents)
      .map((agent) => agent.output().slice(-3000))
      .join('\n\n'),
  )
  const cli = (name: string, ...args: string[]) =>
    runCommand(args, { env: { CONSUL_HTTP_ADDR: `127.0.0.1:${ports[name]!.http}` } })
  const get = async (name: string, path: string) => JSON.parse((await agents[name]!.http('GET', path)).body)
  return {
    snapshot: join(folder, 'saved.snap'),
    until,
    cli,
    get,
    idOf: async (name: string) => (await get(name, '/v1/agent/self')).Member.Tags.proconsul_cluster,
    addressOf: (name: string) => `127.0.0.1:${ports[name]!.serfLan}`,
    put: (name: string, key: string) =>
      until(`${name} has the key ${key}`, async () => {
        await agents[name]!.http('PUT', `/v1/kv/${key}`, '')
        return (await agents[name]!.http('GET', `/v1/kv/${key}?stale`)).status === 200
      }),
    async start(name: string, args: string[], command = CONSUL) {
      await agents[name]?.kill()
      ports[name] ??= await freePorts()
      const own = [`-node=${name}`, '-bind=127.0.0.1', `-data-dir=${join(folder, name)}`]
      if (command === REAL_CONSUL) own.push('-hcl=disable_update_check = true', '-hcl=ports { grpc_tls = -1 }')
      agents[name] = await startAgentProcess([...own, ...args], { command, ports: ports[name], wait: false })
    },
  }
}

test('clusters that a client agent of Consul has joined stay apart, and the commands name them', {
  skip,
}, async (t) => {
  const { snapshot, until, cli, get, idOf, addressOf, put, start } = machines(t)
  for (const name of ['a', 'b']) {
    await start(name, ALONE)
    await put(name, name)
  }
  await start('bridge', [`-retry-join=${addressOf('a')}`, `-retry-join=${addressOf('b')}`], REAL_CONSUL)
  const [a, b] = [await idOf('a'), await idOf('b')]
  const summary = `This cluster, ${a}, is in contact with another one, ${b}.`
  await until('doctor names both', async () => (await cli('a', 'doctor', '-format=json')).stdout.includes(summary))
  for (const name of ['a', 'b']) {
    assert.deepEqual(await get(name, '/v1/kv/?keys'), [name])
    assert.deepEqual((await get(name, '/v1/agent/members')).map(({ Name }: { Name: string }) => Name).sort(), [
      name,
      'bridge',
    ])
  }
  const [, data] = new RegExp(`^Cluster +${a}, with the data (\\w{16})$`, 'm').exec((await cli('a', 'status')).stdout)!
  await cli('a', 'snapshot', 'save', snapshot)
  assert.match((await cli('a', 'snapshot', 'inspect', snapshot)).stdout, new RegExp(` Cluster +${a}\n Data +${data}\n`))
})

test('a cluster with an ID and one without keep their data when they are joined', { skip }, async (t) => {
  const { until, cli, get, addressOf, put, start } = machines(t)
  for (const [name, command] of [
    ['ours', CONSUL],
    ['old', REAL_CONSUL],
  ] as const) {
    await start(name, ALONE, command)
    await put(name, name)
  }
  // Two servers in bootstrap mode would not add each other anyway.
  await start('old', ['-server'], REAL_CONSUL)
  // It joins before it has elected itself, which takes it at least 5 s.
  await until('old listens', async () => (await get('old', '/v1/status/peers')).length === 1)
  assert.equal((await cli('old', 'join', addressOf('ours'))).code, 0)
  await until('doctor reports it', async () => (await cli('ours', 'doctor')).stdout.includes('unidentified'))
  for (const name of ['ours', 'old']) assert.deepEqual(await get(name, '/v1/kv/?keys'), [name])
  assert.equal((await get('ours', '/v1/status/peers')).length, 1)
})
