/** `consul callers`, `acl token list -not-seen` and `acl token delete` on real agents, and the reads of read workers. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:http2'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { AclToken, CallerUses } from '../../../src/api/index.ts'
import { TYPE_URLS } from '../../../src/model/envoy/discovery.ts'
import { frame } from '../../../src/wire/grpc/frames.ts'
import { runCommand } from '../../support/process.ts'
import { startWorkerServer } from '../../support/read-workers.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'
import { NO_READ_WORKERS } from '../../support/system-features.ts'

const DELTA_PATH = '/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources'
const RULES = 'service_prefix "" { policy = "write" }\nkey_prefix "" { policy = "read" }'
const withoutTimes = (text: string) => text.replace(/\d{4}-\S+Z/g, 'T').replace(/ {2,}/g, '  ')

suite('the record of use', { timeout: 150_000 }, () => {
  const world = secured()
  let server: SecuredAgent
  let app: AclToken
  let idle: AclToken

  const consul = (command: string, ...args: string[]) =>
    runCommand([...command.split(' '), `-http-addr=127.0.0.1:${server.ports.http}`, `-token=${MANAGEMENT}`, ...args])

  before(async () => {
    server = await world.start({ kind: 'ours', name: 'first', server: true, grpc: true })
    await world.until('it serves writes', async () => (await server.request('PUT', '/v1/kv/pay/a', 'v')).status === 200)
    await server.must('PUT', '/v1/acl/policy', { Name: 'app', Rules: RULES })
    app = await server.must<AclToken>('PUT', '/v1/acl/token', {
      Description: 'the\u001b app',
      Policies: [{ Name: 'app' }],
    })
    idle = await server.must<AclToken>('PUT', '/v1/acl/token', {})
    await server.must('PUT', '/v1/agent/service/register', { Name: 'web', ID: 'web-1' }, app.SecretID)
    await server.must('GET', '/v1/kv/pay/a', undefined, app.SecretID)
  })
  after(() => world.stop())

  test('callers prints a table, or since when nothing was seen', async () => {
    const { stdout, stderr } = await consul('callers', '-key=pay/')
    assert.deepEqual(
      withoutTimes(stdout)
        .replace(/\(\d+\)/, '(N)')
        .split('\n'),
      [
        'Last seen  Use  State  Via  Address  Agent  Token',
        `T  key pay/a  current (N)  HTTP  127.0.0.1  first  ${app.AccessorID} (the\\x1b app)`,
        '',
        'No other caller was seen since T.',
        '',
      ],
    )
    assert.equal(stderr, '')
    assert.equal(withoutTimes((await consul('callers', '-service=web')).stdout), 'Not seen since T.\n')
    const both = await consul('callers', '-service=web', '-key=a')
    assert.deepEqual([both.code, both.stderr], [1, 'Specify exactly one of -service, -key and -accessor-id\n'])
  })

  test('token list -not-seen lists candidates, and refuses a time that the record does not cover', async () => {
    const tooLong = await consul('acl token list', '-not-seen=2160h')
    assert.deepEqual([tooLong.code, tooLong.stdout], [1, ''])
    assert.match(tooLong.stderr, /the record of use begins at \S+Z/)
    const listed: { AccessorID: string; NotSeenSince: string }[] = JSON.parse(
      (await consul('acl token list', '-not-seen=200ms', '-format=json')).stdout,
    )
    const found = listed.find(({ AccessorID }) => AccessorID === idle.AccessorID)
    assert.equal(Date.parse(found!.NotSeenSince), Date.parse(idle.CreateTime))
  })

  test('token delete says on standard error what has used the token', async () => {
    const remove = ({ AccessorID }: AclToken) => consul('acl token delete', `-accessor-id=${AccessorID}`)
    const { code, stdout, stderr } = await remove(app)
    assert.deepEqual([code, stdout], [0, `Token "${app.AccessorID}" deleted successfully\n`])
    assert.deepEqual(withoutTimes(stderr).split('\n'), [
      `Token ${app.AccessorID} is stored in:`,
      '  instance web-1 of web on first (dc1)',
      `Token ${app.AccessorID} was used in the last 30 days:`,
      '  T from 127.0.0.1 by HTTP, at first (dc1)',
      '',
    ])
    assert.equal((await remove(idle)).stderr, '')
  })

  test('a connected proxy uses its upstreams', async (t) => {
    const proxy = { DestinationServiceName: 'api', Upstreams: [{ DestinationName: 'db', LocalBindPort: 9000 }] }
    await server.must('PUT', '/v1/agent/service/register', {
      Name: 'side',
      Kind: 'connect-proxy',
      Port: 21_000,
      Proxy: proxy,
    })
    const field = (number: number, value: string | Buffer) =>
      Buffer.concat([Buffer.of(number * 8 + 2, value.length), Buffer.from(value)])
    const session = connect(`http://127.0.0.1:${server.ports.grpc}`)
    t.after(() => session.destroy())
    const headers = { ':method': 'POST', ':path': DELTA_PATH, 'content-type': 'application/grpc', te: 'trailers' }
    const stream = session.request({ ...headers, 'x-consul-token': MANAGEMENT })
    stream.write(frame(Buffer.concat([field(1, field(1, 'side')), field(2, TYPE_URLS.clusters)])))
    await once(stream, 'data')
    const { Callers } = await server.must<CallerUses>('GET', '/v1/callers?service=db')
    assert.deepEqual(
      Callers.map(({ Via, Address }) => [Via, Address]),
      [['proxy', '127.0.0.1']],
    )
  })

  test('an export to a peer is a gap, and a secret in upper case is no name', async () => {
    const gapsOf = async (service: string) => (await consul('callers', `-service=${service}`)).stderr
    await server.must('POST', '/v1/peering/token', { PeerName: 'other' })
    const Services = [{ Name: 'web', Consumers: [{ Peer: 'other' }] }]
    await server.must('PUT', '/v1/config', { Kind: 'exported-services', Name: 'default', Services })
    assert.match(await gapsOf('web'), /exported to a peer/)
    const { SecretID } = await server.must<AclToken>('PUT', '/v1/acl/token', {})
    await server.must('GET', `/v1/health/service/${SecretID.toUpperCase()}`)
    assert.equal(await gapsOf('db'), '')
    assert.match((await consul('callers', `-service=${SecretID}`)).stdout, /^Not seen since/)
  })

  test('the reader of a value that a restore has taken back is outdated', async () => {
    const file = join(world.folder, 'before.snap')
    const states = async () =>
      (await server.must<CallerUses>('GET', '/v1/callers?key=back/a')).Callers.map(({ State }) => State)
    await server.must('PUT', '/v1/kv/back/a', 'good')
    await consul('snapshot save', file)
    await server.must('PUT', '/v1/kv/back/a', 'bad')
    await server.must('GET', '/v1/kv/back/a')
    assert.deepEqual(await states(), ['current'])
    assert.equal((await consul('snapshot restore', file)).code, 0)
    assert.deepEqual(await states(), ['outdated'])
    await server.must('GET', '/v1/kv/back/a')
    await world.until('it has the restored value', async () => (await states())[0] === 'current')
  })

  test('its files hold no secret, and a damaged one is named as a loss', async () => {
    await server.agent.kill('SIGTERM')
    const folder = join(world.folder, 'first-ours/callers')
    const files = readdirSync(folder).map((name) => join(folder, name))
    const stored = files.map((file) => readFileSync(file, 'latin1')).join()
    assert.ok(stored.includes(app.AccessorID) && !stored.includes(app.SecretID) && !stored.includes(MANAGEMENT))
    writeFileSync(join(folder, '999999999990.page'), 'damaged')
    server = await world.start({ kind: 'ours', name: 'first', server: true, after: server })
    await world.until('it serves writes', async () => (await server.request('PUT', '/v1/kv/pay/a', 'w')).status === 200)
    const { Callers, Gaps, Since } = await server.must<CallerUses>('GET', '/v1/callers?key=pay/a')
    assert.deepEqual(
      Callers.map(({ Accessor, State }) => [Accessor, State]),
      [[app.AccessorID, 'outdated']],
    )
    assert.equal(Gaps.find(({ Kind }) => Kind === 'lost')?.Until, Since)
  })
})

test("a read worker's reads are in the record", { skip: NO_READ_WORKERS, timeout: 120_000 }, async (t) => {
  const server = await startWorkerServer({ min: 1, max: 1 })
  t.after(server.stop)
  assert.equal((await server.connection()('GET', '/v1/kv/at-worker')).status, 404)
  const read = async (): Promise<CallerUses> => JSON.parse((await server.main('GET', '/v1/callers?key=at-worker')).body)
  await secured().until('the worker has passed it on', async () => (await read()).Callers.length === 1)
})
