/** Address templates on a machine with loopback, private and public interfaces. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { expandTemplate, type Interface } from './sockaddr.ts'

const INTERFACES: Interface[] = [
  { name: 'docker0', address: '172.17.0.1', family: 4, internal: false, prefixLength: 16 },
  { name: 'lo', address: '127.0.0.1', family: 4, internal: true },
  { name: 'lo', address: '::1', family: 6, internal: true },
  { name: 'eth0', address: 'fe80::1', family: 6, internal: false },
  { name: 'eth0', address: '2a00::5', family: 6, internal: false },
  { name: 'eth0', address: '203.0.114.7', family: 4, internal: false },
  { name: 'eth1', address: '10.0.0.10', family: 4, internal: false, prefixLength: 32, defaultRoute: true },
  { name: 'eth1', address: '10.0.0.9', family: 4, internal: false, prefixLength: 24, defaultRoute: true },
  { name: 'eth1.100', address: '192.168.4.4', family: 4, internal: false },
  { name: 'eth1', address: 'fd00::9', family: 6, internal: false, prefixLength: 64, defaultRoute: true },
]

const expand = (text: string) => {
  const found = expandTemplate(text, INTERFACES)
  return 'text' in found
    ? found.text + (found.missing === undefined ? '' : ` (${found.missing})`)
    : `! ${found.problem}`
}

const GOOD: Record<string, string> = {
  '10.1.1.1': '10.1.1.1',
  '{{ GetPrivateIP }}': '10.0.0.9',
  '{{GetPrivateIPs}}': '10.0.0.9 10.0.0.10 fd00::9 192.168.4.4 172.17.0.1',
  '{{ GetPublicIP }} ::1': '203.0.114.7 ::1',
  '{{ GetInterfaceIP "eth0" }}': '203.0.114.7',
  '{{ GetInterfaceIP `eth1.100` }}': '192.168.4.4',
  '{{ GetInterfaceIP "eth1" }}': '10.0.0.9',
  '{{ GetInterfaceIPs "lo" }}': '127.0.0.1 ::1',
  '127.0.0.1 {{ GetInterfaceIP "none" }}': '127.0.0.1  (no address on an interface "none")',
  '{{ GetDefaultInterfaces | exclude "type" "IPv6" | sort "-size" | attr "address" }}': '10.0.0.10',
  '{{ GetPrivateInterfaces | sort "size" | attr "name" }}': 'eth1.100',
  '{{ GetAllInterfaces | include "RFC" "1918" | sort "-default,size" | attr "address" }}': '192.168.4.4',
  '{{ GetInterfaceIPs "^eth0$" }}': '203.0.114.7 2a00::5',
  '{{ GetAllInterfaces | include "network" "10.0.0.0/8" | attr "address" }}': '10.0.0.10',
  '{{ GetAllInterfaces | include "network" "fd00::/8" | attr "address" }}': 'fd00::9',
  '{{ GetAllInterfaces | include "name" "^eth" | include "flags" "forwardable|up" | sort "type,address" | join "address" " " }}':
    '10.0.0.9 10.0.0.10 192.168.4.4 203.0.114.7 2a00::5 fd00::9',
  '{{ GetAllInterfaces | exclude "flag" "loopback" | include "type" "ipv6" | sort "-name" | limit 1 | attr "address" }}':
    'fd00::9',
  '{{ GetAllInterfaces | exclude "name" "lo" | include "type" "IPv4" | offset 2 | attr "name" }}': 'eth1',
  '{{ GetAllInterfaces | include "rfc" "1918" | join "name" "," }}': 'docker0,eth1,eth1,eth1.100',
  '{{ GetPrivateInterfaces | include "type" "ip" | attr "address" }}': '10.0.0.9',
  '{{ GetPublicInterfaces | attr "address" }}': '203.0.114.7',
  '{{ GetAllInterfaces | include "name" "none" | attr "address" }}': '',
  '{{ GetAllInterfaces | unique "name" | join "name" " " }}': 'docker0 lo eth0 eth1 eth1.100 eth1',
  '{{ GetDefaultInterfaces | math "mask" "0" | unique "address" | join "address" " " }}': '0.0.0.0 ::',
  '{{ GetDefaultInterfaces | math "address" "+256" | join "address" " " }}': '10.0.1.10 10.0.1.9 fd00::109',
  '{{ GetDefaultInterfaces | math "address" "-10" | join "address" " " }}':
    '10.0.0.0 9.255.255.255 fcff:ffff:ffff:ffff:ffff:ffff:ffff:ffff',
  '{{ GetDefaultInterfaces | math "network" "+257" | join "address" " " }}': '10.0.0.10 10.0.0.1 fd00::101',
  '{{ GetDefaultInterfaces | math "network" "-2" | join "address" " " }}':
    '10.0.0.10 10.0.0.254 fd00::ffff:ffff:ffff:fffe',
  '{{ GetDefaultInterfaces | math "mask" "29" | join "string" " " }}': '10.0.0.8/29 10.0.0.8/24 fd00::/29',
  '{{ GetAllInterfaces | attr "network" }}/{{ GetAllInterfaces | attr "mask_bits" }}': '172.17.0.0/16',
  '{{ GetAllInterfaces | attr "netmask" }} {{ GetAllInterfaces | attr "broadcast" }}': '255.255.0.0 172.17.255.255',
  '{{ GetAllInterfaces | include "size" "24" | attr "address" }}': '10.0.0.9',
  '{{ GetAllInterfaces | offset -2 | attr "name" }}': 'eth1.100',
  '{{ GetAllInterfaces | include "network" "172.16.0.0/12|192.168.0.0/16" | join "name" " " }}': 'docker0 eth1.100',
  '{{ GetAllInterfaces | exclude "rfc" "1918|4193|4291" | include "type" "ipv4|ipv6" | join "name" " " }}':
    'lo eth0 eth0',
}

const BAD: Record<string, RegExp> = {
  '{{ GetSomeInterfaces | attr "address" }}': /only GetPrivateIP.* are supported/,
  '{{ range . }}': /unsupported template/,
  '{{ }}': /unsupported template/,
  '{{ GetPrivateIP "x" }}': /unsupported template/,
  '{{ GetAllInterfaces }}': /yields a list of interfaces/,
  '{{ GetPrivateIP | attr "address" }}': /cannot apply a filter to an address/,
  '{{ GetAllInterfaces | include "network" "10.0.0" | attr "address" }}': /"10.0.0" is not a valid network/,
  '{{ GetAllInterfaces | include "port" "8" | attr "address" }}': /cannot be selected by "port"/,
  '{{ GetAllInterfaces | unique "type" | attr "address" }}': /unique requires "address" or "name"/,
  '{{ GetAllInterfaces | math "address" "1" | attr "address" }}': /requires an integer with a sign/,
  '{{ GetAllInterfaces | math "mask" "33" | attr "address" }}': /from 0 to 32 for 172.17.0.1/,
  '{{ GetAllInterfaces | math "port" "+1" | attr "address" }}': /unknown math operation "port"/,
  '{{ GetAllInterfaces | include "rfc" "1" | attr "address" }}': /unknown RFC 1:/,
  '{{ GetAllInterfaces | include "name" "(" | attr "address" }}': /error parsing regexp/,
  '{{ GetAllInterfaces | limit x | attr "address" }}': /limit requires a non-negative integer/,
  '{{ GetAllInterfaces | attr "mtu" }}': /unsupported attribute "mtu"/,
  '{{ GetAllInterfaces | sort "port" | attr "address" }}': /cannot be sorted by "port"/,
}

test('an idle bridge comes after running interfaces, and a labelled address belongs to its interface', () => {
  const list: Interface[] = [
    { name: 'docker0', address: '172.17.0.1', family: 4, internal: false, prefixLength: 16, link: 'no-carrier' },
    { name: 'eth0:1', address: '10.0.0.5', family: 4, internal: false, prefixLength: 24 },
    { name: 'off0', address: '10.1.0.1', family: 4, internal: false, link: 'down' },
  ]
  const EXPECTED = {
    GetPrivateIPs: '10.0.0.5 172.17.0.1',
    'GetInterfaceIP "^eth0$"': '10.0.0.5',
    'GetAllInterfaces | include "name" "^eth0$" | attr "address"': '10.0.0.5',
    'GetAllInterfaces | include "flags" "down" | attr "address"': '10.1.0.1',
  }
  for (const [template, text] of Object.entries(EXPECTED))
    assert.deepEqual(expandTemplate(`{{ ${template} }}`, list), { text, missing: undefined })
})

suite('address templates', () => {
  for (const [text, address] of Object.entries(GOOD)) {
    test(text, () => assert.equal(expand(text), address))
  }
  for (const [text, problem] of Object.entries(BAD)) {
    test(`rejects ${text}`, () => assert.match(expand(text), problem))
  }
})

test('finds private and public addresses on an IPv6-only machine', () => {
  const only = (address: string): Interface[] => [
    { name: 'eth0', address: 'fe80::1', family: 6, internal: false },
    { name: 'eth0', address, family: address.includes(':') ? 6 : 4, internal: false },
  ]
  const found = (text: string, address: string) => {
    const expanded = expandTemplate(text, only(address))
    return 'text' in expanded ? expanded.text : expanded.problem
  }
  assert.equal(found('{{ GetPrivateIP }}', 'fd00::5'), 'fd00::5')
  assert.equal(found('{{ GetPublicIP }}', '2600::5'), '2600::5')
  assert.equal(found('{{ GetPrivateIP }}', '198.18.0.9'), '198.18.0.9')
  assert.equal(found('{{ GetPrivateIP }}', '192.0.2.2'), '')
})
