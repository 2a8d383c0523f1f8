/**
 * Sends messages to a local socket that may be of either type, as syslog's is, without ever blocking. Uses libc through
 * `node:ffi`, on Linux only.
 */
import { constants } from 'node:os'
import { loadFfi } from '../process/ffi.ts'
import { AF_UNIX, SOCK_DGRAM, unixAddress } from './unix-datagram.ts'

const SOCK_STREAM = 1
const SOCK_NONBLOCK = 0o4000
const SOCK_CLOEXEC = 0o2000000
const MSG_NOSIGNAL = 0x4000

/**
 * `busy`: the receiver is behind. Send the same message again before any other, since a stream may have a part of it.
 */
export type SendResult = 'sent' | 'busy' | 'unreachable'

export interface UnixSender {
  /** Connects first if necessary. */
  send(message: Uint8Array): SendResult
  close(): void
}

interface Functions {
  socket(family: number, type: number, protocol: number): number
  connect(fd: number, address: Uint8Array, length: number): number
  send(fd: number, bytes: Uint8Array, length: bigint, flags: number): bigint
  close(fd: number): number
  __errno_location(): bigint
}

/**
 * @param paths tried in order, first all as datagram sockets and then as streams, as Go's log/syslog does
 * @returns undefined without `node:ffi`
 */
export function openUnixSender(paths: readonly string[]): UnixSender | undefined {
  const libc = loadFunctions()
  if (libc === undefined) return undefined
  const addresses = paths.map(unixAddress)
  let fd: number | undefined
  /** The bytes of the current message that the stream has accepted. */
  let offset = 0

  const connect = (): number | undefined => {
    for (const type of [SOCK_DGRAM, SOCK_STREAM]) {
      const socket = libc.socket(AF_UNIX, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)
      if (socket < 0) return undefined
      if (addresses.some((address) => libc.connect(socket, address, address.length) === 0)) return socket
      libc.close(socket)
    }
    return undefined
  }

  const close = (): void => {
    if (fd !== undefined) libc.close(fd)
    fd = undefined
    offset = 0
  }

  const sendOnce = (message: Uint8Array): SendResult => {
    fd ??= connect()
    if (fd === undefined) return 'unreachable'
    const rest = message.subarray(offset)
    const sent = libc.send(fd, rest, BigInt(rest.length), MSG_NOSIGNAL)
    if (sent < 0n) {
      if (libc.errno[0] === constants.errno.EAGAIN) return 'busy'
      close()
      return 'unreachable'
    }
    offset += Number(sent)
    if (offset < message.length) return 'busy'
    offset = 0
    return 'sent'
  }

  return {
    send(message) {
      const wasConnected = fd !== undefined
      const result = sendOnce(message)
      // The receiver may have restarted.
      return result === 'unreachable' && wasConnected ? sendOnce(message) : result
    },
    close,
  }
}

/** `errno` is a view of this thread's variable, so that reading it takes no further call. */
function loadFunctions(): (Functions & { errno: Int32Array }) | undefined {
  try {
    const ffi = loadFfi()
    if (ffi === undefined) return undefined
    const { functions } = ffi.dlopen<Functions>(null, {
      socket: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
      connect: { arguments: ['i32', 'buffer', 'u32'], return: 'i32' },
      send: { arguments: ['i32', 'buffer', 'u64', 'i32'], return: 'i64' },
      close: { arguments: ['i32'], return: 'i32' },
      __errno_location: { arguments: [], return: 'pointer' },
    })
    const { buffer, byteOffset } = ffi.toBuffer(functions.__errno_location(), Int32Array.BYTES_PER_ELEMENT, false)
    return { ...functions, errno: new Int32Array(buffer, byteOffset, 1) }
  } catch {
    // Node's permission model may deny the call.
    return undefined
  }
}
