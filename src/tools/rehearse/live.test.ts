/** When a rehearsal slows down, and when it gives up on Consul. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { type AddressInfo, createServer as createTcpServer, type Server } from 'node:net'
import { type TestContext, test } from 'node:test'
import { CLASS_IN, RCODE, TYPE } from '../../core/dns/message.ts'
import { encodeMessage } from '../../wire/dns/dns.ts'
import { checkDatacenter } from '../migrate/datacenter.ts'
import { LiveConsul } from './live.ts'
import { isDnsFailure } from './side.ts'

async function listen(t: TestContext, server: Server): Promise<number> {
  t.after(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

type Respond = (response: ServerResponse) => unknown
const status = (code: number, body: string) => (response: ServerResponse) => response.writeHead(code).end(body)

/** An agent that gives these responses and then 200s. The pauses are counted instead of awaited. */
async function liveOf(t: TestContext, ...responses: Respond[]) {
  const server = createServer((_, response) => (responses.shift() ?? status(200, '{}'))(response))
  const live = new LiveConsul({ address: `127.0.0.1:${await listen(t, server)}`, env: {} }, 50)
  const pause = t.mock.method(live.throttle, 'pause', () => {})
  return { live, pausesAndRate: () => [pause.mock.callCount(), live.throttle.rate] }
}

test('a cluster without a leader gets 30 s, from the feature check and the questions together', async (t) => {
  let requests = 0
  t.mock.method(performance, 'now', () => requests * 11_000)
  const server = createServer((_, response) => {
    requests += 1
    response.writeHead(500).end('No cluster leader')
  })
  const live = new LiveConsul({ address: `127.0.0.1:${await listen(t, server)}`, env: {} }, 1000)
  t.mock.method(live.throttle, 'pause', () => {})
  await checkDatacenter(live.client)
  await assert.rejects(live.endpoints(undefined).http('/v1/kv/a'), /no leader/)
  assert.equal(requests, 4)
})

test('each sign of a limit makes it pause, repeat the request and slow down; an election only pauses it', async (t) => {
  for (const [respond, rate] of [
    [status(429, 'Your IP is issuing too many concurrent connections'), 12.5],
    [status(503, ''), 12.5],
    [status(500, 'rpc error making call: RPC rate limit exceeded'), 12.5],
    [status(403, 'rate limit exceeded, try again later or against a different server'), 12.5],
    [(response: ServerResponse) => response.destroy(), 12.5],
    [status(500, 'No cluster leader'), 50],
  ] as const) {
    const { live, pausesAndRate } = await liveOf(t, status(200, '{}'), respond, respond)
    await live.client.agent.self()
    await live.client.catalog.nodes()
    const [pauses, actual] = pausesAndRate()
    assert.deepEqual([pauses! > 0, actual], [true, rate])
  }
})

test('SERVFAIL is a sign of a limit if a pause ends it', async (t) => {
  const rcodes: number[] = Array(4).fill(RCODE.serverFailure)
  const server = createTcpServer((socket) =>
    socket.once('data', (frame: Buffer) => {
      frame.writeUInt16BE(0x8000 | (rcodes.shift() ?? RCODE.success), 4)
      socket.end(frame)
    }),
  )
  const { live, pausesAndRate } = await liveOf(t)
  const { dns } = live.endpoints({ host: '127.0.0.1', port: await listen(t, server) })
  const questions = [{ name: 'web.service.consul.', type: TYPE.A, class: CLASS_IN }]
  const query = encodeMessage({ id: 1, flags: 0, questions, answers: [], authority: [], additional: [] })
  assert.deepEqual([isDnsFailure((await dns(query))!), ...pausesAndRate()], [true, 3, 50])
  assert.deepEqual([isDnsFailure((await dns(query))!), ...pausesAndRate()], [false, 4, 12.5])
})

test("a refusal by Consul's settings or version names its cause", async (t) => {
  for (const [respond, message, isFailure] of [
    [status(403, 'Endpoint is blocked by agent configuration'), /block_endpoints/, true],
    [status(403, 'Access is restricted'), /allow_write_http_from/, true],
    [status(500, 'invalid config entry kind: file-system-certificate'), /lacks the kind/, false],
  ] as const) {
    const { live } = await liveOf(t, respond)
    await assert.rejects(live.endpoints(undefined).http('/v1/query/a/execute'), { message, isFailure })
  }
})
