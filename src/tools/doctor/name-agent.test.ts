/** The parts of `consul doctor NAME` that make further requests, on a real agent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeUntil } from '../../../test/support/until.ts'
import { connect } from '../../client/index.ts'
import { startTestAgent } from '../../testing.ts'
import { explainName } from './name.ts'

test('a service with dots in its name, and a check beside its service, are explained', async (t) => {
  const agent = await startTestAgent()
  t.after(() => agent.stop())
  const consul = connect({ address: agent.http, env: {} })
  const resolvers = [`127.0.0.1:${agent.dns!.port}`]
  const causeOf = async (name: string) =>
    (await explainName(consul, name, { signal: AbortSignal.timeout(60_000), resolvers })).Findings[0]?.Check
  await consul.agent.registerService({ Name: 'shop.cart', Port: 80 })
  await consul.agent.registerService({ Name: 'web', Port: 81 })
  await consul.agent.registerCheck({ Name: 'web alive', TTL: '1h' })
  const until = makeUntil(60_000, () => '')
  await until('the check', async () => (await consul.health.state('critical')).value.length > 0)
  assert.equal(await causeOf('shop.cart'), 'dns-inexpressible-name')
  assert.equal(await causeOf('example.com'), 'dns-outside-domain')
  assert.equal(await causeOf('web'), 'node-check')
})
