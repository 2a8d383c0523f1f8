/** What survives `consul restart` on one agent. test/system/restart has the refusals, and whole clusters. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { connect } from 'node:http2'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import dnsPacket from 'dns-packet'
import { queryDns } from '../../support/dns-client.ts'
import { getRequest } from '../../support/raw-connection.ts'
import { NO_RESTART, openRaw, startRestartable } from '../../support/restartable.ts'

const OPTIONS = { skip: NO_RESTART, timeout: 240_000 }

test('connections, requests in flight and state outlast a restart', OPTIONS, async (t) => {
  // It ignores the old program's query, and answers the new one's.
  const recursor = createSocket('udp4').bind(0, '127.0.0.1')
  t.after(() => recursor.close())
  await once(recursor, 'listening')
  const { agent, folder, ports, socket, configure, send, status, restart } = await startRestartable(t, (folder) => ({
    pid_file: join(folder, 'pid'),
    recursors: [`127.0.0.1:${recursor.address().port}`],
    dns_config: { recursor_timeout: '2m' },
    watches: [{ type: 'event', args: ['sh', '-c', `ls -l /proc/$$/fd/ > ${folder}/fds; cat >> ${folder}/events`] }],
  }))
  const read = (name: string) => readFileSync(join(folder, name), 'utf8')
  async function fire(name: string): Promise<void> {
    await send('PUT', `/v1/event/fire/${name}`)
    await agent.until(`the handler of ${name}`, async () => read('events').includes(name))
  }
  const leaf = async () => JSON.parse((await send('GET', '/v1/agent/connect/ca/leaf/web')).body).SerialNumber
  await agent.until('a certificate', async () => Boolean(await leaf()))
  const serial = await leaf()
  await fire('first-event')
  await send('PUT', '/v1/kv/key', 'old-value')
  const watch = `/v1/kv/key?raw&wait=5m&index=${(await send('GET', '/v1/kv/key')).headers['x-consul-index']}`

  const open = () => openRaw(t, { port: ports.http })
  const [idle, partial, blocked, upload, stream] = await Promise.all([open(), open(), open(), open(), open()])
  const unix = await openRaw(t, { path: socket })
  await partial.send('GET /v1/kv/key?raw HTTP/1.1\r\nHo')
  await blocked.send(getRequest(watch))
  await upload.send('PUT /v1/kv/upload HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n1')
  await stream.send(getRequest('/v1/agent/monitor'))
  await stream.receive(/200 OK/)
  const session = connect(`https://127.0.0.1:${ports.https}`, { rejectUnauthorized: false }).on('error', () => {})
  t.after(() => session.destroy())
  const blockedOverTls = text(session.request({ ':path': watch }))
  await text(session.request({ ':path': '/v1/status/leader' }))

  configure({ domain: 'example' })
  const restarted = restart()
  await agent.until('the wait for the upload', async () => /has not finished/.test((await status()).WaitingFor))
  assert.match((await send('PUT', '/v1/agent/restart')).body, /another restart is in progress/)
  const lookup = queryDns(ports.dns, 'slow.test')
  await once(recursor, 'message')
  recursor.on('message', (query, { port }) => {
    const answers = [{ type: 'A', name: 'slow.test', data: '192.0.2.1' } as const]
    recursor.send(dnsPacket.encode({ ...dnsPacket.decode(query), type: 'response', answers }), port, '127.0.0.1')
  })
  await upload.send('2')
  await upload.receive(/true/)
  await restarted

  assert.equal((await status()).Restarts, 1)
  assert.equal(read('pid'), String(agent.child.pid))
  assert.equal((await queryDns(ports.dns, 'a.node.example')).answers?.length, 1)
  assert.equal((await lookup).answers?.length, 1)
  assert.equal(await blockedOverTls, 'old-value')
  await stream.receive(/\r\n0\r\n\r\n$/)
  await partial.send('st: a\r\n\r\n')
  for (const each of [blocked, partial]) await each.receive(/^HTTP\/1.1 200.*old-value$/s)
  for (const each of [idle, partial, blocked, upload, stream, unix, await openRaw(t, { path: socket })]) {
    await each.send(getRequest('/v1/kv/upload?raw'))
    await each.receive(/^HTTP\/1.1 200.*\n12$/s)
  }
  assert.equal(await leaf(), serial)
  await fire('second-event')
  assert.equal(read('events').match(/first-event/g)?.length, 1)
  assert.match((await send('GET', '/v1/event/list')).body, /first-event/)
  assert.doesNotMatch(read('fds'), /(?<! [012]) -> (socket|\/memfd)/)

  await agent.kill('SIGTERM')
  assert.deepEqual([existsSync(socket), existsSync(join(folder, 'pid'))], [false, false])
})
