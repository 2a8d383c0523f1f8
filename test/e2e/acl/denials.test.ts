/** `consul acl denials` and `consul doctor` as commands, and the denials of gRPC and of read workers. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { AclDenials, AclToken } from '../../../src/api/index.ts'
import type { Report } from '../../../src/tools/doctor/report.ts'
import { grpcApi } from '../../support/grpc-api.ts'
import { runCommand } from '../../support/process.ts'
import { startWorkerServer } from '../../support/read-workers.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'
import { NO_READ_WORKERS } from '../../support/system-features.ts'

suite('denials', { timeout: 120_000 }, () => {
  const world = secured()
  let server: SecuredAgent
  let app: AclToken

  const consul = (command: string, ...args: string[]) =>
    runCommand([...command.split(' '), `-http-addr=127.0.0.1:${server.ports.http}`, `-token=${MANAGEMENT}`, ...args])

  before(async () => {
    server = await world.start({ kind: 'ours', name: 'first', server: true, grpc: true })
    await world.until('it serves writes', async () => (await server.request('PUT', '/v1/kv/a', 'v')).status === 200)
    app = await server.must<AclToken>('PUT', '/v1/acl/token', { Description: 'the\u001b app' })
  })
  after(() => world.stop())

  test('the command prints each denial with its rule, and escapes what callers have written', async () => {
    const ofApp = `-accessor-id=${app.AccessorID}`
    assert.equal(
      (await consul('acl denials', ofApp)).stdout,
      'ACLs have refused that token nothing on first in the last hour.\n',
    )
    await server.request('PUT', '/v1/txn', [{ KV: { Verb: 'set', Key: 'a\u001b\nb' } }], app.SecretID)
    const api = grpcApi(`127.0.0.1:${server.ports.grpc}`)
    await assert.rejects(api.watch('watchServers', {}, 'made-up')()).finally(() => api.close())
    const [text, json] = await Promise.all([
      consul('acl denials', ofApp),
      consul('acl denials', '-servers', '-format=json'),
    ])
    assert.deepEqual(
      text.stdout
        .replace(/at \S+Z/, 'at T')
        .split('\n')
        .slice(2),
      [
        'PUT /v1/txn: the token lacks key:write on "a\\u001b\\nb"',
        '  Caller: 127.0.0.1',
        `  Token:  ${app.AccessorID} (the\\x1b app)`,
        '  Seen:   1 time, at T',
        '  Rule:   key "a\\x1b\\nb" { policy = "write" }',
        '',
      ],
    )
    const { Denials }: AclDenials = JSON.parse(json.stdout)
    assert.ok(Denials.some(({ Operation, Kind }) => Operation.endsWith('/WatchServers') && Kind === 'unknown-token'))
  })

  test('doctor NAME blames refused heartbeats, and not its own refused requests', async () => {
    await server.must('PUT', '/v1/agent/service/register', { Name: 'web', Check: { TTL: '1s', Status: 'passing' } })
    await world.until('the catalog has the expiry', async () => {
      await server.request('PUT', '/v1/agent/check/pass/service:web', undefined, app.SecretID)
      return (await server.request('GET', '/v1/health/checks/web')).body.includes('TTL expired')
    })
    await server.must('PUT', '/v1/agent/token/dns', { Token: MANAGEMENT })
    const { Findings }: Report = JSON.parse((await consul('doctor', '-format=json', 'web')).stdout)
    assert.equal(Findings[0]?.Check, 'dns-heartbeat-refused')
    assert.ok(Findings.slice(1).every(({ Remedy }) => !Remedy?.includes('more often')))

    await consul('doctor', `-token=${app.SecretID}`, 'web')
    const { Denials } = await server.must<AclDenials>('GET', '/v1/agent/denials')
    assert.equal(Denials.find(({ Operation }) => Operation === 'GET /v1/agent/dns/explain')?.Origin, 'doctor')
  })
})

test("a read worker's denials are in the report of its server", {
  skip: NO_READ_WORKERS,
  timeout: 120_000,
}, async (t) => {
  const server = await startWorkerServer({ min: 1, max: 1 })
  t.after(server.stop)
  const send = server.connection()
  for (let i = 0; i < 5; i++) assert.equal((await send('GET', '/v1/kv/a?token=anonymous')).status, 403)
  const { Denials }: AclDenials = JSON.parse((await server.main('GET', '/v1/agent/denials')).body)
  assert.deepEqual(
    Denials.flatMap(({ Origin, Count, Rule }) => (Origin === 'caller' ? [[Count, Rule]] : [])),
    [[5, 'key "a" { policy = "read" }']],
  )
})
