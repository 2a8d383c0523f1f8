/**
 * TCP connections to where users point, by every way that leads there: a name's addresses are tried in the order of the
 * system's resolver, those of the other family soon beside the first (RFC 8305), as Go's `net.Dialer` does it. Node's own
 * client asks the resolver to leave IPv6 out where only the loopback interface has it, and so misses services on ::1.
 */
import { lookup } from 'node:dns/promises'
import { connect, isIP, type Socket } from 'node:net'
import type { Millis } from '../../base/units.ts'
import { lookUp } from './lookup.ts'

/** The first family's lead over the other. */
const HEAD_START_MS = 300
/** What each of several addresses gets at least, however little time there is. */
const ATTEMPT_MS_MIN = 2_000
const PORT_MAX = 65535
/** An empty host is this machine. */
const HERE = '127.0.0.1'
/** Four numbers of which one begins with a zero: octal to some, decimal to others, so an address to nobody. */
const AMBIGUOUS = /^(?=.*(?:^|\.)0\d)\d+(?:\.\d+){3}$/

export interface DialTarget {
  host: string
  port: number
}

/**
 * @param patience how long all attempts may take; the caller ends them by `signal`
 * @throws the system's error for the first address, or the resolver's
 */
export async function dialTcp(
  { host, port }: DialTarget,
  patience: Millis,
  signal: AbortSignal,
  resolve: (name: string) => Promise<string[]> = addressesOf,
): Promise<Socket> {
  if (port > PORT_MAX) throw new Error(`dial tcp: address ${port}: invalid port`)
  if (host === '') {
    return connectTo(HERE, port, signal).catch((error: Error) => {
      // Told as it was asked for.
      throw 'address' in error ? Object.assign(error, { address: '' }) : error
    })
  }
  if (isIP(host) !== 0) return connectTo(host, port, signal)
  const addresses = await resolve(host)
  signal.throwIfAborted()
  const family = isIP(addresses[0]!)
  const first = addresses.filter((address) => isIP(address) === family)
  const others = addresses.filter((address) => isIP(address) !== family)
  if (others.length === 0) return inTurn(first, port, patience, signal)
  return sideBySide(
    (stop) => inTurn(first, port, patience, stop),
    (stop) => inTurn(others, port, patience, stop),
    signal,
  )
}

/** @throws ENOTFOUND and other errors of the resolver, with `syscall` "getaddrinfo" */
export async function addressesOf(name: string): Promise<string[]> {
  const ask = async (asked: string) => (await lookup(asked, { all: true, order: 'verbatim' })).map((one) => one.address)
  try {
    if (AMBIGUOUS.test(name)) throw Object.assign(new Error(`${name} is not a host name`), { code: 'ENOTFOUND' })
    return await lookUp(name, ask)
  } catch (error) {
    throw Object.assign(error as Error, { syscall: 'getaddrinfo', hostname: name })
  }
}

async function inTurn(addresses: string[], port: number, patience: Millis, signal: AbortSignal): Promise<Socket> {
  let first: unknown
  const until = performance.now() + patience
  for (const [i, address] of addresses.entries()) {
    const left = addresses.length - i
    const share = Math.max((until - performance.now()) / left, ATTEMPT_MS_MIN)
    try {
      return await connectTo(address, port, signal, left === 1 ? undefined : share)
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
    // Node leaves out the port 0.
    const failed = (error: Error) => fail(Object.assign(error, { port }))
    const late = () => fail(Object.assign(new Error('i/o timeout'), { syscall: 'connect', address: host, port }))
    const stop = () => fail(signal.reason)
    const timer = limit === undefined ? undefined : setTimeout(late, limit)
    const end = () => {
      clearTimeout(timer)
      signal.removeEventListener('abort', stop)
      socket.off('error', failed)
      socket.off('connect', connected)
      // Whatever is said of a connection that nobody wants any more.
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

/** The first that succeeds; the second begins once the first has failed, or has had its time. */
function sideBySide(first: Attempt, second: Attempt, signal: AbortSignal): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const over = new AbortController()
    const either = AbortSignal.any([signal, over.signal])
    let firstError: unknown
    let running = 0
    let begun = false
    const run = (attempt: Attempt) => {
      running += 1
      attempt(either).then(
        (socket) => {
          if (over.signal.aborted) return void socket.destroy()
          clearTimeout(timer)
          over.abort()
          resolve(socket)
        },
        (error: unknown) => {
          running -= 1
          firstError ??= error
          if (!begun) begin()
          if (running === 0) reject(firstError)
        },
      )
    }
    const begin = () => {
      if (begun) return
      begun = true
      clearTimeout(timer)
      if (!either.aborted) run(second)
    }
    const timer = setTimeout(begin, HEAD_START_MS)
    run(first)
  })
}
