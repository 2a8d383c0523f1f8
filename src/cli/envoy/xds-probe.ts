/**
 * Connects to the xDS address as Envoy will. With a wrong port, scheme or CA, Envoy retries forever, and its log names
 * neither the address nor the cause.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { addAbortSignal } from 'node:stream'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import { timeoutSignal } from '../../base/time/timers.ts'
import type { BootstrapOptions } from '../../core/xds/bootstrap/options.ts'
import { alertOf } from '../../host/tls/alerts.ts'
import { outboundContext } from '../../host/tls/contexts.ts'
import { connectTls } from '../../host/tls/handshake.ts'
import { CertificateError, makeTrustStore } from '../../host/x509/trust-store.ts'

type Target = Pick<BootstrapOptions, 'agent' | 'agentCa'>

const TIMEOUT_MS: Millis = 3_000
/** An HTTP/2 frame of the type SETTINGS without settings. Each side sends such a frame first. */
const SETTINGS = Buffer.of(0, 0, 0, 4, 0, 0, 0, 0, 0)
const FRAME_TYPE_OFFSET = 3
const CLIENT_PREFACE = Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), SETTINGS])

/** Sends no token. @returns why Envoy will not reach the agent, or undefined if nothing is known to be wrong */
export async function probeXds(target: Target, timeoutMs = TIMEOUT_MS): Promise<string | undefined> {
  const { agent, agentCa } = target
  const signal = timeoutSignal(timeoutMs)
  let socket = connect(agent).on('error', () => {})
  let isConnected = false
  try {
    await once(socket, 'connect', { signal })
    isConnected = true
    if (agentCa !== undefined) {
      const context = outboundContext({ ca: [], cert: '', key: '' })
      // Like Envoy, this verifies no name.
      socket = (await connectTls(socket, { context, trust: makeTrustStore([agentCa]), name: undefined, signal })).socket
    }
    await exchangePrefaces(socket, signal)
    return undefined
  } catch (error) {
    if (!isConnected)
      return `There was an error dialing the xDS address: ${signal.aborted ? 'connection timed out' : messageOf(error)}`
    // A busy agent is not a misconfiguration.
    if (signal.aborted) return undefined
    const address = 'path' in agent ? agent.path : joinHostPort(agent.host, agent.port)
    return `Envoy will get no configuration from ${address}: ${explain(error as Error, target)}`
  } finally {
    socket.destroy()
  }
}

async function exchangePrefaces(socket: Socket, signal: AbortSignal): Promise<void> {
  socket.write(CLIENT_PREFACE)
  let received = Buffer.alloc(0)
  for await (const chunk of addAbortSignal(signal, socket)) {
    received = Buffer.concat([received, chunk])
    if (received.length >= SETTINGS.length) break
  }
  if (received[FRAME_TYPE_OFFSET] !== SETTINGS[FRAME_TYPE_OFFSET]) throw new Error('no HTTP/2 response')
}

function explain(error: Error & { reason?: string }, { agent, agentCa }: Target): string {
  const cause = alertOf(error)?.message ?? error.reason ?? error.message
  if (agentCa === undefined) {
    const tls = 'path' in agent ? '-grpc-ca-file' : 'https://'
    return `it does not serve plaintext gRPC (${cause}). Set -grpc-addr to the agent's ports.grpc, or to its ports.grpc_tls with ${tls}`
  }
  if (error instanceof CertificateError)
    return `${cause}. Check -grpc-ca-file: for an agent with auto_encrypt or auto_config, it must contain the mesh's current roots, from /v1/connect/ca/roots`
  if (/certificate required|bad certificate/.test(cause))
    return 'it requires a client certificate, which Envoy lacks. Set tls.grpc.verify_incoming = false on the agent'
  return `it does not serve gRPC over TLS (${cause}). Set -grpc-addr to the agent's ports.grpc_tls, and read the agent's log`
}
