/**
 * Looks behind a program that forwards a container's port. It accepts every connection, and closes it without any data
 * if nothing listens in the container.
 */
import type { Duplex } from 'node:stream'
import { codeOf } from '../../base/errno.ts'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { dialTcp } from '../net/dial.ts'
import { dialTarget } from './errors.ts'

/** A forwarder needs a few milliseconds on an idle machine. */
const WAIT_MS: Millis = 500

/**
 * @param socket a new connection to the forwarder
 * @param forwarded the value of `FORWARDED_META`. An address must refuse a connection too, which spares a program that
 *   closes connections at once itself
 */
export async function leadsNowhere(socket: Duplex, forwarded: string, signal: AbortSignal): Promise<boolean> {
  if (!(await briefly(signal, (stop) => closesSilently(socket, stop)))) return false
  return forwarded === 'true' || briefly(signal, (stop) => refuses(forwarded, stop))
}

async function briefly(signal: AbortSignal, run: (stop: AbortSignal) => Promise<boolean>): Promise<boolean> {
  if (signal.aborted) return false
  const controller = new AbortController()
  const stop = () => controller.abort()
  const timer = setTimeout(stop, WAIT_MS)
  signal.addEventListener('abort', stop, { once: true })
  try {
    return await run(controller.signal)
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', stop)
  }
}

function closesSilently(socket: Duplex, stop: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    if (socket.destroyed) resolve(true)
    for (const event of ['end', 'error', 'close']) socket.on(event, () => resolve(true))
    socket.on('data', () => resolve(false)).resume()
    stop.addEventListener('abort', () => resolve(false), { once: true })
  })
}

async function refuses(address: string, stop: AbortSignal): Promise<boolean> {
  try {
    const socket = await dialTcp(await dialTarget('tcp', address), WAIT_MS, stop)
    socket.destroy()
    return false
  } catch (error) {
    return codeOf(error) === 'ECONNREFUSED'
  }
}
