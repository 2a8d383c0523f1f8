/**
 * Datagrams to Unix sockets, as systemd and syslog take them. Node has no such sockets, so the system's library is asked
 * directly, where Node gives it out (`node:ffi`, since version 26) and the system is Linux.
 */
export const AF_UNIX = 1
export const SOCK_DGRAM = 2
const SOCK_CLOEXEC = 0o2000000
/** Whoever listens may be too busy to empty its queue; nobody waits here for that. */
const MSG_DONTWAIT = 0x40
/** Of struct sockaddr_un. */
const PATH_BYTES_MAX = 108

/** What is used of `node:ffi`. */
export interface SystemLibrary {
  socket(family: number, type: number, protocol: number): number
  sendto(fd: number, bytes: Uint8Array, length: bigint, flags: number, to: Uint8Array, toLength: number): bigint
  bind(fd: number, at: Uint8Array, atLength: number): number
  recv(fd: number, into: Uint8Array, length: bigint, flags: number): bigint
  close(fd: number): number
  fcntl(fd: number, command: number, argument: number): number
  /** Of a child that has ended, its id; 0 for one that has not. */
  waitpid(pid: number, status: Uint8Array, flags: number): number
}

interface Ffi {
  dlopen(path: null, functions: Record<string, { arguments: string[]; return: string }>): { functions: SystemLibrary }
}

export interface DatagramSocket {
  /** @returns false when nobody takes it now */
  send(path: string, bytes: Uint8Array): boolean
  close(): void
}

/** @throws Error when the process has no socket left */
export function openDatagrams(library: SystemLibrary): DatagramSocket {
  const fd = library.socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)
  if (fd < 0) throw new Error('no socket available')
  return {
    send(path, bytes) {
      const to = unixAddress(path)
      return Number(library.sendto(fd, bytes, BigInt(bytes.length), MSG_DONTWAIT, to, to.length)) === bytes.length
    },
    close: () => void library.close(fd),
  }
}

/** A `struct sockaddr_un`, as long as it says something. @throws Error when the path is too long */
export function unixAddress(path: string): Uint8Array {
  const abstract = path.startsWith('@')
  const name = Buffer.from(abstract ? `\0${path.slice(1)}` : `${path}\0`)
  if (name.length > PATH_BYTES_MAX) throw new Error(`the path is too long for a socket: ${path}`)
  const family = new Uint8Array(new Uint16Array([AF_UNIX]).buffer)
  return Buffer.concat([family, name])
}

/** Undefined where Node does not give it out, or the system is not Linux. */
export function systemLibrary(): SystemLibrary | undefined {
  if (process.platform !== 'linux') return undefined
  const ffi = unwarned(() => process.getBuiltinModule('node:ffi') as unknown as Ffi | undefined)
  return ffi?.dlopen(null, {
    socket: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
    sendto: { arguments: ['i32', 'buffer', 'u64', 'i32', 'buffer', 'u32'], return: 'i64' },
    bind: { arguments: ['i32', 'buffer', 'u32'], return: 'i32' },
    recv: { arguments: ['i32', 'buffer', 'u64', 'i32'], return: 'i64' },
    close: { arguments: ['i32'], return: 'i32' },
    fcntl: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
    waitpid: { arguments: ['i32', 'buffer', 'i32'], return: 'i32' },
  }).functions
}

/** Node warns that this part of it may still change, which is no news to an operator. */
function unwarned<T>(run: () => T): T {
  const { emitWarning } = process
  process.emitWarning = () => {}
  try {
    return run()
  } finally {
    process.emitWarning = emitWarning
  }
}
