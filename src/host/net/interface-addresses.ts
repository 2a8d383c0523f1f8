/**
 * Reads the addresses of all interfaces with getifaddrs(3). libuv omits those that are down or have no carrier, such as
 * a bridge without ports, although their addresses can be bound. The layouts are those of 64-bit Linux.
 */
import { formatIp } from '../../base/net/ip.ts'
import type { NetworkInterface } from '../host.ts'
import { type Libc, loadLibc } from './libc.ts'

export type InterfaceAddress = Omit<NetworkInterface, 'defaultRoute'>

/** Offsets in `struct ifaddrs`. */
const IFADDRS = { next: 0, name: 8, flags: 16, address: 24, netmask: 32, bytes: 40 }
const IFF = { up: 0x1, loopback: 0x8, running: 0x40 }
const AF_INET = 2
const AF_INET6 = 10

/** Undefined without `node:ffi`, or if the call fails. */
export function allInterfaceAddresses(): InterfaceAddress[] | undefined {
  const libc = loadLibc()
  const list = new BigUint64Array(1)
  if (libc === undefined || libc.getifaddrs(list) !== 0) return undefined
  const found: InterfaceAddress[] = []
  for (let at = list[0]!; at !== 0n;) {
    const entry = libc.read(at, IFADDRS.bytes)
    const pointer = (offset: number) => entry.readBigUInt64LE(offset)
    at = pointer(IFADDRS.next)
    const ip = ipAt(libc, pointer(IFADDRS.address))
    if (ip === undefined) continue
    const flags = entry.readUInt32LE(IFADDRS.flags)
    const mask = [...(ipAt(libc, pointer(IFADDRS.netmask)) ?? [])]
    found.push({
      name: libc.read(pointer(IFADDRS.name), Number(libc.strlen(pointer(IFADDRS.name)))).toString(),
      address: formatIp(ip.length === 4 ? ip.readUInt32BE() : ip),
      family: ip.length === 4 ? 4 : 6,
      internal: (flags & IFF.loopback) !== 0,
      prefixLength: mask.reduce((bits, byte) => bits + Math.clz32(~(byte << 24)), 0),
      ...(!(flags & IFF.running) && { link: flags & IFF.up ? 'no-carrier' : 'down' }),
    })
  }
  libc.freeifaddrs(list[0]!)
  return found
}

/** The IP address in a `struct sockaddr`, if it has one. */
function ipAt(libc: Libc, address: bigint): Buffer | undefined {
  const family = address === 0n ? undefined : libc.read(address, 2).readUInt16LE()
  return family === AF_INET ? libc.read(address + 4n, 4) : family === AF_INET6 ? libc.read(address + 8n, 16) : undefined
}
