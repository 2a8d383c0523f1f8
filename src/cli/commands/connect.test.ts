import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cannedAgent, run } from '../canned.suite.ts'

test('prints the CA configuration in the format of Consul 1.16.4', async () => {
  const body = { Provider: 'consul', Config: { LeafCertTTL: '72h' }, State: null, CreateIndex: 5, ModifyIndex: 9 }
  const { env } = await cannedAgent({ 'GET /v1/connect/ca/configuration': { body } })
  assert.deepEqual(await run(['connect', 'ca', 'get-config'], { env }), {
    code: 0,
    out: `${JSON.stringify(body, null, '\t')}\n`,
    err: '',
  })
})
