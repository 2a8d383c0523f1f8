/** Which statuses the catalog keeps when an agent with checks is killed and started again. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { type SecuredAgent, secured } from '../../support/secured.ts'

/** In effect this check never runs, so only a restart changes its status. */
const WEB = { Name: 'web', Check: { TCP: '127.0.0.1:1', Interval: '10000h', Status: 'passing' } }

test('checks start as critical after their node was declared failed, or was down for long', async (t) => {
  const cluster = secured()
  t.after(() => cluster.stop())
  const settings = { gossip_lan: { probe_interval: '200ms', probe_timeout: '200ms', suspicion_mult: 2 } }
  const serverOptions = { kind: 'ours', name: 's', server: true, settings } as const
  let server = await cluster.start(serverOptions)
  const clientOptions = { kind: 'ours', name: 'c', lan: [server], settings } as const
  const client = await cluster.start(clientOptions)

  const becomes = (node: string, id: string, status: string) =>
    cluster.until(`${id} of ${node} is ${status}`, async () => {
      const checks = await server.must<{ CheckID: string; Status: string }[]>('GET', `/v1/health/node/${node}`)
      return checks.find(({ CheckID }) => CheckID === id)?.Status === status
    })
  async function register(agent: SecuredAgent): Promise<void> {
    await becomes(agent.name, 'serfHealth', 'passing')
    await cluster.until('registered', async () => (await agent.must('PUT', '/v1/agent/service/register', WEB)) === null)
    await becomes(agent.name, 'service:web', 'passing')
  }
  await Promise.all([register(server), register(client)])

  await client.agent.kill('SIGKILL')
  await becomes('c', 'serfHealth', 'critical')
  const restarted = await cluster.start({ ...clientOptions, after: client })
  await becomes('c', 'service:web', 'critical')
  assert.equal(await restarted.agent.kill('SIGKILL'), 'SIGKILL')

  await server.agent.kill('SIGKILL')
  writeFileSync(join(cluster.folder, 's-ours', 'last-run'), `${Date.now() - 60_000}\n`)
  server = await cluster.start({ ...serverOptions, after: server })
  await becomes('s', 'service:web', 'critical')
})
