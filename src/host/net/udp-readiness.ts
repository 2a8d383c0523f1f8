/**
 * Reports that a UDP socket has packets, without reading one: libuv would discard the packet's destination address.
 *
 * Node cannot watch a bare descriptor. So the socket is added to an epoll instance, which is readable whenever the
 * socket is, and that instance replaces the descriptor of a second `node:dgram` socket. libuv's read from it fails with
 * ENOTSOCK, which arrives as an `error` event on every tick while packets are queued.
 */
import type { Socket } from 'node:dgram'
import type { Libc } from './libc.ts'
import { bindSocket, closeSocket, type Handle, handleOf } from './udp-socket.ts'
import { ANY_IPV4 } from './wildcard.ts'

const O_CLOEXEC = 0o2000000
const EPOLL_CTL_ADD = 1
const EPOLLIN = 1

export interface Readiness {
  /** Emits `error` while packets are queued. Node closes it if the thread exits. */
  socket: Socket
  /** Starts and stops the events. */
  handle: Handle
}

/** Undefined if the system or this version of Node does not allow it. */
export async function watchReadiness(libc: Libc, fd: number): Promise<Readiness | undefined> {
  const socket = await bindSocket(ANY_IPV4, { address: ANY_IPV4, port: 0, exclusive: true }).catch(() => undefined)
  if (socket === undefined) return undefined
  const handle = handleOf(socket)
  handle?.recvStop()
  if (handle === undefined || !replaceWithEpoll(libc, handle.fd, fd)) return void (await closeSocket(socket))
  handle.recvStart()
  return { socket, handle }
}

function replaceWithEpoll(libc: Libc, target: number, watched: number): boolean {
  const epoll = libc.epoll_create1(O_CLOEXEC)
  if (epoll < 0) return false
  const event = Uint32Array.of(EPOLLIN, 0, 0, 0)
  const isReplaced =
    libc.epoll_ctl(epoll, EPOLL_CTL_ADD, watched, event) === 0 && libc.dup3(epoll, target, O_CLOEXEC) >= 0
  libc.close(epoll)
  return isReplaced
}
