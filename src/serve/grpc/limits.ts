/** The limits of a gRPC server, and how reaching them is reported (docs/reference/grpc.md). */
import type { Limit } from '../../base/limits/limits.ts'
import type { TransferLimits } from '../../base/limits/transfer-budget.ts'
import type { Millis } from '../../base/text/units.ts'

export interface GrpcLimits {
  /** Maximum concurrent calls per connection. */
  streamsMax: number
  /**
   * Calls beyond this lower limit fail. At the other, a client waits in silence, which Consul takes for an empty
   * result.
   */
  callsMax?: number
  /** Timeout for the client's first SETTINGS frame. */
  handshakeMs: Millis
  /** Timeout of a call whose request is incomplete, or whose response is not being read. */
  stallMs: Millis
  /** The budgets for requests and for unread responses. By default they follow the memory limit. */
  transfers?: TransferLimits
  /** A connection is pinged after it has been silent for `intervalMs`, and closed if it stays so for `timeoutMs`. */
  keepalive: { intervalMs: Millis; timeoutMs: Millis }
}

/** The number of streams is that of Consul's public ports. */
export const DEFAULT_LIMITS: Omit<GrpcLimits, 'keepalive'> = {
  streamsMax: 2048,
  handshakeMs: 10_000,
  stallMs: 60_000,
}

export const GRPC_LIMITS = {
  connections: {
    name: 'grpc_max_conns',
    message: 'rejected gRPC connection: too many are open; spread proxies over more agents',
  },
  clientConnections: {
    name: 'grpc_max_conns_per_client',
    message:
      'rejected gRPC connection: too many from this address; check it for a leak, or raise limits.grpc_max_conns_per_client',
  },
  handshake: {
    name: 'grpc_handshake_timeout',
    message: 'closed gRPC connection: the handshake did not finish in time; check the client and its TLS settings',
  },
  streams: {
    name: 'grpc_max_streams',
    message:
      'gRPC connection is at its stream limit: further calls wait or are refused; spread watches over more agents',
  },
  messageSize: {
    name: 'grpc_max_message_bytes',
    message: 'ended gRPC call: the request is too large; check the client',
  },
  stall: {
    name: 'grpc_stall_timeout',
    message: 'ended gRPC call: the client stopped sending its request or reading the response; check that client',
  },
  frames: {
    name: 'grpc_frames',
    message: 'closed gRPC connection: the client sent excessive frames or cancellations; check that client',
  },
} satisfies Record<string, Limit>
