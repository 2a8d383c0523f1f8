/**
 * Lists a process's sockets from Linux's /proc. The list is empty on other systems and for a process that has exited.
 */
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'

export interface SocketInfo {
  fd: number
  inode: string
  /** 0 for a Unix socket, and for a TCP connection that the kernel has already dropped. */
  localPort: number
  /** `abandoned`: the peer has closed or reset it. A peer that has only stopped sending is still `connected`. */
  state: 'connected' | 'abandoned' | 'other'
  description: string
}

interface TcpRow {
  local: string
  remote: string
  state: string
  inode: string
}

/** The standard streams and the report pipe are inherited from the test, which may be in another network namespace. */
const INHERITED_FD_MAX = 3
const LISTEN = '0A'
const CLOSE_WAIT = '08'
/** The inode of a socket that no process holds any more. */
const NO_INODE = '0'
/** The tables of sockets other than TCP, with the column of the inode. */
const OTHER_TABLES = { udp: 9, udp6: 9, netlink: 9, unix: 6 }

/** Where this is false, an empty list does not show that a process has no clients. */
export const SOCKETS_ARE_LISTED = existsSync('/proc/self/net/tcp')

export function socketsOf(pid: number): SocketInfo[] {
  const held = orElse(() => readdirSync(`/proc/${pid}/fd`), []).flatMap((fd) => {
    const [, inode] = /^socket:\[(\d+)\]$/.exec(orElse(() => readlinkSync(`/proc/${pid}/fd/${fd}`), '')) ?? []
    return inode === undefined || Number(fd) <= INHERITED_FD_MAX ? [] : [{ fd: Number(fd), inode }]
  })
  const tcp = [...table(pid, 'tcp'), ...table(pid, 'tcp6')].map(
    (row): TcpRow => ({ local: address(row[1]!), remote: address(row[2]!), state: row[3]!, inode: row[9]! }),
  )
  const byInode = new Map(tcp.map((row) => [row.inode, row]))
  const owned = new Set(tcp.filter(({ inode }) => inode !== NO_INODE).map((row) => `${row.local} ${row.remote}`))
  const others = new Set(
    Object.entries(OTHER_TABLES).flatMap(([name, column]) => table(pid, name).map((row) => row[column])),
  )
  return held.map(({ fd, inode }): SocketInfo => {
    const row = byInode.get(inode)
    if (row === undefined) {
      const state = others.has(inode) ? 'other' : 'abandoned'
      return { fd, inode, localPort: 0, state, description: `fd ${fd}, closed by both sides or reset` }
    }
    const peerHasClosed = row.state === CLOSE_WAIT && !owned.has(`${row.remote} ${row.local}`)
    const state = row.state === LISTEN ? 'other' : peerHasClosed ? 'abandoned' : 'connected'
    const localPort = portOf(row.local)
    return { fd, inode, localPort, state, description: `fd ${fd}, port ${localPort} to port ${portOf(row.remote)}` }
  })
}

/** True after SIGSTOP. */
export function isFrozen(pid: number): boolean {
  return /^State:\s+T/m.test(orElse(() => readFileSync(`/proc/${pid}/status`, 'utf8'), ''))
}

function table(pid: number, name: string): string[][] {
  const text = orElse(() => readFileSync(`/proc/${pid}/net/${name}`, 'utf8'), '')
  return text
    .split('\n')
    .slice(1, -1)
    .map((line) => line.trim().split(/\s+/))
}

/** Strips the prefix of an IPv4-mapped address, so that both ends of a connection match. */
function address(hex: string): string {
  return hex.replace(/^0{16}FFFF0000/, '')
}

function portOf(hex: string): number {
  return Number.parseInt(hex.slice(-4), 16)
}

function orElse<T>(read: () => T, fallback: T): T {
  try {
    return read()
  } catch {
    return fallback
  }
}
