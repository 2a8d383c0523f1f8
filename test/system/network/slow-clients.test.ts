/**
 * Clients that hog resources: many connections, unread responses, stalled bodies and endless headers. They get the same
 * limits as in Consul, and other clients are served meanwhile.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { openFiles } from '../../support/open-files.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

/** The default of `limits.http_max_conns_per_client`. */
const CONNECTIONS_MAX = 200
/** A second loopback address for the greedy clients, since limits are per address. */
const GREEDY_ADDRESS = '127.0.0.2'
const POLL_MS = 10
const WAIT_MS = 60_000
const MIB = 1 << 20

suite('greedy and slow clients', {
  skip: process.platform !== 'linux' && 'needs /proc, and 127.0.0.2 as a second address',
}, () => {
  let agent: AgentProcess
  const opened: Socket[] = []

  before(async () => {
    agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err'])
    await agent.http('PUT', '/v1/kv/kept', 'as it was')
  })
  after(() => agent?.kill())

  /** Opens a connection from the greedy address and collects what it receives. */
  function open(): Promise<{ socket: Socket; got(): string; ended: Promise<void> }> {
    return new Promise((done, fail) => {
      const socket = connect({ host: '127.0.0.1', port: agent.ports.http, localAddress: GREEDY_ADDRESS })
      opened.push(socket)
      let text = ''
      socket.on('data', (data: Buffer) => {
        text += data.toString('latin1')
      })
      const ended = new Promise<void>((closed) => socket.once('close', () => closed()))
      socket.once('connect', () => done({ socket, got: () => text, ended }))
      socket.once('error', fail)
      socket.on('error', () => {})
    })
  }

  function dropAll(): void {
    for (const socket of opened.splice(0)) socket.destroy()
  }

  async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    for (const end = Date.now() + WAIT_MS; !(await holds());) {
      if (Date.now() > end) throw new Error(`timed out waiting until ${what}`)
      await new Promise((done) => setTimeout(done, POLL_MS))
    }
  }

  const isServed = async () => (await agent.http('GET', '/v1/kv/kept?raw')).body === 'as it was'
  const files = () => openFiles(agent.child.pid)
  const resident = () =>
    Number(/VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${agent.child.pid}/status`, 'utf8'))![1]) * 1024
  const requestFor = (path: string) => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`

  test('connections beyond the limit get a 429, repeatedly, while other clients are served', async () => {
    const before = files()
    for (let wave = 0; wave < 3; wave++) {
      const clients = await Promise.all(Array.from({ length: CONNECTIONS_MAX + 100 }, open))
      for (const { socket } of clients) socket.write(requestFor('/v1/status/leader'))
      await until('all are answered', () => clients.every(({ got }) => got() !== ''))
      const refused = clients.filter(({ got }) => got().startsWith('HTTP/1.1 429 Too Many Requests\r\n'))
      assert.equal(refused.length, 100)
      assert.equal(clients.filter(({ got }) => got().startsWith('HTTP/1.1 200 OK\r\n')).length, CONNECTIONS_MAX)
      await Promise.all(refused.map(({ ended }) => ended))
      assert.equal(await isServed(), true)
      dropAll()
      await until('they are gone', () => files() <= before + 1)
    }
  })

  test('stalled bodies block nobody, and their connections are released on disconnect', async () => {
    const before = files()
    const memory = resident()
    const half = Buffer.alloc(200_000, 'x')
    const clients = await Promise.all(Array.from({ length: CONNECTIONS_MAX }, open))
    for (const { socket } of clients) {
      socket.write('PUT /v1/kv/never HTTP/1.1\r\nHost: x\r\nContent-Length: 400000\r\n\r\n')
      socket.write(half)
    }
    for (let i = 0; i < 20; i++) assert.equal(await isServed(), true)
    assert.equal(resident() - memory < 200 * MIB, true, `${(resident() - memory) >> 20} MiB`)
    const refused = clients.filter(({ socket, got }) => socket.destroyed || got() !== '')
    assert.equal(refused.length, 0, `refused: ${refused[0]?.got()}`)
    dropAll()
    await until('they are gone', () => files() <= before + 1)
    assert.equal((await agent.http('GET', '/v1/kv/never')).status, 404)
  })

  test('large unread responses block nobody and leak no memory', async () => {
    const value = 'v'.repeat(400_000)
    for (let i = 0; i < 60; i++) await agent.http('PUT', `/v1/kv/large/${i}`, value)
    const grown: number[] = []
    for (let wave = 0; wave < 2; wave++) {
      const memory = resident()
      // Each response is 32 MB of JSON. The kernel buffers a few, and the agent generates no more.
      const clients = await Promise.all(Array.from({ length: 30 }, open))
      for (const { socket } of clients) {
        socket.pause()
        socket.write(requestFor('/v1/kv/large/?recurse'))
      }
      for (let i = 0; i < 20; i++) assert.equal(await isServed(), true)
      // One client starts reading after all.
      const { socket, got } = clients[0]!
      socket.resume()
      await until('it has all of it', () => got().endsWith('\r\n0\r\n\r\n'))
      assert.equal(got().length > 60 * value.length, true)
      grown.push(resident() - memory)
      dropAll()
    }
    assert.equal(grown[1]! < 400 * MIB, true, `grew by ${grown.map((bytes) => bytes >> 20).join(', then ')} MiB`)
    assert.equal(await isServed(), true)
    await agent.http('DELETE', '/v1/kv/large/?recurse')
  })

  test('a half-closed client still gets its response', async () => {
    const { socket, got, ended } = await open()
    socket.end(requestFor('/v1/kv/kept?raw'))
    await ended
    assert.match(got(), /^HTTP\/1\.1 200 OK\r\n[\s\S]*as it was$/)
  })

  test('endless headers are cut off, but many small ones are accepted', async () => {
    const endless = await open()
    endless.socket.write('GET /v1/kv/kept HTTP/1.1\r\nHost: x\r\n')
    for (let i = 0; i < 40; i++) endless.socket.write(`X-${i}: ${'x'.repeat(64 * 1024)}\r\n`)
    await endless.ended
    assert.match(endless.got(), /^(HTTP\/1\.1 431 |$)/)
    const many = await open()
    const lines = Array.from({ length: 5000 }, (_, i) => `X-${i}: y\r\n`).join('')
    many.socket.write(`GET /v1/kv/kept?raw HTTP/1.1\r\nHost: x\r\nConnection: close\r\n${lines}\r\n`)
    await many.ended
    assert.match(many.got(), /^HTTP\/1\.1 200 OK\r\n/)
    assert.equal(await isServed(), true)
  })

  test('thousands of pipelined requests get their responses in order', async () => {
    const { socket, got } = await open()
    const count = 2000
    socket.write(
      Array.from({ length: count }, (_, i) => requestFor(i % 2 === 0 ? '/v1/kv/kept?raw' : '/v1/nothing')).join(''),
    )
    const statuses = () => got().match(/HTTP\/1\.1 \d\d\d/g) ?? []
    await until('all are answered', () => statuses().length === count)
    assert.equal(
      statuses().every((status, i) => status.endsWith(i % 2 === 0 ? '200' : '404')),
      true,
    )
    dropAll()
  })
})
