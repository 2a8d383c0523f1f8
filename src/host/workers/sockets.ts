/**
 * Moves accepted TCP connections to a worker thread, as duplicates of their descriptors. Node's own transfer of a
 * socket makes a duplicate that child processes inherit, so a script check could read it, and would keep it from
 * closing.
 */
import { closeSync } from 'node:fs'
import { Socket } from 'node:net'
import { duplicateDescriptor } from '../net/libc.ts'
import { unmapPeer } from '../net/wildcard.ts'
import { descriptorOfSocket, isReserved } from '../process/descriptors.ts'

/** A connection on its way to a worker. IDs count up from 1. */
export interface DetachedSocket {
  id: number
  fd: number
}

/** The main thread's side, for one worker. */
export class SocketSender {
  /** Shared with the worker: the ID of the last socket that it has adopted, which wraps around. */
  readonly adopted = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  #inTransit: DetachedSocket[] = []
  #lastId = 0

  /**
   * Closes this thread's end. The worker must get the results in order.
   * @param socket nothing must have been read from it
   * @returns undefined, and leaves the socket alone, if descriptors are running out
   */
  detach(socket: Socket): DetachedSocket | undefined {
    const fd = duplicateDescriptor(descriptorOfSocket(socket) ?? -1)
    if (fd === undefined) return undefined
    // The listener's own check does not see the shortage, since each accept reuses the descriptor that is freed here.
    if (isReserved(fd, 'client')) return void closeSync(fd)
    socket.destroy()
    this.#forgetAdopted()
    const detached = { id: ++this.#lastId, fd }
    this.#inTransit.push(detached)
    return detached
  }

  /** Call once the worker has exited: closes the sockets that it has not adopted. */
  close(): void {
    this.#forgetAdopted()
    for (const { fd } of this.#inTransit.splice(0)) closeSync(fd)
  }

  #forgetAdopted(): void {
    const waiting = (this.#lastId - Atomics.load(this.adopted, 0)) | 0
    this.#inTransit.splice(0, this.#inTransit.length - waiting)
  }
}

/** The worker's side. The socket keeps its TCP options. */
export function adoptSocket({ id, fd }: DetachedSocket, adopted: Int32Array): Socket {
  // Recorded first: if the thread is terminated in between, a leak is better than closing a descriptor twice.
  Atomics.store(adopted, 0, id)
  return unmapPeer(new Socket({ fd, allowHalfOpen: true, readable: true, writable: true }))
}
