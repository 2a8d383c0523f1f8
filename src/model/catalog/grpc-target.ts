/** The target of a gRPC check. Sources: Consul's agent/checks/grpc.go; `parseDialTarget` of google.golang.org/grpc. */
import { attempt } from '../../base/attempt.ts'

export interface GrpcTarget {
  /** "host:port", or "unix:path". */
  address: string
  /** The path of a Unix socket, if the address is one. A leading "@" stands for Linux's abstract namespace. */
  socket: string | undefined
  /** "" asks for the health of the whole server. */
  service: string
}

const UNIX = 'unix:'

/**
 * The first slash ends the address, which is percent-decoded: `unix:%2Frun%2Fg.sock/shop`. Consul cannot dial gRPC's
 * usual `unix:/run/g.sock` and `unix:///run/g.sock`; here they name a socket, and no service.
 */
export function parseGrpcTarget(target: string): GrpcTarget {
  const slash = target.startsWith(`${UNIX}/`) ? -1 : target.indexOf('/')
  const escaped = slash < 0 ? target : target.slice(0, slash)
  const address = attempt(() => decodeURIComponent(escaped)) ?? escaped
  const socket = address.startsWith(UNIX) ? address.slice(UNIX.length).replace(/^\/\//, '') : undefined
  return { address, socket, service: slash < 0 ? '' : target.slice(slash + 1) }
}
