/** Tests which of a node's or service's tagged addresses answers a query. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sampleNode } from '../store/testing/samples.ts'
import { nodeAddress, serviceAddress } from './answer.ts'
import { TYPE } from './message.ts'
import type { Zone } from './zone.ts'

const PLAIN = '10.0.0.1'
const LAN = { lan_ipv4: '10.0.0.4', lan_ipv6: 'fd00::6' }
const WAN = { wan_ipv4: '198.51.100.4', wan_ipv6: '2001:db8::6' }

/** The tagged addresses, whether they are translated, and the answers to an A and an AAAA query. */
const CASES: [Record<string, string>, boolean, string, string][] = [
  [{}, true, PLAIN, PLAIN],
  [{ ...LAN, ...WAN }, false, LAN.lan_ipv4, LAN.lan_ipv6],
  [{ ...LAN, ...WAN }, true, WAN.wan_ipv4, WAN.wan_ipv6],
  [LAN, true, LAN.lan_ipv4, LAN.lan_ipv6],
  [WAN, false, PLAIN, PLAIN],
  [{ wan: 'gateway.example.com' }, true, 'gateway.example.com', 'gateway.example.com'],
]

test('WAN addresses answer only for another datacenter, and only if translation is on', () => {
  for (const [tagged, isTranslated, ...expected] of CASES) {
    const settings: [boolean, string][] = isTranslated
      ? [[true, 'dc2']]
      : [
          [true, 'dc1'],
          [false, 'dc2'],
        ]
    for (const [translateWanAddrs, Datacenter] of settings) {
      const zone = { datacenter: 'dc1', translateWanAddrs } as Zone
      const node = sampleNode('n', { Address: PLAIN, Datacenter, TaggedAddresses: tagged })
      const entries = Object.entries(tagged).map(([tag, Address]) => [tag, { Address, Port: 0 }])
      const service = { Address: PLAIN, Port: 80, TaggedAddresses: Object.fromEntries(entries) }
      for (const [n, type] of [TYPE.A, TYPE.AAAA].entries()) {
        assert.equal(nodeAddress(zone, type, node), expected[n])
        assert.deepEqual(serviceAddress(zone, type, service, Datacenter), { Address: expected[n], Port: 80 })
      }
    }
  }
})
