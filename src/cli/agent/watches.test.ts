import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { connect } from '../../api/index.ts'
import { makeLog } from '../../base/logging/log.ts'
import { nodeTransport } from '../../client/transport.ts'
import { compileWatches, type RunningWatches, runWatches } from './watches.ts'

const problems: unknown[] = []
const log = makeLog(
  'test',
  (record) => void problems.push(record),
  () => 'warn',
)

interface HandlerRequest {
  path: string
  headers: IncomingHttpHeaders
}

suite('configured watches', () => {
  let server: Server
  let address = ''
  const requests: HandlerRequest[] = []
  let onReceived = () => {}
  let running: RunningWatches

  // One server acts as both an agent whose keys never change and the target of the HTTP handlers.
  before(async () => {
    server = createServer((request, response) => {
      if (request.method === 'POST') {
        requests.push({ path: request.url!, headers: request.headers })
        response.end()
        onReceived()
      } else if (!request.url!.includes('index=7')) {
        response.setHeader('X-Consul-Index', '7')
        response.end('[{"Key":"k","Value":"dg==","LockIndex":0,"Flags":0,"CreateIndex":7,"ModifyIndex":7}]')
      }
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    running = runWatches(connect({ address, transport: nodeTransport({}) }), log)
  })
  after(() => {
    assert.deepEqual(problems, [])
    running.replace([])
    server.closeAllConnections()
    server.close()
  })

  const watch = (name: string, header?: Record<string, string[]>) => ({
    type: 'key',
    key: 'k',
    handler_type: 'http',
    http_handler_config: { path: `${address}/${name}`, ...(header && { header }) },
  })
  async function replace(watches: Record<string, unknown>[], expected: number): Promise<HandlerRequest[]> {
    const all = new Promise<void>((done) => {
      onReceived = () => requests.length >= expected && done()
    })
    running.replace(compileWatches(watches, log, true))
    await all
    return requests.splice(0)
  }

  test('configured headers override the defaults, except X-Consul-Index', async () => {
    const [one, two] = await replace(
      [watch('one'), watch('two', { 'content-type': ['text/plain'], 'X-Many': ['a', 'b'], 'x-consul-index': ['1'] })],
      2,
    ).then((all) => all.sort((a, b) => a.path.localeCompare(b.path)))
    assert.equal(one!.headers['content-type'], 'application/json')
    assert.equal(one!.headers['x-consul-index'], '7')
    assert.equal(two!.headers['content-type'], 'text/plain')
    assert.equal(two!.headers['x-many'], 'a, b')
    assert.equal(two!.headers['x-consul-index'], '7')
  })

  test('unchanged watches do not fire again on reload, even with duplicates', async () => {
    const two = watch('two', { 'content-type': ['text/plain'], 'X-Many': ['a', 'b'], 'x-consul-index': ['1'] })
    const requests = await replace([watch('three'), watch('one'), watch('one'), two], 2)
    assert.deepEqual(requests.map(({ path }) => path).sort(), ['/one', '/three'])
  })

  test('a path and headers that are not ASCII are sent as UTF-8', async () => {
    const [request] = await replace([watch('通知', { 'X-Team': ['运维'], 'X-Room': ['Büro'] })], 1)
    const { path, headers } = request!
    const decoded = [headers['x-team'], headers['x-room']].map((value) => Buffer.from(`${value}`, 'latin1').toString())
    assert.deepEqual([path, ...decoded, headers['user-agent']], ['/%E9%80%9A%E7%9F%A5', '运维', 'Büro', 'Proconsul'])
  })

  test('credentials in the URL are sent as basic auth', async () => {
    const secret = watch('secret')
    secret.http_handler_config.path = secret.http_handler_config.path.replace('//', '//me:pw@')
    const [requests] = await replace([secret], 1)
    assert.equal(requests!.headers.authorization, `Basic ${btoa('me:pw')}`)
  })
})
