/** Tests which registrations of older agents a server takes for their own syncs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SerfMember } from '../../core/gossip/roster.ts'
import type { RegisterRequest } from '../../model/catalog/catalog.ts'
import { type Sender, senderOf, sentBy } from '../../model/catalog/sender.ts'
import type { Caller } from '../../model/rpc.ts'
import { namingOlderSyncs } from './older-syncs.ts'

const LAN = [{ name: 'member', addr: '10.0.0.2' }] as SerfMember[]
const WAN = [{ name: 'server.dc2', addr: '10.0.0.3' }] as SerfMember[]
const SYNC: RegisterRequest = {
  ID: '11111111-1111-1111-1111-111111111111',
  Node: 'a',
  Address: '10.0.0.1',
  NodeMeta: { 'consul-network-segment': '' },
  SkipNodeUpdate: true,
}

const CASES: Record<string, [from: string, fields: Partial<RegisterRequest>, Sender]> = {
  'an agent that gossip does not know': ['10.0.0.1:4000', {}, 'own-agent'],
  'such an agent with IPv6': ['[fd00::1]:4000', { Address: 'fd00::1' }, 'own-agent'],
  'a member': ['10.0.0.2:4000', { Node: 'member', Address: '10.0.0.2' }, 'own-agent'],
  'a copy of a node at another address': ['10.0.0.9:4000', {}, 'unknown'],
  "a copy at its forwarding member's address": ['10.0.0.2:4000', { Address: '10.0.0.2' }, 'unknown'],
  "a copy of another datacenter's server, through that server": ['10.0.0.3:4000', { Address: '10.0.0.3' }, 'unknown'],
  'a copy whose sender is named': ['10.0.0.1:4000', sentBy('api-client'), 'api-client'],
  'a copy that writes the node': ['10.0.0.1:4000', { SkipNodeUpdate: false }, 'unknown'],
}

for (const [title, [from, fields, expected]] of Object.entries(CASES))
  test(`the sender is ${expected} for ${title}`, async () => {
    const echo = { call: async (_: string, args: unknown) => args } as Caller
    const named = (wanted: string) => LAN.filter(({ name }) => name === wanted)
    const caller = namingOlderSyncs(echo, { named, members: () => [...LAN, ...WAN] })
    const activity = { method: 'Catalog.Register', from }
    const passed: unknown = await caller.call('Catalog.Register', { ...SYNC, ...fields }, { activity })
    assert.equal(senderOf(passed as RegisterRequest), expected)
  })
