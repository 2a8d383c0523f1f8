/** A failed server that autopilot removes is reported as missing, on whole agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AutopilotState } from '../../../src/api/endpoints/operator.ts'
import { type Datacenter, inDatacenter } from '../../sim/agents/datacenter.ts'

const STATE = 'GET /v1/operator/autopilot/state'

/** Waits until so many servers are healthy voters, and there are no others. @returns the names of the missing ones */
async function missingAt(dc: Datacenter, voters: number): Promise<string[] | undefined> {
  await dc.until(`${voters} voters`, async () => {
    const response = await dc.send(STATE)
    if (!response.startsWith('200')) return false
    const { Healthy, Voters, Servers }: AutopilotState = JSON.parse(response.slice(4))
    return Healthy && Voters?.length === voters && Object.keys(Servers).length === voters
  })
  return (await dc.json<AutopilotState>(STATE)).Missing?.map(({ Name }) => Name)
}

test('a failed server is missing, also after restarts, until it is back, replaced or dismissed', () =>
  inDatacenter(3, async (dc) => {
    const [s1, s2, s3] = [dc.servers[0]!, dc.servers[1]!, dc.servers[2]!]
    assert.equal(await missingAt(dc, 3), undefined)
    s3.crash()
    assert.deepEqual(await missingAt(dc, 2), ['s3'])
    // Gossip forgets it.
    assert.equal(await dc.send('PUT /v1/agent/force-leave/s3?prune'), '200')
    for (const server of [s1, s2]) server.crash()
    await Promise.all([s1.start(), s2.start()])
    assert.deepEqual(await missingAt(dc, 2), ['s3'])
    assert.match(
      await dc.send('GET /v1/operator/autopilot/health'),
      /^200 {"Healthy":true,.*"Missing":\[{"ID":"[\w-]{36}","Name":"s3","Address":"192.0.2.3:8300","RemovedAt":"[^"]+Z"}\]}$/,
    )
    await s3.start()
    assert.equal(await missingAt(dc, 3), undefined)

    const [s4, s5] = [dc.add('s4', { server: true }), dc.add('s5', { server: true })]
    s3.crash()
    assert.deepEqual(await missingAt(dc, 2), ['s3'])
    await s4.start()
    assert.equal(await missingAt(dc, 3), undefined)
    // A rolling replacement.
    await s5.start()
    await missingAt(dc, 4)
    s4.crash()
    assert.equal(await missingAt(dc, 3), undefined)

    s5.crash()
    assert.deepEqual(await missingAt(dc, 2), ['s5'])
    const dismiss = 'DELETE /v1/operator/autopilot/missing/s5'
    assert.match(await dc.send(dismiss, '', { token: 'anonymous' }), /^403/)
    assert.equal(await dc.send(dismiss), '200')
    assert.match(await dc.send(dismiss), /^404 No missing server/)
    await dc.json('POST /v1/operator/raft/transfer-leader')
    assert.equal(await missingAt(dc, 2), undefined)
  }))

test('a server that left or that an operator removed is not missing, but one that gossip never knew is', () =>
  inDatacenter(3, async (dc) => {
    const [s1, s2, s3] = [dc.servers[0]!, dc.servers[1]!, dc.servers[2]!]
    await missingAt(dc, 3)
    await dc.send('PUT /v1/agent/leave', '', { at: s3 })
    assert.equal(await missingAt(dc, 2), undefined)
    s3.crash()
    for (const removal of [
      'DELETE /v1/operator/raft/peer?address=192.0.2.3:8300',
      'PUT /v1/agent/force-leave/s3?prune',
    ]) {
      await s3.start()
      await missingAt(dc, 3)
      await dc.send('PUT /v1/operator/autopilot/configuration', { CleanupDeadServers: false })
      s3.crash()
      await dc.sleep(20_000)
      assert.equal(await dc.send(removal), '200')
      await dc.send('PUT /v1/operator/autopilot/configuration', { CleanupDeadServers: true })
      await dc.sleep(11_000)
      assert.equal(await missingAt(dc, 2), undefined)
    }
    await s3.start()
    await missingAt(dc, 3)
    for (const machine of dc.machines) machine.crash()
    await Promise.all([s1.start(), s2.start(), dc.client.start()])
    assert.deepEqual(await missingAt(dc, 2), ['s3'])
  }))
