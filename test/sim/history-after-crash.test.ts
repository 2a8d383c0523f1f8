/** A server that crashes before it has written its history records those events again as it replays its log. */
import assert from 'node:assert/strict'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import type { HistoryPage } from '../../src/api/index.ts'
import { inDatacenter, ROOT } from './agents/datacenter.ts'

test('a crash leaves no gap in the history', () =>
  inDatacenter(1, async (dc) => {
    const server = dc.servers[0]!
    await dc.sleep(5000)
    await dc.json('PUT /v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service: 'web' } })
    // The log has noted that the entry was applied, and the history is not written yet.
    await dc.sleep(1500)
    server.crash()
    await server.start()
    await dc.sleep(30_000)
    const { Events } = await dc.json<HistoryPage>('GET /v1/history')
    const relevant = Events.filter(({ Type, ServiceName }) => Type === 'gap' || ServiceName === 'web')
    assert.deepEqual(
      relevant.map(({ Type }) => Type),
      ['instance-registered'],
    )
  }))

test('a crash right after a restore leaves the gap that the restore has made', () =>
  inDatacenter(1, async (dc) => {
    const server = dc.servers[0]!
    const headers = { 'x-consul-token': ROOT }
    await dc.sleep(40_000)
    const body = await buffer((await server.request('/v1/snapshot', { headers })).chunks)
    await dc.json('PUT /v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service: 'web' } })
    assert.equal((await server.request('/v1/snapshot', { method: 'PUT', headers, body })).status, 200)
    await dc.sleep(300)
    server.crash()
    await server.start()
    await dc.sleep(30_000)
    const { Events } = await dc.json<HistoryPage>('GET /v1/history')
    assert.ok(Events.some(({ Type }) => Type === 'gap'))
  }))
