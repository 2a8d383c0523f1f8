/** A write that an agent's earlier process has left on its way does not overwrite what the next process writes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SENDERS_FILE } from '../../src/agent/dispatch/writes/earlier-senders.ts'
import { type Datacenter, inDatacenter } from './agents/datacenter.ts'
import type { Machine } from './agents/machine.ts'

const DELAY_MS = 20_000
const sendersOf = (machine: Machine) => machine.disk.smallFiles.readFile(SENDERS_FILE)

/** The client agent sends the request to the servers, where it arrives long after the agent has ended. */
async function sendLate(dc: Datacenter, request: string, body: string, end: () => unknown): Promise<void> {
  const delay = { from: [dc.client], to: dc.servers, port: 8300, delayMs: DELAY_MS }
  dc.network.faults.add(delay)
  void dc.send(request, body).catch(() => {})
  await dc.sleep(100)
  dc.network.faults.delete(delay)
  await end()
}

for (const end of ['crash', 'stop'] as const)
  test(`a key keeps the value that was written after a ${end}`, () =>
    inDatacenter(1, async (dc) => {
      await dc.sleep(5000)
      await sendLate(dc, 'PUT /v1/kv/color', 'old', () => dc.client[end]())
      await dc.client.start()
      await dc.until('a write', async () => (await dc.send('PUT /v1/kv/color', 'new')) === '200 true')
      await dc.sleep(DELAY_MS)
      assert.equal(await dc.send('GET /v1/kv/color?raw'), '200 new')
    }))

test('an instance stays in DNS, although the agent crashed twice after it had sent a critical status', () =>
  inDatacenter(1, async (dc) => {
    const service = { Name: 'web', Check: { TTL: '1h', Status: 'passing' } }
    assert.equal(await dc.send('PUT /v1/agent/service/register', service), '200')
    await dc.sleep(5000)
    await sendLate(dc, 'PUT /v1/agent/check/fail/service:web', '', () => dc.client.crash())
    const cut = { from: [dc.client], to: dc.servers, port: 8300, rejects: true }
    dc.network.faults.add(cut)
    await dc.client.start()
    await dc.sleep(1000)
    dc.client.crash()
    dc.network.faults.delete(cut)
    await dc.client.start()
    await dc.until('an update', async () => (await dc.send('PUT /v1/agent/check/pass/service:web')) === '200')
    await dc.sleep(DELAY_MS)
    assert.equal(await dc.lookUp('web.service.consul'), 1)
  }))

test('an agent whose token was deleted fences off all earlier processes before its first write', () =>
  inDatacenter(1, async (dc) => {
    const agent = '00000000-0000-4000-8000-00000000dead'
    const at = dc.add('revoked', { acl: { enabled: true, default_policy: 'deny', tokens: { agent } } })
    const earlier = ['1', '2'].map((digit) => digit.repeat(36))
    await at.disk.smallFiles.writeFile(SENDERS_FILE, Buffer.from(earlier.join('\n')))
    const cut = { from: [at], to: dc.servers, port: 8300, rejects: true }
    dc.network.faults.add(cut)
    await at.start()
    await dc.sleep(30_000)
    dc.network.faults.delete(cut)
    assert.equal(await dc.send('PUT /v1/kv/a', '', { at }), '200 true')
    assert.doesNotMatch(Buffer.from((await sendersOf(at))!).toString(), new RegExp(earlier.join('|')))
  }))

test('an agent that stops with no write on its way leaves nothing to fence off', () =>
  inDatacenter(1, async (dc) => {
    await dc.sleep(5000)
    assert.notEqual(await sendersOf(dc.client), undefined)
    await dc.client.stop()
    assert.equal(await sendersOf(dc.client), undefined)
  }))

test('an agent goes on writing after another has started from a copy of its data directory', () =>
  inDatacenter(1, async (dc) => {
    await dc.sleep(5000)
    const original = await sendersOf(dc.client)
    const clone = dc.add('clone', {})
    await clone.disk.smallFiles.writeFile(SENDERS_FILE, original!)
    await clone.start()
    await dc.sleep(10_000)
    const writes = ['a', 'b', 'c'].map((key) => dc.send(`PUT /v1/kv/${key}?cas=0`))
    assert.deepEqual(await Promise.all(writes), Array(3).fill('200 true'))
    assert.notDeepEqual(await sendersOf(dc.client), original)
  }))
