/**
 * TCP checks (connect, with an optional TLS handshake) and UDP checks (send a datagram that is not refused). Source:
 * Consul's agent/checks/check.go (CheckTCP, CheckUDP).
 */
import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { systemErrorMessage } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { type DialTarget, dialTcp, LOOPBACK, resolvedInTime, resolveHost } from '../net/dial.ts'
import { dialTls } from '../tls/tls.ts'
import { dialErrorText, dialTarget, errorFields, handshakeErrorText } from './errors.ts'
import { leadsNowhere } from './forwarded-port.ts'
import type { Restriction } from './restriction.ts'

type TcpProbe = Probe & { kind: 'tcp' }
type UdpProbe = Probe & { kind: 'udp' }

export async function probeTcp(
  { address, tls, timeout, forwarded }: TcpProbe,
  signal: AbortSignal,
  restriction?: Restriction,
): Promise<ProbeResult> {
  const critical = (output: string): ProbeResult => ({ status: 'critical', output })
  let target: DialTarget
  try {
    target = await dialTarget('tcp', address)
  } catch (error) {
    return critical(messageOf(error))
  }
  const controller = new AbortController()
  const timer = setTimeout(() => controller.abort(new Error('i/o timeout')), timeout)
  const stop = () => controller.abort(new Error('abandoned'))
  signal.addEventListener('abort', stop, { once: true })
  if (signal.aborted) stop()
  try {
    const dialled: Promise<Duplex> =
      restriction?.connect(target, { tls, protocol: '', timeoutMs: timeout, signal: controller.signal }) ??
      (tls === null
        ? dialTcp(target, timeout, controller.signal)
        : dialTls({ ...target, ...tls, protocol: '' }, timeout, controller.signal))
    const socket = await dialled
    const isDead = forwarded !== undefined && tls === null && (await leadsNowhere(socket, forwarded, controller.signal))
    socket.destroy()
    if (isDead) return critical(`TCP connect ${address}: closed at once, so nothing listens behind the forwarded port`)
    return { status: 'passing', output: `${tls === null ? 'TCP' : 'TCP+TLS'} connect ${address}: Success` }
  } catch (error) {
    const { syscall } = errorFields(error)
    const isDial = syscall === 'connect' || syscall === 'getaddrinfo' || error === controller.signal.reason
    return critical(isDial ? dialErrorText('tcp', address, error) : handshakeErrorText(error))
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', stop)
  }
}

/** No response within the timeout counts as passing, because a closed port would have caused an ICMP error. */
export async function probeUdp(
  { address, timeout }: UdpProbe,
  signal: AbortSignal,
  restriction?: Restriction,
): Promise<ProbeResult> {
  const critical = (output: string): ProbeResult => ({ status: 'critical', output })
  let socket: UdpSocket
  try {
    const { host, port } = await dialTarget('udp', address)
    // The kernel would report this error, but Node rejects port 0 before trying.
    if (port === 0) return critical(`read udp ${address}: read: connection refused`)
    socket = await connectUdp(await addressesOf(host, timeout, restriction), port)
  } catch (error) {
    return critical(errorFields(error).syscall === undefined ? messageOf(error) : dialErrorText('udp', address, error))
  }
  return new Promise((resolve) => {
    const end = (result: ProbeResult) => {
      clearTimeout(timer)
      signal.removeEventListener('abort', stop)
      socket.removeAllListeners().on('error', () => {})
      socket.close()
      resolve(result)
    }
    const stop = () => end(critical('abandoned'))
    const passed = () => end({ status: 'passing', output: `UDP connect ${address}: Success` })
    const failed = (error: Error) => end(critical(`read udp ${address}: read: ${systemErrorMessage(error)}`))
    const timer = setTimeout(passed, timeout)
    signal.addEventListener('abort', stop, { once: true })
    socket.on('error', failed).on('message', passed)
    if (signal.aborted) stop()
    // Send errors arrive as 'error' events.
    else socket.send('')
  })
}

async function addressesOf(host: string, timeoutMs: number, restriction?: Restriction): Promise<string[]> {
  if (restriction === undefined && (host === '' || isIP(host) !== 0)) return [host || LOOPBACK]
  const expiry = new AbortController()
  const timer = setTimeout(() => expiry.abort(new Error('i/o timeout')), timeoutMs)
  const addresses =
    restriction?.addressesOf(host, expiry.signal) ?? resolvedInTime(host, resolveHost(host), expiry.signal)
  return addresses.finally(() => clearTimeout(timer))
}

/** Connects to the first routable address. @throws the system error for the first address */
async function connectUdp(hosts: string[], port: number): Promise<UdpSocket> {
  let first: unknown
  for (const host of hosts) {
    const socket = createSocket(isIP(host) === 6 ? 'udp6' : 'udp4')
    try {
      const connected = once(socket, 'connect')
      socket.connect(port, host)
      await connected
      return socket
    } catch (error) {
      socket.close()
      first ??= Object.assign(error as Error, { address: host, port })
    }
  }
  throw first
}
