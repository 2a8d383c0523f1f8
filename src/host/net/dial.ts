/**
 * Dials TCP connections to user-configured targets like Go's `net.Dialer`: a name's addresses are tried in resolver
 * order, and the other address family is raced after a short delay (Happy Eyeballs, RFC 8305). Node's own client omits
 * IPv6 addresses if only the loopback interface has IPv6, and so misses services on ::1.
 */
import { once } from 'node:events'
import { connect, isIP, type Socket } from 'node:net'
import { codeOf } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { PORT_MAX } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { isLinux } from '../process/platform/os.ts'
import { untilAborted } from '../sleep.ts'
import { lookUp } from './lookup.ts'
import { resolveName } from './resolver.ts'

/** Delay before the second address family is tried. */
const HEAD_START_MS = 300
/** Minimum timeout per address when the total is split among several. */
const ATTEMPT_MS_MIN = 2_000
/** An empty host means localhost. */
export const LOOPBACK = '127.0.0.1'
/** A dotted quad with a leading zero: octal to some parsers and decimal to others, so it is rejected. */
const AMBIGUOUS = /^(?=.*(?:^|\.)0\d)\d+(?:\.\d+){3}$/

export interface DialTarget {
  host: string
  port: number
}

/**
 * @param timeoutMs total time to split among the attempts; the caller enforces it through `signal`
 * @throws the system error for the first address, or the resolver's error
 */
export async function dialTcp(
  { host, port }: DialTarget,
  timeoutMs: Millis,
  signal: AbortSignal,
  resolve: (name: string) => Promise<string[]> = resolveHost,
): Promise<Socket> {
  validatePort(port)
  if (host === '') {
    return connectTo(LOOPBACK, port, signal).catch((error: Error) => {
      // Report the address as the caller specified it.
      throw 'address' in error ? Object.assign(error, { address: '' }) : error
    })
  }
  if (isIP(host) !== 0) return connectTo(host, port, signal)
  return dialAddresses(await resolvedInTime(host, resolve(host), signal), port, timeoutMs, signal)
}

/** @throws the lookup's error; after an abort, its reason as such an error, so that a silent resolver is named */
export function resolvedInTime(name: string, lookup: Promise<string[]>, signal: AbortSignal): Promise<string[]> {
  return untilAborted(lookup, signal).catch((error: unknown) => {
    if (error !== signal.reason) throw error
    throw Object.assign(new Error(messageOf(error), { cause: error }), {
      code: codeOf(error),
      syscall: 'getaddrinfo',
      hostname: name,
    })
  })
}

/**
 * @param path as in Go, a leading "@" stands for Linux's abstract namespace
 * @throws the system error, or an AbortError
 */
export async function dialUnix(path: string, signal: AbortSignal): Promise<Socket> {
  // Node would dial a TCP port instead.
  if (path === '') throw Object.assign(new Error('missing address'), { syscall: 'connect' })
  const isAbstract = path.startsWith('@') && isLinux
  const socket = connect({ path: isAbstract ? `\0${path.slice(1)}` : path }).on('error', () => {})
  try {
    await once(socket, 'connect', { signal })
    return socket
  } catch (error) {
    socket.destroy()
    // Report the address as the caller specified it.
    throw Object.assign(error as Error, { address: path })
  }
}

function validatePort(port: number): void {
  if (port > PORT_MAX) throw new Error(`dial tcp: address ${port}: invalid port`)
}

/** `dialTcp` for a resolved host. @param addresses at least one IP address */
export async function dialAddresses(
  addresses: string[],
  port: number,
  timeoutMs: Millis,
  signal: AbortSignal,
): Promise<Socket> {
  validatePort(port)
  const family = isIP(addresses[0]!)
  const first = addresses.filter((address) => isIP(address) === family)
  const others = addresses.filter((address) => isIP(address) !== family)
  if (others.length === 0) return dialSerial(first, port, timeoutMs, signal)
  return dialParallel(
    (stop) => dialSerial(first, port, timeoutMs, stop),
    (stop) => dialSerial(others, port, timeoutMs, stop),
    signal,
  )
}

/**
 * @param signal withdraws the lookup, if it has no thread yet and no other caller
 * @throws ENOTFOUND and other resolver errors, with `syscall` "getaddrinfo"
 */
export async function resolveHost(name: string, signal?: AbortSignal): Promise<string[]> {
  try {
    if (AMBIGUOUS.test(name)) throw Object.assign(new Error(`${name} is not a host name`), { code: 'ENOTFOUND' })
    return await lookUp(name, () => resolveName(name, signal))
  } catch (error) {
    throw Object.assign(error as Error, { syscall: 'getaddrinfo', hostname: name })
  }
}

async function dialSerial(addresses: string[], port: number, timeoutMs: Millis, signal: AbortSignal): Promise<Socket> {
  let first: unknown
  const deadline = performance.now() + timeoutMs
  for (const [i, address] of addresses.entries()) {
    const remaining = addresses.length - i
    const share = Math.max((deadline - performance.now()) / remaining, ATTEMPT_MS_MIN)
    try {
      return await connectTo(address, port, signal, remaining === 1 ? undefined : share)
    } catch (error) {
      signal.throwIfAborted()
      first ??= error
    }
  }
  throw first
}

function connectTo(host: string, port: number, signal: AbortSignal, limit?: Millis): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port })
    const fail = (error: unknown) => {
      end()
      socket.destroy()
      reject(error)
    }
    // Node omits the port from the error if it is 0.
    const failed = (error: Error) => fail(Object.assign(error, { port }))
    const timedOut = () => fail(Object.assign(new Error('i/o timeout'), { syscall: 'connect', address: host, port }))
    const stop = () => fail(signal.reason)
    const timer = limit === undefined ? undefined : setTimeout(timedOut, limit)
    const end = () => {
      clearTimeout(timer)
      signal.removeEventListener('abort', stop)
      socket.off('error', failed)
      socket.off('connect', connected)
      // Ignore errors that arrive after the attempt has ended.
      socket.on('error', () => {})
    }
    const connected = () => {
      end()
      resolve(socket)
    }
    signal.addEventListener('abort', stop, { once: true })
    socket.on('error', failed)
    socket.on('connect', connected)
    if (signal.aborted) stop()
  })
}

type Attempt = (signal: AbortSignal) => Promise<Socket>

/** Resolves with the first attempt that succeeds. The second starts when the first fails or its head start expires. */
function dialParallel(first: Attempt, second: Attempt, signal: AbortSignal): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const settled = new AbortController()
    const either = AbortSignal.any([signal, settled.signal])
    let firstError: unknown
    let running = 0
    let fallbackStarted = false
    const run = (attempt: Attempt) => {
      running += 1
      attempt(either).then(
        (socket) => {
          if (settled.signal.aborted) return void socket.destroy()
          clearTimeout(timer)
          settled.abort()
          resolve(socket)
        },
        (error: unknown) => {
          running -= 1
          firstError ??= error
          if (!fallbackStarted) startFallback()
          if (running === 0) reject(firstError)
        },
      )
    }
    const startFallback = () => {
      if (fallbackStarted) return
      fallbackStarted = true
      clearTimeout(timer)
      if (!either.aborted) run(second)
    }
    const timer = setTimeout(startFallback, HEAD_START_MS)
    run(first)
  })
}
