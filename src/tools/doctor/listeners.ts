/** Finds in Linux's table of sockets where else on this machine something listens at a port. It contacts nothing. */
import { readFileSync } from 'node:fs'
import { endianness } from 'node:os'
import { attempt } from '../../base/attempt.ts'

const LISTENING = /^ *\d+: ([0-9A-F]{8}):([0-9A-F]{4}) \S+ 0A /gm

/** @returns the listeners at the same port of other IPv4 addresses, as `ip:port`; none on other systems */
export function otherListeners(
  address: string,
  table = attempt(() => readFileSync('/proc/net/tcp', 'latin1')),
): string[] {
  const port = Number(/:(\d+)$/.exec(address)?.[1])
  return [...(table ?? '').matchAll(LISTENING)].flatMap(([, hexHost, hexPort]) => {
    if (Number.parseInt(hexPort!, 16) !== port) return []
    const bytes = Buffer.from(hexHost!, 'hex')
    const host = (endianness() === 'LE' ? bytes.reverse() : bytes).join('.')
    return host === '0.0.0.0' || address.endsWith(`${host}:${port}`) ? [] : `${host}:${port}`
  })
}
