/** Firewalls admit an agent by its `bind_addr`, which on a machine with several addresses is not the default source. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { secured } from '../../support/secured.ts'

const ADDRESS = '127.0.0.14'

test("a client agent's RPCs come from its bind address", { timeout: 120_000 }, async (t) => {
  // Elsewhere, the loopback interface has only one address.
  const address = process.platform === 'linux' ? ADDRESS : '127.0.0.1'
  const all = secured()
  t.after(() => all.stop())
  const server = await all.start({ kind: 'ours', name: 'server', server: true })
  const client = await all.start({ kind: 'ours', name: 'client', address, lan: [server] })
  await all.until('a write through the client agent', () => client.must<boolean>('PUT', '/v1/kv/a', 'b'))
  const { Callers } = await server.must<{ Callers: { Method: string; Address: string }[] }>(
    'GET',
    '/v1/agent/top?group-by=address,method&limit=100',
  )
  const writers = Callers.filter(({ Method }) => Method === 'RPC KVS.Apply').map(({ Address }) => Address)
  assert.deepEqual(writers, [address])
})
