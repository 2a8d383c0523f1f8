/**
 * Lets a listener accept many connections per event loop tick. libuv accepts only one, so on a busy server a crowd
 * waits in the kernel's queue for seconds, and with it any connection that should come first.
 *
 * Further listeners on duplicates of the descriptor each accept one more, and pass it to the first. Without `node:ffi`
 * there are none. They cost descriptors and system calls, so they exist only while connections meet a busy thread.
 */

import { close } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'
import { descriptorLimit, isReserved } from '../process/descriptors.ts'
import { threadScheduler } from '../scheduler.ts'
import { BACKLOG } from './bind.ts'
import { duplicateDescriptor } from './libc.ts'
import { handleOf } from './listener-handle.ts'

export const ACCEPTS_PER_TICK = 16
/** The same for a listener whose backlog holds up other work. */
export const URGENT_ACCEPTS_PER_TICK = 64
/** With a lower limit, the crowd itself needs those descriptors. */
export const URGENT_DESCRIPTORS_MIN = 4_096
/** How many connections in a row must find the thread busy. */
const BUSY_ACCEPTS = 4
/** So many full ticks in a row are a backlog, and not a few connections that have arrived together. */
const FULL_TICKS = 3
/** The further listeners are closed once that has not happened for so long. */
const LINGER_MS = 10_000

/**
 * @param onBacklog see `StreamLimits`. With it, a backlog counts as a busy thread.
 * @returns a function that closes the further listeners, which must precede `server.close`
 */
export function acceptInBatches(
  server: Server,
  lingerMs = LINGER_MS,
  onBacklog?: (exists: boolean) => void,
): () => void {
  let others: Server[] = []
  let linger: Timer | undefined
  let busyAccepts = 0
  const stop = () => {
    clearTimeout(linger)
    linger = undefined
    busyAccepts = 0
    for (const other of others.splice(0)) other.close()
  }
  const hasBacklog = onBacklog && watchBacklog(server, () => 1 + others.length, onBacklog)
  server.prependListener('connection', () => {
    const isUrgent = hasBacklog !== undefined && descriptorLimit() >= URGENT_DESCRIPTORS_MIN
    busyAccepts = threadScheduler.hasTasks || (isUrgent && hasBacklog()) ? busyAccepts + 1 : 0
    if (busyAccepts < BUSY_ACCEPTS) return
    if (linger === undefined) others = duplicateListeners(server, isUrgent ? URGENT_ACCEPTS_PER_TICK : ACCEPTS_PER_TICK)
    linger = linger?.refresh() ?? setTimeout(stop, lingerMs).unref()
  })
  return stop
}

/** There is a backlog while every tick accepts as many connections as it can. @returns whether there is one now */
function watchBacklog(server: Server, acceptsMax: () => number, onChange: (exists: boolean) => void): () => boolean {
  /** In this tick; undefined while ticks are not counted. */
  let accepts: number | undefined
  let capacity = 0
  let fullTicks = 0
  const exists = () => fullTicks >= FULL_TICKS
  function endTick(): void {
    const existed = exists()
    fullTicks = accepts! >= capacity ? fullTicks + 1 : 0
    accepts = fullTicks === 0 ? undefined : 0
    capacity = acceptsMax()
    if (accepts !== undefined) setImmediate(endTick)
    if (exists() !== existed) onChange(!existed)
  }
  server.on('connection', () => {
    if (accepts === undefined) {
      capacity = acceptsMax()
      setImmediate(endTick)
    }
    accepts = (accepts ?? 0) + 1
  })
  return exists
}

function duplicateListeners(server: Server, acceptsPerTick: number): Server[] {
  const handle = handleOf(server)
  const others: Server[] = []
  while (typeof handle?.onconnection === 'function' && others.length < acceptsPerTick - 1) {
    const fd = duplicateDescriptor(handle.fd)
    if (fd === undefined) break
    if (isReserved(fd, 'client')) {
      close(fd, () => {})
      break
    }
    // Listening again sets the backlog of the shared socket.
    const other = createServer()
      .on('error', () => {})
      .listen({ fd }, BACKLOG)
    const otherHandle = handleOf(other)
    if (otherHandle === null) break
    otherHandle.onconnection = (error, client) => handle.onconnection(error, client)
    others.push(other)
  }
  return others
}
