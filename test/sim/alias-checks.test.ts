/** Alias checks of another node's service, in whole agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inDatacenter } from './agents/datacenter.ts'

const NODE_ID = '11111111-1111-4111-8111-111111111111'
const NODE = { Node: 'n1', ID: NODE_ID, Address: '192.0.2.100' }
const WEB = { ...NODE, Service: { Service: 'web' } }
const FAILING_WEB = { ...WEB, Check: { Name: 'c', ServiceID: 'web', Status: 'critical' } }

test('an alias follows a service at once, with or without checks, and never passes for a failing one', () =>
  inDatacenter(1, async (dc) => {
    const at = dc.servers[0]!
    const write = async (verb: string, body: object) =>
      assert.equal(await dc.send(`PUT /v1/catalog/${verb}`, body, { at }), '200 true')
    const remove = () => write('deregister', { Node: 'n1', ServiceID: 'web' })
    async function statuses(): Promise<string> {
      const checks = await dc.json<Record<string, { Status: string }>>('GET /v1/agent/checks')
      return String(Object.values(checks).map(({ Status }) => Status))
    }
    async function expect(status: string): Promise<void> {
      await dc.sleep(1000)
      assert.equal(await statuses(), `${status},${status}`)
    }
    await write('register', NODE)
    for (const AliasNode of ['n1', NODE_ID])
      await dc.send('PUT /v1/agent/check/register', { Name: AliasNode, AliasNode, AliasService: 'web' })
    await expect('critical')
    await write('register', WEB)
    await expect('passing')
    await remove()
    await expect('critical')
    await write('register', FAILING_WEB)
    await expect('critical')

    // The service returns while the news of its removal is on its way.
    dc.network.delay(at.ip, dc.client.ip, 300)
    await remove()
    await dc.sleep(100)
    await write('register', FAILING_WEB)
    for (let i = 0; i < 40; i++) {
      assert.equal(await statuses(), 'critical,critical')
      await dc.sleep(50)
    }
  }))
