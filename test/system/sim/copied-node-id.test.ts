/** An agent with a copy of another's node ID does not take that node's services out of the catalog. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Datacenter, inDatacenter } from '../../sim/agents/datacenter.ts'

const catalog = (dc: Datacenter, path: string) => dc.send(`GET /v1/catalog/${path}`, '', { at: dc.servers[0]! })

async function startClone(dc: Datacenter, settings: object): Promise<void> {
  const clone = dc.add('clone', settings)
  for (const name of ['node-id', 'serf/local.snapshot'])
    await clone.disk.smallFiles.writeFile(name, (await dc.client.disk.smallFiles.readFile(name))!)
  await clone.start()
}

test('a clone of a data directory is kept out while the original lives', () =>
  inDatacenter(1, async (dc) => {
    await dc.send('PUT /v1/agent/service/register', { Name: 'web', Port: 80 })
    await dc.sleep(10_000)
    await startClone(dc, {})
    for (let second = 0; second < 70; second++) {
      await dc.sleep(1000)
      assert.match(await catalog(dc, 'service/web'), /"Node":"client"/)
    }
  }))

test('a crashed agent that returns at once under another name and address gets in, even without join addresses', () =>
  inDatacenter(1, async (dc) => {
    await dc.sleep(10_000)
    dc.client.crash()
    await startClone(dc, { retry_join: [] })
    await dc.until('the rename', async () => (await catalog(dc, 'nodes')).includes('"clone"'))
  }))
