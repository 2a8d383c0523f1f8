/**
 * One network namespace per server, on a bridge, for partition tests. Taking an interface down cuts both directions,
 * and a blackhole route cuts one. Needs root and the `ip` command; `remove` cleans everything up.
 */
import { execFileSync } from 'node:child_process'
import { randomInt } from 'node:crypto'

export interface Namespaces {
  /** The first three octets of the addresses; servers get .1, .2, ... */
  network: string
  /** The bridge's interface, which has the address .254. */
  bridge: string
  /** Creates one more namespace. @returns its address */
  add(): string
  /** The name of an address's namespace, in /run/netns. */
  nameOf(host: string): string
  /** The name of an address's port on the bridge. */
  vethOf(host: string): string
  /** Wraps a command to run in the namespace of that address. */
  within(host: string, command: string, args: string[]): { command: string; args: string[] }
  /** Disconnects a server from all others. */
  unplug(host: string): void
  plug(host: string): void
  /** Drops all packets from `from` to `to`. */
  block(from: string, to: string): void
  unblock(from: string, to: string): void
  remove(): void
}

const NO_NAMESPACES = 'needs root, the ip command, and permission to create network namespaces and bridges'

function ip(...args: string[]): void {
  execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'pipe'] })
}

/** @returns why namespaces are unavailable, or undefined */
export function namespacesUnavailable(): string | undefined {
  if (process.getuid?.() !== 0) return NO_NAMESPACES
  const name = `pcprobe${randomInt(1e6)}`
  try {
    ip('netns', 'add', name)
    ip('link', 'add', name, 'type', 'bridge')
    ip('link', 'del', name)
    return undefined
  } catch {
    return NO_NAMESPACES
  } finally {
    tryIp('netns', 'del', name)
  }
}

function tryIp(...args: string[]): void {
  try {
    ip(...args)
  } catch {
    // It did not exist.
  }
}

export function makeNamespaces(count: number): Namespaces {
  const prefix = `pc${randomInt(1e6)}`
  const network = `10.${randomInt(100, 250)}.${randomInt(1, 250)}`
  const bridge = `${prefix}b`
  const numberOf = (host: string) => host.slice(network.length + 1)
  const namespaceOf = (host: string) => `${prefix}n${numberOf(host)}`
  const vethOf = (host: string) => `${prefix}v${numberOf(host)}`
  const hosts: string[] = []
  const inside = (host: string, ...args: string[]) => ip('-n', namespaceOf(host), ...args)

  const add = () => {
    const host = `${network}.${hosts.length + 1}`
    hosts.push(host)
    ip('netns', 'add', namespaceOf(host))
    ip('link', 'add', vethOf(host), 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespaceOf(host))
    ip('link', 'set', vethOf(host), 'master', bridge, 'up')
    inside(host, 'addr', 'add', `${host}/24`, 'dev', 'eth0')
    inside(host, 'link', 'set', 'eth0', 'up')
    inside(host, 'link', 'set', 'lo', 'up')
    return host
  }
  const remove = () => {
    for (const host of hosts) tryIp('netns', 'del', namespaceOf(host))
    for (const host of hosts) tryIp('link', 'del', vethOf(host))
    tryIp('link', 'del', bridge)
  }
  try {
    // Without its own MAC address a bridge takes its ports' lowest, so a new port could invalidate every ARP cache.
    ip('link', 'add', bridge, 'address', '02:00:00:00:00:fe', 'type', 'bridge')
    ip('addr', 'add', `${network}.254/24`, 'dev', bridge)
    ip('link', 'set', bridge, 'up')
    while (hosts.length < count) add()
  } catch (error) {
    remove()
    throw error
  }
  return {
    network,
    bridge,
    add,
    nameOf: namespaceOf,
    vethOf,
    within: (host, command, args) => ({ command: 'ip', args: ['netns', 'exec', namespaceOf(host), command, ...args] }),
    unplug: (host) => ip('link', 'set', vethOf(host), 'down'),
    plug: (host) => ip('link', 'set', vethOf(host), 'up'),
    block: (from, to) => inside(from, 'route', 'replace', 'blackhole', `${to}/32`),
    unblock: (from, to) => inside(from, 'route', 'del', 'blackhole', `${to}/32`),
    remove,
  }
}
