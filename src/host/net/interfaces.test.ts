import assert from 'node:assert/strict'
import { isIP } from 'node:net'
import { suite, test } from 'node:test'
import { defaultInterface, defaultInterfaceOfMac, interfaces } from './interfaces.ts'

const ROUTES = `Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT
wlan0\t00000000\t0102A8C0\t0003\t0\t0\t600\t00000000\t0\t0\t0
eth1\t00000000\t0102000A\t0003\t0\t0\t100\t00000000\t0\t0\t0
docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0
tun0\t00000000\t00000000\t0001\t0\t0\t0\t00000080\t0\t0\t0
`

suite('interfaces', () => {
  test('the default route with the lowest metric selects the interface', () => {
    assert.equal(defaultInterface(ROUTES), 'eth1')
    assert.equal(defaultInterface(ROUTES.split('\n').slice(0, 1).join('\n')), undefined)
    assert.equal(defaultInterface(''), undefined)
  })

  test('on macOS, the route command names it', () => {
    const route = '   route to: default\n    gateway: 192.168.1.1\n  interface: en0\n      flags: <UP,GATEWAY>\n'
    assert.equal(defaultInterfaceOfMac(route), 'en0')
    assert.equal(defaultInterfaceOfMac(''), undefined)
  })

  test('local interfaces have valid addresses and prefix lengths', () => {
    for (const { address, family, prefixLength } of interfaces()) {
      assert.equal(isIP(address), family)
      assert.ok(prefixLength >= 0 && prefixLength <= 128)
    }
  })
})
