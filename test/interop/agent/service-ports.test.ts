/**
 * Named service ports next to older agents: refused while an older server is a member, and readable by older clients.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { queryDns } from '../../support/dns-client.ts'
import {
  FEATURE_LEVEL_0_RELEASE,
  previousReleaseMissing,
  unpackPreviousRelease,
} from '../../support/previous-release.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT, missing, secured } from '../../support/secured.ts'

const Ports = [
  { Name: 'http', Port: 8080, Default: true },
  { Name: 'grpc', Port: 9090, Default: false },
]
const ports = Ports.map(({ Name, Port, Default }) => ({ name: Name, port: Port, default: Default }))
/** The older server is Consul 1.16.4 if that is installed, and otherwise an earlier release. */
const hasConsul = !missing('1.16.4')
const skip = !hasConsul && previousReleaseMissing(FEATURE_LEVEL_0_RELEASE)
const REASON = /named service ports cannot be used yet: server "old" runs /

const cluster = secured()
after(() => cluster.stop())

test('named ports next to an older server', { skip, timeout: 300_000 }, async () => {
  const { start, until } = cluster
  const acl = { tokens: { agent: MANAGEMENT, default: MANAGEMENT } }
  const server = await start({ kind: 'ours', name: 'server', server: true, acl })
  const file = join(cluster.folder, 'api.json')
  writeFileSync(file, JSON.stringify({ service: { name: 'api', ports, check: { ttl: '1h', status: 'passing' } } }))
  await until('a leader', async () => (await server.request('GET', '/v1/acl/token/self')).status === 200)
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${server.ports.http}`, CONSUL_HTTP_TOKEN: MANAGEMENT }
  assert.equal((await runCommand(['services', 'register', file], { env })).stdout, 'Registered service: api\n')
  const catalog = (name: string, from = server) =>
    from.must<{ ServicePort: number; ServicePorts?: unknown }[]>('GET', `/v1/catalog/service/${name}`)
  await until('api is in the catalog', async () => (await catalog('api')).length === 1)
  assert.deepEqual((await catalog('api'))[0]!.ServicePorts, Ports)

  // The older server never votes, so that the cluster does not depend on it.
  await server.must('PUT', '/v1/operator/autopilot/configuration', {
    ServerStabilizationTime: '24h',
    CleanupDeadServers: false,
  })
  const older = hasConsul
    ? ({ kind: '1.16.4' } as const)
    : ({
        kind: 'ours',
        command: unpackPreviousRelease(join(cluster.folder, 'previous'), FEATURE_LEVEL_0_RELEASE),
      } as const)
  const old = await start({ ...older, name: 'old', server: true, expect: 0, lan: [server], acl })
  await server.agent.printed(/stored data uses named service ports, which a server does not support/)
  await until('the older agent has the default port', async () => {
    const { answers = [] } = await queryDns(old.ports.dns, 'api.service.consul', 'SRV')
    return (
      answers[0]?.type === 'SRV' &&
      answers[0].data.port === 8080 &&
      (await catalog('api', old))[0]?.ServicePort === 8080
    )
  })

  // A service that is already in the catalog keeps its health current.
  await server.must('PUT', '/v1/agent/check/fail/service:api')
  await until(
    'api is critical',
    async () => (await server.must<[]>('GET', '/v1/health/service/api?passing')).length === 0,
  )

  const services = [
    { name: 'configured', ports, check: { ttl: '1h' } },
    { name: 'plain', port: 80, check: { ttl: '1h' } },
  ]
  const settings = { services, start_join: [`127.0.0.1:${server.ports.serfLan}`] }
  const client = await start({ kind: 'ours', name: 'client', acl, settings })
  await client.agent.printed(/Service registration refused: service=configured error="named service ports cannot/)
  await until('the other service is synced', async () => (await catalog('plain')).length === 1)
  assert.deepEqual(await catalog('configured'), [])
  const Service = { ID: 'db', Service: 'db', Ports }
  for (const [path, body] of [
    ['agent/service/register', { Name: 'db', Ports }],
    ['catalog/register', { Node: 'n', Address: '10.0.0.1', Service }],
    ['txn', [{ Service: { Verb: 'set', Node: 'client', Service } }]],
  ] as const) {
    const { status, body: text } = await client.request('PUT', `/v1/${path}`, body)
    assert.equal(status, 500, path)
    assert.match(text, REASON, path)
  }
  await client.must('PUT', '/v1/agent/reload')
  const config = join(cluster.folder, readdirSync(cluster.folder).find((name) => /^client-\d+\.json$/.test(name))!)
  writeFileSync(config, readFileSync(config, 'utf8').replace('"grpc"', '"admin"'))
  assert.match((await client.request('PUT', '/v1/agent/reload')).body, REASON)

  await old.agent.kill('SIGKILL')
  await until('the configured service is synced once the older server is gone', async () => {
    await server.request('PUT', '/v1/agent/force-leave/old')
    return (await catalog('configured')).length === 1
  })
  await client.must('PUT', '/v1/agent/service/register', { Name: 'db', Ports })
})
