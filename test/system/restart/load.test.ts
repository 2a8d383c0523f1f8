/** Clients that never retry lose nothing in a restart, with and without read workers. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import dnsPacket from 'dns-packet'
import { queryDns } from '../../support/dns-client.ts'
import { NO_RESTART, openRaw, startRestartable } from '../../support/restartable.ts'

const QUERY = dnsPacket.streamEncode({ type: 'query', questions: [{ type: 'SRV', name: 'consul.service.consul' }] })

for (const workers of [0, 1]) {
  test(`no request fails with ${workers} read workers`, { skip: NO_RESTART, timeout: 600_000 }, async (t) => {
    const settings = () => ({ proconsul: { read_workers: { min: workers, max: workers } } })
    const { agent, ports, socket, send, restart } = await startRestartable(t, settings)
    const serving = () =>
      agent.until('the workers', async () =>
        (await send('GET', '/v1/agent/metrics')).body.includes(`workers.serving","Value":${workers}`),
      )
    await serving()
    function client(protocol: typeof http | typeof https, options: https.RequestOptions, expected: RegExp) {
      const pool = new protocol.Agent({ keepAlive: true })
      t.after(() => pool.destroy())
      const all = { host: '127.0.0.1', agent: pool, rejectUnauthorized: false, ...options }
      return async () => {
        const response = new Promise<http.IncomingMessage>((done, fail) =>
          protocol.request(all, done).on('error', fail).end(),
        )
        assert.match(await text(await response), expected)
      }
    }
    const put = { method: 'PUT', path: '/v1/kv/a' }
    const watch = { path: '/v1/health/service/consul?index=1000000&wait=10s' }
    const stream = { path: '/v1/catalog/nodes', headers: { accept: 'text/event-stream' } }
    const tcp = await openRaw(t, { port: ports.dns })
    const requests = [
      client(http, { port: ports.http, ...put }, /true/),
      client(http, { port: ports.http, ...put, agent: false }, /true/),
      client(http, { socketPath: socket, ...put, agent: false }, /true/),
      client(https, { port: ports.https, ...put }, /true/),
      client(http, { port: ports.http, ...watch }, /passing/),
      client(https, { port: ports.https, ...watch }, /passing/),
      async () => assert.equal((await queryDns(ports.dns, 'consul.service.consul')).answers?.length, 1),
      () => tcp.send(QUERY).then(() => tcp.receive(/node/)),
    ]
    let isDone = false
    const failures: string[] = []
    const loops = requests.map(async (request, at) => {
      for (; !isDone; await sleep(20)) await request().catch((error) => failures.push(`client ${at}: ${error}`))
    })
    const descriptors: number[] = []
    try {
      for (let round = 0; round < 3; round++) {
        await Promise.all([client(http, { port: ports.http, ...stream }, /data:/)(), restart()])
        await serving()
        descriptors.push(readdirSync(`/proc/${agent.child.pid}/fd`).length)
      }
    } finally {
      isDone = true
    }
    await Promise.all(loops)
    assert.deepEqual(failures, [])
    await agent.until('its descriptors to close', async () => {
      return readdirSync(`/proc/${agent.child.pid}/fd`).length <= descriptors[0]! + 2
    })
  })
}
