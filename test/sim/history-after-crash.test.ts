/** A server that crashes before it has written its history records those events again as it replays its log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HistoryPage } from '../../src/api/index.ts'
import { inDatacenter } from './agents/datacenter.ts'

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
