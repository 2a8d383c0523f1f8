/**
 * Connects to a server of another datacenter through the first mesh gateway that leads there. The TLS handshake is with
 * the server itself, so it proves the whole path.
 */
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Address, Conn, Host } from '../../../host/host.ts'
import { dialErrorMessage } from '../../../host/net/dial-error.ts'
import { parseHostPort } from '../../network/rpc/pool.ts'
import type { AgentTls } from '../../network/tls/tls.ts'

const DIAL_MS: Millis = 10_000
/** Timeout of one gateway while there are others to try. */
const ATTEMPT_MS: Millis = 5_000
/** For so long after a failure, a gateway is tried last for that server. */
const AVOID_MS: Millis = 60_000

export interface RemoteServer {
  datacenter: string
  sni: string
}

export interface GatewayDialerDeps {
  host: Pick<Host, 'now' | 'dial'>
  tls: Pick<AgentTls, 'secureNative'>
  /** The gateways that may lead to a datacenter, as `host:port`, in order of preference. */
  routes(datacenter: string): readonly string[]
}

export interface GatewayDialer {
  /** @param protocol for ALPN */
  dial(server: RemoteServer, protocol: string, timeoutMs?: Millis): Promise<Conn>
  /** Aborts the handshakes in progress. */
  stop(): void
}

export function makeGatewayDialer({ host, tls, routes }: GatewayDialerDeps): GatewayDialer {
  /** By gateway and server, oldest first. */
  const failedAt = new Map<string, Instant>()
  const handshakes = new Set<Conn>()
  let stopped = false

  async function attempt(gateway: Address, sni: string, protocol: string, timeoutMs: Millis): Promise<Conn> {
    const deadline = host.now() + timeoutMs
    const conn = await host.dial(gateway, timeoutMs)
    handshakes.add(conn)
    try {
      if (stopped) throw new Error('the agent is shutting down')
      conn.deadline(deadline)
      const secured = await tls.secureNative(conn, sni, protocol)
      conn.deadline(null)
      return secured
    } catch (error) {
      conn.destroy()
      throw error
    } finally {
      handshakes.delete(conn)
    }
  }

  function forgetOldFailures(): void {
    for (const [key, at] of failedAt) {
      if (host.now() - at < AVOID_MS) return
      failedAt.delete(key)
    }
  }

  return {
    async dial({ datacenter, sni }, protocol, timeoutMs = DIAL_MS) {
      const deadline = host.now() + timeoutMs
      const keyOf = (gateway: string) => `${gateway} ${sni}`
      const lastFailure = (gateway: string) => failedAt.get(keyOf(gateway)) ?? Number.MIN_SAFE_INTEGER
      forgetOldFailures()
      const gateways = routes(datacenter).toSorted((a, b) => lastFailure(a) - lastFailure(b))
      if (gateways.length === 0) {
        throw new Error(`no mesh gateway with the metadata consul-wan-federation=1 leads to datacenter ${datacenter}`)
      }
      const errors: string[] = []
      for (const [at, gateway] of gateways.entries()) {
        const leftMs = deadline - host.now()
        if (stopped || leftMs <= 0) break
        let address: Address = { host: gateway, port: 0 }
        try {
          address = parseHostPort(gateway)
          const isLast = at === gateways.length - 1
          const conn = await attempt(address, sni, protocol, isLast ? leftMs : Math.min(leftMs, ATTEMPT_MS))
          failedAt.delete(keyOf(gateway))
          return conn
        } catch (error) {
          failedAt.delete(keyOf(gateway))
          failedAt.set(keyOf(gateway), host.now())
          errors.push(`through mesh gateway ${gateway}: ${dialErrorMessage(error, address)}`)
        }
      }
      throw new Error(`cannot reach ${sni} ${errors.join('; ')}`)
    },
    stop() {
      stopped = true
      for (const conn of handshakes) conn.destroy()
    },
  }
}
