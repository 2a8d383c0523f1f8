/**
 * The gRPC service `DNSService`, on every agent. A query is resolved like one on the DNS port, but with the call's
 * token if it has one.
 */
import { splitHostPort } from '../../../base/net/host-port.ts'
import type { Dns } from '../../../serve/dns.ts'
import type { GrpcMethods } from '../../../serve/grpc/call.ts'
import { unary } from '../../../serve/grpc/methods.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { DNS_PROTOCOL, DNS_QUERY } from '../../../wire/grpc/public.ts'

const MESSAGE_BYTES_MAX = 65_535

export function dnsMethods(dns: Dns): GrpcMethods {
  const query = unary(DNS_QUERY, async ({ Message, Protocol }, { remoteAddress, token }) => {
    if (Protocol !== DNS_PROTOCOL.tcp && Protocol !== DNS_PROTOCOL.udp) {
      throw new GrpcError(GRPC.invalidArgument, 'error protocol type not set: must be PROTOCOL_TCP or PROTOCOL_UDP')
    }
    if (Message.length > MESSAGE_BYTES_MAX) throw new GrpcError(GRPC.invalidArgument, 'the DNS message is too long')
    const { host, port } = splitHostPort(remoteAddress)
    const response = await dns[Protocol === DNS_PROTOCOL.tcp ? 'tcp' : 'udp'](Message, host, token, port)
    if (response === undefined) throw new GrpcError(GRPC.internal, 'failure decoding dns request: not a query')
    return { Message: response }
  })
  return { [DNS_QUERY.path]: query }
}
