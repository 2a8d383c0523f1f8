/** Which bind addresses are refused, and which get a warning. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NetworkInterface } from '../../host/host.ts'
import { listenStream } from '../../host/net/stream.ts'
import { checkOwnAddresses } from './own-address.ts'

const ETH0: NetworkInterface = {
  name: 'eth0',
  address: '198.51.100.2',
  family: 4,
  internal: false,
  prefixLength: 24,
  defaultRoute: true,
}

const check = (bindAddr: string, isContainer: boolean, interfaces = [ETH0]) =>
  checkOwnAddresses(
    { listen: listenStream, interfaces: () => interfaces },
    { bindAddr, advertiseAddr: bindAddr },
    isContainer,
  )

test('an address on which this machine can listen passes', async () => {
  for (const address of ['0.0.0.0', '127.0.0.1']) assert.equal(await check(address, true), undefined)
})

test('a container refuses an address outside of its networks', async () => {
  await assert.rejects(
    check('192.0.2.1', true),
    /\(it has 198\.51\.100\.2\).* -advertise=192\.0\.2\.1 instead of -bind/,
  )
})

test('an address that the agent may have later gets a warning', async () => {
  const warnings = [check('192.0.2.1', false), check('198.51.100.7', true), check('192.0.2.1', true, [])]
  for (const warning of await Promise.all(warnings)) assert.match(warning!, /does not have the address/)
})

test('multicast and broadcast addresses are refused everywhere', async () => {
  for (const address of ['224.0.0.1', '239.1.1.1', '255.255.255.255', 'ff02::1'])
    await assert.rejects(check(address, false), /multicast or broadcast/)
})
