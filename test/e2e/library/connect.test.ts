/** Native mesh integration: authorized services can connect, and each side knows its peer. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { type Consul, connect } from 'proconsul/api'
import { joinMesh, type MeshMember } from 'proconsul/connect'
import { startTestAgent } from 'proconsul/testing'

suite('the service mesh', { timeout: 120_000 }, () => {
  const agent = startTestAgent()
  const errors: string[] = []
  const onError = (error: Error) => void errors.push(error.message)
  let consul: Consul
  let web: MeshMember
  let db: MeshMember
  let server: Server
  before(async () => {
    const { http } = await agent
    consul = connect({ address: http })
    const join = (name: string) => joinMesh(name, { agent: { address: http }, onError })
    web = await join('web')
    db = await join('db')
    server = db.createServer((socket) => socket.end(`db to ${socket.peerService}`)).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    await consul.agent.registerService({ Name: 'db', Port: port, Address: '127.0.0.1', Connect: { Native: true } })
  })
  after(async () => {
    server?.close()
    await Promise.all([web?.leave(), db?.leave()])
    await (await agent).stop()
  })

  test('connects services by name', async () => {
    const socket = await web.connect('db')
    assert.equal(socket.peerService, 'db')
    assert.equal(await text(socket), 'db to web')
  })

  test('enforces intentions as soon as they change', async () => {
    await consul.intention.upsert('web', 'db', { Action: 'deny' })
    errors.length = 0
    const refused = await web.connect('db')
    assert.equal(await text(refused).catch(() => ''), '')
    assert.match(errors[0]!, /web may not connect to db: Matched L4 intention: .*DENY/)
    await consul.intention.upsert('web', 'db', { Action: 'allow' })
    assert.equal(await text(await web.connect('db')), 'db to web')
  })

  test('keeps open connections and accepts new ones after a root rotation', async () => {
    const echo = db.createServer((socket) => socket.pipe(socket)).listen(0, '127.0.0.1')
    await once(echo, 'listening')
    const { port } = echo.address() as AddressInfo
    await consul.agent.registerService({ Name: 'echo', ID: 'e', Port: port, Connect: { Native: true } })
    await assert.rejects(web.connect('echo'), /127\.0\.0\.1:\d+ is spiffe:.*svc\/db, not echo of dc1/)
    await consul.agent.deregisterService('e')
    await consul.agent.registerService({ Name: 'db', ID: 'e', Port: port, Connect: { Native: true } })
    await consul.agent.deregisterService('db')
    const established = await web.connect('db')
    const { Config } = await consul.connect.configuration()
    await consul.connect.setConfiguration({ Provider: 'consul', Config: { ...Config, PrivateKeyBits: 384 } })
    established.end('still here')
    assert.equal(await text(established), 'still here')
    for (let i = 0; i < 5; i++) {
      const socket = await web.connect('db')
      socket.end('and new ones')
      assert.equal(await text(socket), 'and new ones')
    }
    echo.close()
  })

  test('reports a service without reachable instances', async () => {
    await assert.rejects(web.connect('nobody'), /no healthy instances of "nobody" found/)
    await consul.agent.registerService({ Name: 'gone', Port: 1, Address: '127.0.0.1', Connect: { Native: true } })
    await assert.rejects(web.connect('gone'), /^Error: cannot connect to "gone": connect ECONNREFUSED/)
  })
})
