/**
 * Generates address templates: pipelines over a fixed list of interfaces. It leaves out the intended differences, which
 * docs/reference/compatibility.md lists under "Agent and commands".
 */
import type { Interface } from '../../../src/agent/config/network/sockaddr.ts'
import type { Random } from '../../../src/base/random.ts'
import { picker } from './generate.ts'

export const INTERFACES: Interface[] = [
  'lo 127.0.0.1/8',
  'lo ::1/128',
  'eth0 203.0.114.7/24',
  'eth0 2a00::5/64',
  'eth0 fe80::1/64',
  'eth1 10.0.0.10/32',
  'eth1 10.0.0.9/24',
  'eth1 fd00::9/64',
  'eth1.100 192.168.4.4/22',
  'docker0 172.17.0.1/16',
  'wg0 100.64.0.3/10',
  'eth2 169.254.7.7/16',
].map((text) => {
  const [name, address, bits] = text.split(/[ /]/) as [string, string, string]
  return { name, address, family: address.includes(':') ? 6 : 4, internal: name === 'lo', prefixLength: Number(bits) }
})

const SELECTIONS = {
  name: ['eth', '^eth1$', 'eth0|wg', '(?i)ETH1', '^[[:alpha:]]+$', 'none'],
  address: ['^10\\\\.', '^10.', ':', '/24'],
  network: ['10.0.0.0/8', '192.168.0.0/16', 'fd00::/8', '172.16.0.0/12|10.0.0.0/8', '10.0.0.10'],
  rfc: ['1918', '6598', '6890', '4193', '3927', '4291', '6598|1918', '1122', '3330', '5735'],
  size: ['24', '64', '24|16'],
  type: ['IPv4', 'ipv6', 'ip', 'IPv4|IPv6'],
  flags: ['UP', 'loopback', 'forwardable', 'global unicast', 'link-local unicast'],
}
const ORDERS = [
  'name',
  '-name',
  '+Name',
  'type',
  '-type',
  'type,address',
  'type,-address',
  '-type,size',
  'type,-size',
  'type,private',
]
const MATH = ['"address" "+1"', '"address" "-256"', '"network" "+2"', '"network" "-1"', '"mask" "16"']
const ATTRIBUTES = ['address', 'address', 'address', 'name', 'type', 'mask_bits', 'string', 'network', 'netmask']

export function addressTemplateOf(random: Random): string {
  const one = picker(random)
  const selection = () => {
    const [field, values] = one(Object.entries(SELECTIONS))
    const value = one(values)
    const hasAlternatives = field !== 'name' && value.includes('|')
    return `${hasAlternatives ? 'include' : one(['include', 'include', 'exclude'])} "${field}" "${value}"`
  }
  const stage = () =>
    one([
      selection,
      selection,
      selection,
      () => `sort "${one(ORDERS)}${one(['', `,${one(ORDERS)}`])}"`,
      () => `unique "${one(['name', 'address'])}"`,
      () => one([`limit ${random.int(4)}`, `offset ${random.int(6) - 2}`]),
    ])()
  const stages = Array.from({ length: random.int(3) + 1 }, stage)
  if (random.int(4) === 0) stages.push(`math ${one(MATH)}`)
  const last = one([`attr "${one(ATTRIBUTES)}"`, `join "${one(ATTRIBUTES)}" " "`, 'join "address" ","'])
  const [open, close] = one([
    ['{{ ', ' }}'],
    ['{{', '}}'],
    ['{{ ', ' }}'],
    [' {{- ', ' -}} '],
  ])
  return `${open}${['GetAllInterfaces', ...stages, last].join(' | ')}${close}`
}
