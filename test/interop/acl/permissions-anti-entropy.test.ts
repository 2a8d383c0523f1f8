/**
 * Compares anti-entropy under ACLs with Consul 1.16.4. Each service and check is synced with the token of the request
 * that registered it, or else with the agent's token.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { AgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { MANAGEMENT } from './random-permissions.ts'
import { startSecured } from './secured-agents.ts'

const real = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16
const SETTLE_MS = 20_000
/** Time to wait for changes that must not happen. */
const LATER_MS = 1_000

const RULES: Record<string, string> = {
  mine: 'service "mine" { policy = "write" }',
  reads: 'service_prefix "" { policy = "read" }',
  node: 'node "x" { policy = "write" }',
}
const secretOf = (name: string) => `55555555-5555-4555-8555-00000000000${Object.keys(RULES).indexOf(name)}`

const accessorOf = (name: string) => secretOf(name).replaceAll('5', '7')

/** Registered with the management token. A token in the body is ignored. */
const REGISTERED = [
  { Name: 'mine', ID: 'by-its-own', Token: secretOf('mine'), Check: { TTL: '1h' } },
  { Name: 'mine', ID: 'by-the-agent', Check: { TTL: '1h' } },
  { Name: 'mine', ID: 'by-who-reads', Token: secretOf('reads') },
  { Name: 'other', ID: 'by-anothers', Token: secretOf('mine') },
  { Name: 'other', ID: 'by-none', Token: '66666666-6666-4666-8666-666666666666' },
]

async function inCatalog(agent: AgentProcess): Promise<string[]> {
  const { body } = await agent.http('GET', '/v1/catalog/node/x', undefined, { 'X-Consul-Token': MANAGEMENT })
  return Object.keys((JSON.parse(body) as { Services: Record<string, unknown> }).Services).sort()
}

async function run(agent: AgentProcess): Promise<unknown[]> {
  const transcript: unknown[] = []
  const send = async (method: string, path: string, body?: unknown, token = MANAGEMENT) => {
    const response = await agent.http(method, path, body === undefined ? body : JSON.stringify(body), {
      'X-Consul-Token': token,
    })
    transcript.push([method, path, response.status, response.status === 200 ? '' : response.body])
  }
  for (const [Name, Rules] of Object.entries(RULES)) {
    await send('PUT', '/v1/acl/policy', { Name, Rules })
    await send('PUT', '/v1/acl/token', { AccessorID: accessorOf(Name), SecretID: secretOf(Name), Policies: [{ Name }] })
  }
  for (const each of REGISTERED) await send('PUT', '/v1/agent/service/register', each)
  // These use the request's token and have none in the body.
  await send('PUT', '/v1/agent/service/register', { Name: 'mine', ID: 'by-the-caller' }, secretOf('mine'))
  await send('PUT', '/v1/agent/check/register', { Name: 'of the node', TTL: '1h' }, secretOf('node'))
  await send('PUT', '/v1/agent/check/register', { Name: 'not allowed', TTL: '1h' }, secretOf('mine'))
  const expected = ['by-the-caller', 'consul', ...REGISTERED.map(({ ID }) => ID)].sort()
  const until = Date.now() + SETTLE_MS
  while ((await inCatalog(agent)).join() !== expected.join() && Date.now() < until) await delay(50)
  transcript.push(await inCatalog(agent))
  // Deregistration by a read-only token, then by the owner's.
  await send('PUT', '/v1/agent/service/deregister/by-its-own', undefined, secretOf('reads'))
  await send('PUT', '/v1/agent/service/deregister/by-its-own', undefined, secretOf('mine'))
  while ((await inCatalog(agent)).includes('by-its-own') && Date.now() < until) await delay(50)
  transcript.push(await inCatalog(agent))
  // Deregistration after the registering token was deleted.
  await send('DELETE', `/v1/acl/token/${accessorOf('mine')}`)
  await send('PUT', '/v1/agent/service/deregister/by-the-caller')
  await send('PUT', '/v1/agent/service/deregister/by-the-agent')
  while ((await inCatalog(agent)).includes('by-the-agent') && Date.now() < until) await delay(50)
  await delay(LATER_MS)
  transcript.push(await inCatalog(agent))
  return transcript
}

test('services and checks are synced with their registration tokens', { skip }, async () => {
  const agents = await startSecured('deny', real)
  try {
    const [ours, theirs] = await Promise.all(agents.map(run))
    assert.deepEqual(ours, theirs)
  } finally {
    await Promise.all(agents.map((agent) => agent.kill()))
  }
})
