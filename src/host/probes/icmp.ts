/**
 * Sends one ICMP echo request. Each has its own connected socket: in a shared one, the requests that wait for the ARP
 * replies of dead hosts would fill the send buffer, and delay those to live hosts.
 */
import { randomBytes, randomInt } from 'node:crypto'
import type { Socket } from 'node:dgram'
import { isIPv4, SocketAddress } from 'node:net'
import { messageOf } from '../../base/message-of.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { type Echo, encodeEchoRequest, isEchoReply } from '../../wire/icmp.ts'
import { openIcmpSocket } from '../net/icmp-socket.ts'
import { Restriction } from './restriction.ts'

const PAYLOAD_BYTES = 24
/** Node connects to no port 0. */
const PORT = 1
/** The errors of sending that are about the target. EINVAL is that of a blackhole route. */
const UNREACHABLE: ReadonlySet<unknown> = new Set(['ENETUNREACH', 'EHOSTUNREACH', 'EHOSTDOWN', 'EINVAL'])

const critical = (error: unknown): ProbeResult => ({ status: 'critical', output: messageOf(error) })
const unable = (error: unknown): ProbeResult => ({ ...critical(error), refused: true, unable: true })

export async function probeIcmp(
  { address, timeout, networks }: Probe & { kind: 'icmp' },
  signal: AbortSignal,
): Promise<ProbeResult> {
  const restriction = new Restriction(networks)
  const ended = new AbortController()
  const timer = setTimeout(() => ended.abort(new Error(`ping ${address}: i/o timeout`)), timeout)
  const stop = () => ended.abort(new Error('abandoned'))
  signal.addEventListener('abort', stop, { once: true })
  if (signal.aborted) stop()
  try {
    return await restriction.addressesOf(address, ended.signal).then(
      (found) => ping(found.find((each) => isIPv4(each)) ?? found[0]!, ended.signal),
      // An agent that cannot ping has no say, even about a name that it cannot resolve.
      (error) => withSocket(4, async () => restriction.explain(address, critical(error))),
    )
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', stop)
  }
}

async function withSocket(family: 4 | 6, use: (socket: Socket) => Promise<ProbeResult>): Promise<ProbeResult> {
  let socket: Socket | undefined
  try {
    socket = await openIcmpSocket(family)
    return await use(socket)
  } catch (error) {
    return UNREACHABLE.has((error as NodeJS.ErrnoException).code) ? critical(error) : unable(error)
  } finally {
    socket?.close()
  }
}

function ping(address: string, signal: AbortSignal): Promise<ProbeResult> {
  // An IPv4-mapped address is reached by IPv4.
  const target = address.replace(/^::ffff:(?=\d+\.)/i, '')
  const family = isIPv4(target) ? 4 : 6
  const echo: Echo = { family, sequence: randomInt(0x10000), payload: randomBytes(PAYLOAD_BYTES) }
  return withSocket(family, (socket) => exchange(socket, target, echo, signal))
}

/** @throws the system error if the request cannot be sent */
function exchange(socket: Socket, target: string, echo: Echo, signal: AbortSignal): Promise<ProbeResult> {
  return new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => resolve(critical(signal.reason)), { once: true })
    if (signal.aborted) return resolve(critical(signal.reason))
    // An ICMP error, such as "destination unreachable".
    socket.on('error', (error) => resolve(critical(error)))
    socket.connect(PORT, target, (error?: Error) => {
      if (error !== undefined) return reject(error)
      // The socket may be closed by now.
      if (signal.aborted) return
      const source = canonical(target, echo.family)
      const sentAt = performance.now()
      socket.on('message', (packet, from) => {
        if (isEchoReply(packet, echo) && canonical(from.address, echo.family) === source)
          resolve({ status: 'passing', output: '', rttMs: performance.now() - sentAt })
      })
      socket.send(encodeEchoRequest(echo), (failure) => failure && reject(failure))
    })
  })
}

function canonical(address: string, family: 4 | 6): string {
  return family === 4 ? address : new SocketAddress({ address: address.split('%', 1)[0], family: 'ipv6' }).address
}
