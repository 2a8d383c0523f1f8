/**
 * Opens ICMP sockets, which Node has no API for: Linux's unprivileged ping socket, or else a raw one. `node:dgram`
 * refuses to adopt a raw socket, so the descriptor replaces that of a UDP socket.
 */
import type { Socket } from 'node:dgram'
import { LIBC_REQUIREMENT, loadLibc } from './libc.ts'
import { bindSocket, handleOf } from './udp-socket.ts'

const FAMILIES = { 4: { domain: 2, protocol: 1, any: '0.0.0.0' }, 6: { domain: 10, protocol: 58, any: '::' } }
const SOCK_DGRAM = 2
const SOCK_RAW = 3
const SOCK_NONBLOCK = 0o4000
const CLOEXEC = 0o2000000

const UNSUPPORTED = `ICMP needs ${LIBC_REQUIREMENT}: add a checker that has them`
const NOT_PERMITTED =
  "ICMP sockets are not permitted: add the agent's group to the sysctl net.ipv4.ping_group_range, or give it CAP_NET_RAW"

/** Ports mean nothing to the socket. @throws Error with the cause and, if there is one, the remedy */
export async function openIcmpSocket(family: 4 | 6): Promise<Socket> {
  const libc = loadLibc()
  if (libc === undefined) throw new Error(UNSUPPORTED)
  const { domain, protocol, any } = FAMILIES[family]
  // Unlike the calls below, this one reports its cause, such as too many open files, or a kernel without IPv6.
  const socket = await bindSocket(any, { address: any, port: 0, exclusive: true })
  const open = (type: number) => libc.socket(domain, type | SOCK_NONBLOCK | CLOEXEC, protocol)
  let fd = open(SOCK_DGRAM)
  if (fd < 0) fd = open(SOCK_RAW)
  const handle = handleOf(socket)
  handle?.recvStop()
  const isReplaced = fd >= 0 && handle !== undefined && libc.dup3(fd, handle.fd, CLOEXEC) >= 0
  if (fd >= 0) libc.close(fd)
  if (!isReplaced) {
    socket.close()
    throw new Error(fd < 0 ? NOT_PERMITTED : UNSUPPORTED)
  }
  handle.recvStart()
  return socket
}
