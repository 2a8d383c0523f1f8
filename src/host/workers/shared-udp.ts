/**
 * Lets worker threads serve a UDP port of the main thread. Each worker reads from its own duplicate of the descriptor,
 * so there is one socket with one queue: any free thread takes the next packet, whatever its source, and a worker that
 * exits leaves the queue to the others. `reusePort` would instead give each worker a queue of its own, chosen by source
 * address, and would need the privilege to bind again.
 *
 * A worker that closes its port loses no packets. One that is terminated while it reads loses the rest of that round
 * of reads. The address stays bound until the main thread and all workers have closed their ports.
 */

import { fstatSync } from 'node:fs'
import type { UdpPort } from '../host.ts'
import { duplicateDescriptor, loadLibc } from '../net/libc.ts'
import { adoptUdp, descriptorOf, type UdpDescriptor, type UdpReceiver } from '../net/udp.ts'

const SOL_SOCKET = 1
const SO_REUSEADDR = 2

/** Names a socket of this process. It can be cloned, and owns nothing: one that is never opened needs no cleanup. */
export interface SharedUdp extends UdpDescriptor {
  /** Tells the socket from a later one with the same descriptor. */
  inode: bigint
}

/** For the main thread. Undefined if the port is closed, or the platform cannot share it. */
export function shareUdp(port: UdpPort): SharedUdp | undefined {
  const descriptor = descriptorOf(port)
  if (descriptor === undefined || loadLibc() === undefined) return undefined
  return { ...descriptor, inode: fstatSync(descriptor.fd, { bigint: true }).ino }
}

/**
 * For a worker thread. Node closes the port if the worker exits first. Rejects if the main thread has closed its own,
 * or the process is out of descriptors.
 */
export async function openSharedUdp(shared: SharedUdp, receive: UdpReceiver): Promise<UdpPort> {
  const libc = loadLibc()
  if (libc === undefined) throw new Error('failed to open shared UDP socket: node:ffi is unavailable in this thread')
  const fd = duplicateDescriptor(shared.fd)
  if (fd === undefined)
    throw new Error('failed to open shared UDP socket: it is closed, or there are too many open files')
  try {
    const found = fstatSync(fd, { bigint: true })
    if (!found.isSocket() || found.ino !== shared.inode)
      throw new Error('failed to open shared UDP socket: it is closed')
    const opening = adoptUdp({ fd, host: shared.host }, receive)
    // libuv has just set SO_REUSEADDR, with which another process that sets it too could bind the address.
    libc.setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, Int32Array.of(0), Int32Array.BYTES_PER_ELEMENT)
    return await opening
  } catch (error) {
    libc.close(fd)
    throw error
  }
}
