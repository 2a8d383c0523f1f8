/**
 * Tests that assert nothing, on agents with one fault each. leak-checks.test.ts runs them and expects the harness to
 * fail them.
 */
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Conn, Host, HttpHandler } from '../../../src/host/host.ts'
import { startAgent, startTestAgent } from '../../support/checked-agent.ts'
import type { LeakOptions } from '../../support/leaks.ts'
import { freePorts, httpRequest, ROOT, startAgentProcess } from '../../support/process.ts'
import { socketsOf } from '../../support/sockets.ts'
import { makeUntil } from '../../support/until.ts'

const until = makeUntil(60_000)
const portOf = (url: string) => Number(new URL(url).port)

function wrapHandler(wrap: (handle: HttpHandler) => HttpHandler): (host: Host) => Host {
  return (host) => ({ ...host, http: (bind, max, handle, limits) => host.http(bind, max, wrap(handle), limits) })
}

/** Changes what the agent's stream listeners see of their connections. */
function wrapConns(wrap: (conn: Conn) => void): (host: Host) => Host {
  return (host) => ({
    ...host,
    listen(bind, accept, limits) {
      const wrapped = (conn: Conn) => {
        wrap(conn)
        accept(conn)
      }
      return host.listen(bind, wrapped, limits)
    },
  })
}

const folder = mkdtempSync(join(tmpdir(), 'proconsul-faulty-'))
const command = join(folder, 'consul')
const program = [process.execPath, '--import', join(import.meta.dirname, 'faults.ts'), join(ROOT, 'src/main/main.ts')]
writeFileSync(command, `#!/bin/sh\nexec ${program.map((word) => `'${word}'`).join(' ')} "$@"\n`, { mode: 0o755 })
/** Started outside any test, so findings in its log fail the whole file. */
const faulty = await startAgentProcess(['-dev'], { command, checked: true })
rmSync(folder, { recursive: true })

test('process', async () => {
  await faulty.http('GET', '/debug/pprof/cmdline')
  await faulty.printed(/Unexpected failure/)
  await faulty.kill()
})

test('background work', async () => {
  const agent = await startAgentProcess(['-dev'])
  // Each cached read leaves a blocking query and its timer behind, to keep its entry fresh.
  for (let n = 0; n < 150; n++) await agent.http('GET', `/v1/catalog/service/service-${n}?cached`)
  await until('no client is connected', async () => socketsOf(agent.child.pid!).every(({ state }) => state === 'other'))
  await agent.kill()
})

test('socket', async () => {
  const { server } = await freePorts()
  const ended = Promise.withResolvers<void>()
  const wrapHost = wrapConns((conn) => {
    const open = conn.open.bind(conn)
    conn.open = (handler) => open({ ...handler, end: ended.resolve })
    conn.deadline = () => {}
  })
  const agent = await startTestAgent({ wrapHost, config: { ports: { server } } })
  const socket = connect(server, '127.0.0.1')
  await once(socket, 'connect')
  socket.destroy()
  await ended.promise
  await agent.stop()
})

test('timer', async (t) => {
  let cancel = () => {}
  t.after(() => cancel())
  const wrapHost = (host: Host) => {
    cancel = host.wake(host.now() + 600_000, function forgotten() {})
    return host
  }
  const agent = await startTestAgent({ wrapHost })
  await agent.stop()
})

test('watch', async () => {
  const arrived = Promise.withResolvers<void>()
  const left = Promise.withResolvers<void>()
  const wrapHost = wrapHandler((handle) => (request) => {
    request.onAbort(left.resolve)
    arrived.resolve()
    const { method, url, body, tooLarge, remote } = request
    return handle({ method, url, body, tooLarge, remote, header: (name) => request.header(name), onAbort() {} })
  })
  const agent = await startTestAgent({ wrapHost })
  const request = get(`${agent.http}/v1/kv/watched?index=1000000`).on('error', () => {})
  await arrived.promise
  request.destroy()
  await left.promise
  await agent.stop()
})

test('subscription', async () => {
  const ports = await freePorts()
  const conns = new Set<Conn>()
  const wrapHost = wrapConns((conn) => {
    const open = conn.open.bind(conn)
    conns.add(conn)
    conn.open = (handler) =>
      open({
        ...handler,
        data: (chunk) => silent || handler.data(chunk),
        end: () => conn.destroy(),
        close: () => conns.delete(conn),
      })
  })
  let silent = false
  const server = await startTestAgent({ wrapHost, config: { node_name: 'server', ports: { serf_lan: ports.serfLan } } })
  const own = { http: 0, dns: -1, serf_lan: 0, grpc: -1 }
  const config = { node_name: 'client', server: false, ports: own, retry_join: [`127.0.0.1:${ports.serfLan}`] }
  const client = await startAgent({ config })
  await client.ready
  await httpRequest(portOf(client.http), 'GET', '/v1/health/service/consul?index=1')
  silent = true
  await client.stop()
  await until('the connections are closed', async () => conns.size === 0)
  await server.stop()
})

async function requestThatThrows(options: LeakOptions): Promise<void> {
  const commandLine = (): never => {
    throw new TypeError('broken on purpose')
  }
  const wrapHost = (host: Host) => ({ ...host, profiler: { ...host.profiler!, commandLine } })
  const agent = await startTestAgent({ ...options, wrapHost })
  await httpRequest(portOf(agent.http), 'GET', '/debug/pprof/cmdline')
  await agent.stop()
}

test('exception', async (t) => {
  await requestThatThrows({})
  t.after(() => console.log('cleaned up'))
})

test('declared exception', () => requestThatThrows({ provokes: { exceptions: 'the profiler is broken on purpose' } }))
