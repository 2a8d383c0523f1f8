/** How an agent finds servers that have new addresses. test/system/packages/docker.test.ts moves a whole cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../base/logging/log.ts'
import { nodeHost } from '../../host/node.ts'
import { loadConfig } from '../config/build.ts'
import { JoinTargets } from './join-targets.ts'

const NAMES: Record<string, string[]> = { 'a.example': ['10.1.0.1'], b: ['10.0.0.1'], primary: ['10.1.0.9'] }
const log = makeLog(
  'test',
  () => {},
  () => 'error',
)
const host = { ...nodeHost(log), lookup: async (name: string) => NAMES[name] ?? [] }
const { config } = loadConfig({ args: ['-dev', '-retry-join-wan=primary'], hostname: 'own', interfaces: [] })
const named = (...names: string[]) =>
  names.map((Node, at) => ({ Node, RPC: `10.0.0.${at + 1}:8300`, Gossip: `10.0.0.${at + 1}:8301` }))

async function all(addresses: AsyncIterable<string>): Promise<string[]> {
  const found = []
  for await (const address of addresses) found.push(address)
  return found
}

test('node names are looked up, and those that are no host names are skipped', async () => {
  const found = new JoinTargets({ config, host }, 'lan').byNodeName(named('unknown', 'a.example'))
  assert.deepEqual(await all(found), ['10.1.0.1:8300'])
})

test("another datacenter's servers are tried at their last addresses, at the targets, and by name", async () => {
  const search = (isTarget: boolean) =>
    all(
      new JoinTargets({ config, host }, 'wan').rpcAddresses(
        named('a.example.dc2', 'b.dc2'),
        isTarget,
        new AbortController().signal,
      ),
    )
  assert.deepEqual(await search(true), ['10.0.0.1:8300', '10.0.0.2:8300', '10.1.0.9:8300', '10.1.0.1:8300'])
  assert.deepEqual(await search(false), ['10.0.0.1:8300', '10.0.0.2:8300', '10.1.0.1:8300'])
})
