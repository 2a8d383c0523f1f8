/**
 * Receives many UDP packets with one `recvmmsg`, and sends their replies with one `sendmmsg`. Per packet that takes
 * less than half the CPU time of `node:dgram`, which allocates a buffer and enters JavaScript for each.
 *
 * On a wildcard address, a packet can carry its destination in a control message. The reply returns that message, and
 * so leaves from the address that the client expects.
 */

import { slabCopy } from '../../base/bytes/slab.ts'
import type { Address } from '../host.ts'
import { type Libc, socketOption } from './libc.ts'

/** Bounds how long a reply waits for the others of its batch, and the work per event loop tick. */
export const BATCH_PACKETS_MAX = 16
/** Holds any datagram. Pages that are never written take no memory. */
const PACKET_BYTES_MAX = 65_536

// A slot holds a `struct sockaddr_in` or `sockaddr_in6`, a control message, a `struct iovec` and a packet, at these
// offsets.
const ADDRESS_BYTES = 32
const CONTROL = ADDRESS_BYTES
const CONTROL_BYTES = 40
const IOVEC = CONTROL + CONTROL_BYTES
const IOV_LEN = IOVEC + 8
const PACKET = IOVEC + 16
const SLOT_BYTES = PACKET + PACKET_BYTES_MAX

// Offsets in `struct mmsghdr`, whose first field points to the address.
const MSG_NAMELEN = 8
const MSG_IOV = 16
const MSG_IOVLEN = 24
const MSG_CONTROL = 32
const MSG_CONTROLLEN = 40
const MSG_LEN = 56
const HEADER_BYTES = 64
/** The index of one more header and slot, for replies that are sent outside a batch. */
const SPARE = BATCH_PACKETS_MAX
const HEADERS_BYTES = (SPARE + 1) * HEADER_BYTES

// Offsets in the addresses, which start with the family.
const SIN_PORT = 2
const SIN_ADDR = 4
const SIN6_ADDR = 8
const SIN6_SCOPE_ID = 24
const AF_INET6 = 10
const INET6_ADDRSTRLEN = 46
const SOCKADDR_IN6_BYTES = 28

// The interface index in a control message with `struct in_pktinfo` or `in6_pktinfo`, which starts with its length.
const IPI_IFINDEX = 16
const IPI6_IFINDEX = 32
const IP_PKTINFO = [0, 8] as const
const IPV6_RECVPKTINFO = [41, 49] as const

/** Has the kernel add its destination to each packet. @returns whether it agreed */
export function receiveDestinations(libc: Libc, fd: number, isIpv6: boolean): boolean {
  const [level, option] = isIpv6 ? IPV6_RECVPKTINFO : IP_PKTINFO
  return libc.setsockopt(fd, level, option, Int32Array.of(1), Int32Array.BYTES_PER_ELEMENT) === 0
}

export function receivesDestinations(libc: Libc, fd: number, isIpv6: boolean): boolean {
  const [level, option] = isIpv6 ? IPV6_RECVPKTINFO : IP_PKTINFO
  return socketOption(libc, fd, level, option) === 1
}

/** The source of a packet whose destination is known. */
interface Source extends Address {
  /** The start of its slot: the address and the control message. */
  route?: Uint8Array
}

export interface BatchSocket {
  /** A non-blocking UDP socket. */
  fd: number
  /** IPv4-mapped sources are reported as IPv4. */
  dualStack: boolean
  /** `receiveDestinations` has succeeded for it. */
  hasDestinations: boolean
  receive(bytes: Uint8Array, from: Address): void
  /** Takes over a reply that the kernel refused, to queue or drop it. */
  send(bytes: Uint8Array, to: Address): void
}

export class UdpBatch {
  readonly #libc: Libc
  readonly #socket: BatchSocket
  /**
   * The headers for receiving, those for sending, and the slots. A reply overwrites its packet, and so is next to its
   * destination.
   */
  readonly #bytes = new Uint8Array(slotAt(SPARE + 1))
  readonly #view = new DataView(this.#bytes.buffer)
  readonly #base: bigint
  readonly #text = Buffer.alloc(INET6_ADDRSTRLEN)
  /** The packet being handled, and its source as long as it can take a reply. */
  #index = 0
  #from: Source | undefined
  /** The slots with a reply, in the order of the headers for sending. */
  readonly #replies = new Uint8Array(BATCH_PACKETS_MAX)
  #replyCount = 0
  #closed = false

  constructor(libc: Libc, socket: BatchSocket) {
    this.#libc = libc
    this.#socket = socket
    this.#base = libc.addressOf(this.#bytes)
    for (let i = 0; i <= SPARE; i++) {
      const [header, slot] = [i * HEADER_BYTES, slotAt(i)]
      this.#setPointer(header, slot)
      this.#setPointer(header + MSG_IOV, slot + IOVEC)
      this.#view.setUint32(header + MSG_IOVLEN, 1, true)
      if (socket.hasDestinations) this.#setPointer(header + MSG_CONTROL, slot + CONTROL)
      this.#setPointer(slot + IOVEC, slot + PACKET)
    }
  }

  /** Handles one batch of the queued packets. @returns false if there was none */
  poll(): boolean {
    const view = this.#view
    const { hasDestinations } = this.#socket
    for (let i = 0; i < BATCH_PACKETS_MAX; i++) {
      view.setUint32(i * HEADER_BYTES + MSG_NAMELEN, ADDRESS_BYTES, true)
      if (hasDestinations) view.setUint32(i * HEADER_BYTES + MSG_CONTROLLEN, CONTROL_BYTES, true)
      view.setUint32(slotAt(i) + IOV_LEN, PACKET_BYTES_MAX, true)
    }
    const count = this.#libc.recvmmsg(this.#socket.fd, this.#base, BATCH_PACKETS_MAX, 0, 0n)
    try {
      for (let i = 0; i < count && !this.#closed; i++) {
        const slot = slotAt(i)
        const length = view.getUint32(i * HEADER_BYTES + MSG_LEN, true)
        this.#index = i
        this.#from = this.#sourceOf(slot)
        if (hasDestinations) this.#from.route = this.#routeOf(slot)
        this.#socket.receive(slabCopy(this.#bytes, slot + PACKET, length), this.#from)
      }
    } finally {
      this.#flush()
    }
    return count > 0
  }

  /**
   * Adds the first reply to the packet being handled to the batch. Sends a later one at once, if it needs its route.
   * @returns false for any other packet, which the caller has to send
   */
  reply(bytes: Uint8Array, to: Source): boolean {
    if (bytes.length > PACKET_BYTES_MAX) return false
    if (to !== this.#from) return to.route !== undefined && this.#sendAlone(bytes, to.route)
    this.#from = undefined
    const [header, slot] = [this.#index * HEADER_BYTES, slotAt(this.#index)]
    this.#bytes.set(bytes, slot + PACKET)
    this.#view.setUint32(slot + IOV_LEN, bytes.length, true)
    this.#bytes.copyWithin(HEADERS_BYTES + this.#replyCount * HEADER_BYTES, header, header + HEADER_BYTES)
    this.#replies[this.#replyCount++] = this.#index
    return true
  }

  /** Sends the pending replies and drops the rest of the batch. Call it before the descriptor is closed. */
  close(): void {
    this.#closed = true
    this.#flush()
  }

  #sendAlone(bytes: Uint8Array, route: Uint8Array): boolean {
    const [header, slot, view] = [SPARE * HEADER_BYTES, slotAt(SPARE), this.#view]
    this.#bytes.set(route, slot)
    this.#bytes.set(bytes, slot + PACKET)
    view.setUint32(slot + IOV_LEN, bytes.length, true)
    view.setUint32(header + MSG_NAMELEN, SOCKADDR_IN6_BYTES, true)
    view.setUint32(header + MSG_CONTROLLEN, view.getUint32(slot + CONTROL, true), true)
    return this.#libc.sendmmsg(this.#socket.fd, this.#base + BigInt(header), 1, 0) === 1
  }

  /** Clears the interface that the packet came through: the routing table may choose another for the reply. */
  #routeOf(slot: number): Uint8Array {
    const isIpv6 = this.#view.getUint16(slot, true) === AF_INET6
    this.#view.setUint32(slot + CONTROL + (isIpv6 ? IPI6_IFINDEX : IPI_IFINDEX), 0)
    return slabCopy(this.#bytes, slot, IOVEC)
  }

  #flush(): void {
    const count = this.#replyCount
    this.#replyCount = 0
    this.#from = undefined
    for (let done = 0; done < count;) {
      const headers = this.#base + BigInt(HEADERS_BYTES + done * HEADER_BYTES)
      const sent = this.#libc.sendmmsg(this.#socket.fd, headers, count - done, 0)
      if (sent > 0) done += sent
      else {
        const slot = slotAt(this.#replies[done++]!)
        const length = this.#view.getUint32(slot + IOV_LEN, true)
        this.#socket.send(slabCopy(this.#bytes, slot + PACKET, length), this.#sourceOf(slot))
      }
    }
  }

  /** Formats the address as `node:dgram` does. */
  #sourceOf(slot: number): Address {
    const view = this.#view
    const port = view.getUint16(slot + SIN_PORT)
    if (view.getUint16(slot, true) !== AF_INET6) return { host: this.#readIpv4(slot + SIN_ADDR), port }
    const at = slot + SIN6_ADDR
    const isMapped = view.getUint32(at + 8) === 0xffff && view.getUint32(at) === 0 && view.getUint32(at + 4) === 0
    if (isMapped && this.#socket.dualStack) return { host: this.#readIpv4(at + 12), port }
    this.#libc.inet_ntop(AF_INET6, this.#base + BigInt(at), this.#text, INET6_ADDRSTRLEN)
    const host = this.#readText()
    const scope = view.getUint32(slot + SIN6_SCOPE_ID, true)
    if (scope === 0 || this.#libc.if_indextoname(scope, this.#text) === 0n) return { host, port }
    return { host: `${host}%${this.#readText()}`, port }
  }

  #readIpv4(at: number): string {
    const bytes = this.#bytes
    return `${bytes[at]}.${bytes[at + 1]}.${bytes[at + 2]}.${bytes[at + 3]}`
  }

  #readText(): string {
    return this.#text.toString('latin1', 0, this.#text.indexOf(0))
  }

  #setPointer(at: number, target: number): void {
    this.#view.setBigUint64(at, this.#base + BigInt(target), true)
  }
}

function slotAt(index: number): number {
  return 2 * HEADERS_BYTES + index * SLOT_BYTES
}
