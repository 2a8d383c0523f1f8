/** A server with TLS and default deny whose listeners are all on `0.0.0.0`. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect } from 'node:http2'
import { after, before, suite, test } from 'node:test'
import { decode, encode } from 'dns-packet'
import { startWorkerServer, type WorkerServer } from '../../support/read-workers.ts'
import { MANAGEMENT, secured } from '../../support/secured.ts'

suite('listeners on 0.0.0.0', { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  let server: WorkerServer
  before(async () => {
    const settings = { client_addr: '0.0.0.0 ::1', http_config: { allow_write_http_from: ['127.0.0.0/8'] } }
    server = await startWorkerServer({ min: 1, max: 1 }, settings)
  })
  after(() => server?.stop())

  test('DNS answers from the address that was asked', async (t) => {
    for (const host of ['127.0.0.77', '127.0.0.1', '::1']) {
      const client = createSocket(host === '::1' ? 'udp6' : 'udp4')
      t.after(() => client.close())
      for (let id = 1; id <= 20; id++) {
        client.send(encode({ id, questions: [{ type: 'SOA', name: 'consul' }] }), server.ports.dns, host)
        const [bytes, from] = await once(client, 'message')
        assert.deepEqual([decode(bytes).id, from.address], [id, host])
      }
    }
  })

  test('HTTPS serves both families, and sees an IPv4 client as IPv4', async (t) => {
    for (const [host, status] of [
      ['127.0.0.1', 200],
      ['[::1]', 403],
    ] as const) {
      const session = connect(`https://${host}:${server.ports.https}`, { rejectUnauthorized: false })
      t.after(() => session.destroy())
      const request = session.request({ ':method': 'PUT', ':path': '/v1/kv/a', 'x-consul-token': MANAGEMENT })
      const [headers] = await once(request.end(), 'response')
      assert.equal(headers[':status'], status)
    }
  })
})

test('a client agent joins a server on 0.0.0.0 that advertises an IPv6 address', async (t) => {
  const cluster = secured()
  t.after(() => cluster.stop())
  const settings = { advertise_addr: '::1' }
  const server = await cluster.start({ kind: 'ours', name: 's', server: true, address: '0.0.0.0', settings })
  const own = { advertise_addr: '127.0.0.1', retry_join: [`127.0.0.1:${server.ports.serfLan}`] }
  const client = await cluster.start({ kind: 'ours', name: 'c', address: '0.0.0.0', settings: own })
  await cluster.until('a write through the client agent', () => client.must('PUT', '/v1/kv/a', 'b'))
})
