/**
 * Lists the local network interfaces: addresses, prefix lengths, and which one has the default route. That is known on
 * Linux and macOS.
 */
import { readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { attempt } from '../../base/attempt.ts'
import type { NetworkInterface } from '../host.ts'
import { isMac } from '../process/platform/os.ts'
import { allInterfaceAddresses, type InterfaceAddress } from './interface-addresses.ts'

const ROUTES_FILE = '/proc/net/route'
const ROUTE_MS_MAX = 5_000
const ZERO_ADDRESS = '00000000'

export function interfaces(): NetworkInterface[] {
  const defaultName = isMac ? defaultInterfaceOfMac(attempt(askRoute) ?? '') : defaultInterface(readRoutes(ROUTES_FILE))
  // A sandbox may forbid netlink sockets. An agent whose addresses are configured needs no list.
  const addresses = allInterfaceAddresses() ?? attempt(runningAddresses) ?? []
  // An address may have a label, such as `eth0:1`.
  return addresses.map((each) => ({ ...each, defaultRoute: each.name.split(':')[0] === defaultName }))
}

function runningAddresses(): InterfaceAddress[] {
  return Object.entries(networkInterfaces()).flatMap(([name, addresses]) =>
    (addresses ?? []).map(({ address, family, internal, cidr }) => ({
      name,
      address,
      family: family === 'IPv6' ? (6 as const) : (4 as const),
      internal,
      prefixLength: Number(cidr?.split('/')[1] ?? 0),
    })),
  )
}

/** @param routes the content of /proc/net/route: a header line, then one line per route */
export function defaultInterface(routes: string): string | undefined {
  const found = routes
    .split('\n')
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
    .filter(([, destination, , , , , , mask]) => destination === ZERO_ADDRESS && mask === ZERO_ADDRESS)
    .map(([name, , , , , , metric]) => ({ name, metric: Number(metric) }))
  return found.sort((a, b) => a.metric - b.metric)[0]?.name
}

/** @param route the output of `route -n get default` */
export function defaultInterfaceOfMac(route: string): string | undefined {
  return /^ *interface: (\S+)$/m.exec(route)?.[1]
}

function askRoute(): string {
  const { execFileSync } = process.getBuiltinModule('node:child_process')
  return execFileSync('/sbin/route', ['-n', 'get', 'default'], {
    encoding: 'utf8',
    stdio: 'pipe',
    timeout: ROUTE_MS_MAX,
  })
}

function readRoutes(file: string): string {
  return attempt(() => readFileSync(file, 'utf8')) ?? ''
}
