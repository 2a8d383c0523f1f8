/**
 * Unix datagram sockets, as used by systemd and syslog. Node has no API for them, so libc is called directly through
 * `node:ffi` (Node 26 and later), on Linux only.
 */
import { loadFfi } from '../process/ffi.ts'

export const AF_UNIX = 1
export const SOCK_DGRAM = 2
const SOCK_CLOEXEC = 0o2000000
/** Never block on a receiver whose queue is full. */
const MSG_DONTWAIT = 0x40
/** Size of `sun_path` in struct sockaddr_un. */
const PATH_BYTES_MAX = 108

/** The libc functions called through `node:ffi`. */
export interface Libc {
  socket(family: number, type: number, protocol: number): number
  sendto(fd: number, bytes: Uint8Array, length: bigint, flags: number, to: Uint8Array, toLength: number): bigint
  bind(fd: number, at: Uint8Array, atLength: number): number
  recv(fd: number, into: Uint8Array, length: bigint, flags: number): bigint
  close(fd: number): number
  fcntl(fd: number, command: number, argument: number): number
  /** Returns the PID if the child has exited, and 0 if it has not. */
  waitpid(pid: number, status: Uint8Array, flags: number): number
}

export interface DatagramSocket {
  /** @returns false if the datagram was not accepted */
  send(path: string, bytes: Uint8Array): boolean
  close(): void
}

/** @throws Error if the socket cannot be created */
export function openDatagrams(libc: Libc): DatagramSocket {
  const fd = libc.socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)
  if (fd < 0) throw new Error('failed to create a Unix datagram socket')
  return {
    send(path, bytes) {
      const to = unixAddress(path)
      return Number(libc.sendto(fd, bytes, BigInt(bytes.length), MSG_DONTWAIT, to, to.length)) === bytes.length
    },
    close: () => void libc.close(fd),
  }
}

/** Builds a `struct sockaddr_un` without trailing padding. @throws Error if the path is too long */
export function unixAddress(path: string): Uint8Array {
  const abstract = path.startsWith('@')
  const name = Buffer.from(abstract ? `\0${path.slice(1)}` : `${path}\0`)
  if (name.length > PATH_BYTES_MAX) throw new Error(`Unix socket path is too long: ${path}`)
  const family = new Uint8Array(new Uint16Array([AF_UNIX]).buffer)
  return Buffer.concat([family, name])
}

/** Returns undefined if `node:ffi` is unavailable or the platform is not Linux. */
export function loadLibc(): Libc | undefined {
  try {
    return loadFfi()?.dlopen<Libc>(null, {
      socket: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
      sendto: { arguments: ['i32', 'buffer', 'u64', 'i32', 'buffer', 'u32'], return: 'i64' },
      bind: { arguments: ['i32', 'buffer', 'u32'], return: 'i32' },
      recv: { arguments: ['i32', 'buffer', 'u64', 'i32'], return: 'i64' },
      close: { arguments: ['i32'], return: 'i32' },
      fcntl: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
      waitpid: { arguments: ['i32', 'buffer', 'i32'], return: 'i32' },
    }).functions
  } catch {
    // Node's permission model may deny the call.
    return undefined
  }
}
