/** Which names and addresses a join writes into `retry_join`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { joinAddresses } from './join-addresses.ts'

const NAMES: Record<string, string[]> = {
  one: ['10.0.0.1'],
  both: ['10.0.0.1', '10.0.0.2'],
  balancer: ['10.0.0.9'],
  localhost: ['127.0.0.1'],
}
const host = { now: () => 0, wake: () => () => {}, lookup: async (name: string) => NAMES[name] ?? [] }
const SERVERS = [1, 2].map((n) => ({ Node: `s${n}`, RPC: `10.0.0.${n}:8300`, Gossip: `10.0.0.${n}:9301` }))
const ADDRESSES = SERVERS.map(({ Gossip }) => Gossip)

test('a name replaces the addresses that it leads to, with the gossip port', async () => {
  assert.deepEqual(await joinAddresses(host, ['one:8300'], SERVERS, true), ['one:9301', '10.0.0.2:9301'])
  assert.deepEqual(await joinAddresses(host, ['both'], SERVERS, true), ['both:9301'])
})

test('a name that leads to no server is kept beside their addresses, in its own datacenter', async () => {
  const given = ['balancer', 'later']
  assert.deepEqual(await joinAddresses(host, given, SERVERS, true), ['balancer:9301', 'later:9301', ...ADDRESSES])
  assert.deepEqual(await joinAddresses(host, given, SERVERS, false), ADDRESSES)
  assert.deepEqual(await joinAddresses(host, given, [], true), [])
})

test('addresses, tunnels and lookups are not kept', async () => {
  const given = ['10.0.0.9', '[fd00::1]:8300', 'localhost:18300', 'exec=true']
  assert.deepEqual(await joinAddresses(host, given, SERVERS, true), ADDRESSES)
})
