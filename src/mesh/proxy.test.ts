/** A proxy whose agent, target or clients do not do what they should. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { startTestAgent } from '../../test/support/checked-agent.ts'
import type { Consul } from '../api/index.ts'
import { makeLog } from '../base/log.ts'
import { connect as connectAgent } from '../client/index.ts'
import type { Agent } from '../testing.ts'
import { type MeshProxy, makeProxy } from './proxy.ts'
import { publicListener, upstreamTo } from './proxy-settings.ts'

const LOCAL = '127.0.0.1'
const MANY = 300

suite('a proxy of the mesh', { timeout: 120_000 }, () => {
  let agent: Agent
  let consul: Consul
  const said: string[] = []
  const log = makeLog(
    'proxy',
    ({ message, fields }) => void said.push(`${message} ${fields?.error ?? ''}`),
    () => 'info',
  )
  const proxies: MeshProxy[] = []
  before(async () => {
    agent = await startTestAgent()
    consul = connectAgent({ address: agent.http, keepAlive: true })
  })
  after(async () => {
    await Promise.all(proxies.map((proxy) => proxy.stop()))
    await agent.stop()
  })

  /** A service behind a proxy, and another proxy that offers it at `port`. */
  async function pair(service: string, onConnection: (socket: Socket) => void) {
    const target = await listening(createServer({ allowHalfOpen: true }, onConnection))
    const [outer, port] = [await freePort(), await freePort()]
    const [own, web] = [makeProxy(consul, log), makeProxy(consul, log)]
    proxies.push(own, web)
    const listener = publicListener({ host: LOCAL, port: outer, target: { host: LOCAL, port: portOf(target) } })
    await own.set({ service, listener, upstreams: [] })
    await web.set({ service: 'web', upstreams: [upstreamTo({ name: service, port })] })
    await consul.agent.registerService({
      ...{ Kind: 'connect-proxy', Name: `${service}-proxy`, Address: LOCAL, Port: outer },
      Proxy: { DestinationServiceName: service },
    })
    return { target, own, web, dial: () => connect({ host: LOCAL, port, allowHalfOpen: true }) }
  }
  const echo = (socket: Socket) => void socket.on('error', () => {}).pipe(socket)

  test('lets what flows arrive when it is told to stop, and ends what is silent', async () => {
    const whole = Buffer.alloc(30_000_000, 'all of it ')
    const { target, own, web, dial } = await pair('source', (socket) => {
      socket.on('error', () => {}).once('data', (asked) => (String(asked) === 'all' ? socket.end(whole) : undefined))
    })
    const [silent, busy] = [dial(), dial()]
    silent.write('nothing')
    busy.write('all')
    await Promise.all([once(silent, 'connect'), once(busy, 'readable')])
    const got = buffer(busy)
    busy.end()
    await Promise.all([own.stop(), web.stop()])
    assert.ok(whole.equals(await got))
    assert.equal(await text(silent), '')
    target.close()
  })

  test(`carries ${MANY} connections at once`, async () => {
    const { target, dial } = await pair('many', echo)
    const sockets = Array.from({ length: MANY }, dial)
    const answers = sockets.map((socket, at) => {
      socket.end(`number ${at}`)
      return text(socket)
    })
    assert.deepEqual(
      await Promise.all(answers),
      sockets.map((_, at) => `number ${at}`),
    )
    target.close()
  })

  test('refuses connections that its target does not take, and says why', async () => {
    const { target, dial } = await pair('shut', echo)
    target.close()
    await once(target, 'close')
    said.length = 0
    assert.equal(await text(dial()).catch(() => ''), '')
    assert.ok(
      said.some((line) => /^failed to dial connect ECONNREFUSED 127\.0\.0\.1/.test(line)),
      said.join('\n'),
    )
  })

  test('goes on with connections that stand when the agent is gone, and lets in no others', async () => {
    const { target, dial } = await pair('db', echo)
    const standing = dial()
    standing.write('before')
    assert.equal(String((await once(standing, 'data'))[0]), 'before')
    await agent.stop()
    said.length = 0
    const late = dial()
    late.write('let me in')
    assert.equal(await text(late).catch(() => ''), '')
    assert.ok(
      said.some((line) => /^failed to dial .*(ECONNREFUSED|connection refused)/.test(line)),
      said.join('\n'),
    )
    standing.write('after')
    assert.equal(String((await once(standing, 'data'))[0]), 'after')
    standing.destroy()
    target.close()
  })
})

async function listening(server: Server): Promise<Server> {
  await once(server.listen(0, LOCAL), 'listening')
  return server
}

function portOf(server: Server): number {
  return (server.address() as AddressInfo).port
}

async function freePort(): Promise<number> {
  const server = await listening(createServer())
  const port = portOf(server)
  server.close()
  await once(server, 'close')
  return port
}
