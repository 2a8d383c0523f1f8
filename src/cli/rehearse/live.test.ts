/** When a rehearsal gives up on Consul. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { checkDatacenter } from '../migrate/datacenter.ts'
import { LiveConsul } from './live.ts'

test('a cluster without a leader gets 30 s, from the feature check and the questions together', async (t) => {
  let requests = 0
  t.mock.method(performance, 'now', () => requests * 8000)
  const server = createServer((_, response) => {
    requests += 1
    response.writeHead(500).end('No cluster leader')
  })
  t.after(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const live = new LiveConsul({ address: `127.0.0.1:${(server.address() as AddressInfo).port}`, env: {} }, 1000)
  await checkDatacenter(live.client)
  await assert.rejects(live.endpoints(undefined).http('/v1/kv/a'), /no leader/)
  assert.equal(requests, 4)
})
