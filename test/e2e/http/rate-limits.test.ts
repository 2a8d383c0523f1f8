/** `limits.request_limits` for HTTP clients of a server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestAgent } from '../../support/checked-agent.ts'

test('a server rate-limits HTTP requests, but not its agent and operator endpoints', async (t) => {
  const request_limits = { mode: 'enforcing', read_rate: 1, write_rate: 1 }
  const agent = await startTestAgent({ config: { limits: { request_limits } } })
  t.after(() => agent.stop())
  const statuses = async (path: string, init?: RequestInit) => {
    const found = new Set<number>()
    for (let i = 0; i < 60; i++) {
      const { status, body } = await fetch(`${agent.http}${path}`, init)
      await body?.cancel()
      found.add(status)
    }
    return [...found].sort()
  }
  assert.deepEqual(await statuses('/v1/catalog/nodes'), [200, 429])
  assert.deepEqual(await statuses('/v1/kv/a', { method: 'PUT', body: 'v' }), [200, 503])
  assert.deepEqual(await statuses('/v1/agent/services'), [200])
  assert.deepEqual(await statuses('/v1/operator/raft/configuration'), [200])
})
