/**
 * A client of the public gRPC API that shares no code with the agent: grpc-js, with messages declared for protobufjs.
 */
import { on } from 'node:events'
import { type ChannelCredentials, Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js'
import protobuf from 'protobufjs'

const SCHEMA = `syntax = "proto3";
message Empty {}
message Login { string method = 1; string bearer = 2; map<string, string> meta = 3; string datacenter = 6; }
message Token { string accessor = 1; string secret = 2; }
message LoginReply { Token token = 1; }
message Logout { string token = 1; string datacenter = 2; }
message Time { int64 seconds = 1; int32 nanos = 2; }
message Root {
  string id = 1; string name = 2; uint64 serial = 3; string keyId = 4; string cert = 5;
  repeated string intermediates = 6; bool active = 7; Time rotatedOut = 8;
}
message Roots { string activeId = 1; string trustDomain = 2; repeated Root roots = 3; }
message Sign { string csr = 1; }
message SignReply { string cert = 2; }
message Feature { int32 name = 1; bool supported = 2; }
message Features { repeated Feature features = 1; }
message Bootstrap { string nodeId = 1; string nodeName = 2; string serviceId = 3; }
message Value { oneof kind { double number = 2; string text = 3; } }
message Struct { map<string, Value> fields = 1; }
message BootstrapReply {
  int32 kind = 1; string service = 2; string namespace = 3; string partition = 4; string datacenter = 5;
  Struct config = 6; string nodeId = 7; string nodeName = 8; repeated string accessLogs = 9;
}
message Dns { bytes message = 1; int32 protocol = 2; }
message WatchServers { bool wan = 1; }
message Server { string id = 1; string address = 2; string version = 3; }
message Servers { repeated Server servers = 1; }`

const METHODS = {
  login: ['acl.ACLService/Login', 'Login', 'LoginReply'],
  logout: ['acl.ACLService/Logout', 'Logout', 'Empty'],
  watchRoots: ['connectca.ConnectCAService/WatchRoots', 'Empty', 'Roots'],
  sign: ['connectca.ConnectCAService/Sign', 'Sign', 'SignReply'],
  features: ['dataplane.DataplaneService/GetSupportedDataplaneFeatures', 'Empty', 'Features'],
  bootstrap: ['dataplane.DataplaneService/GetEnvoyBootstrapParams', 'Bootstrap', 'BootstrapReply'],
  dns: ['dns.DNSService/Query', 'Dns', 'Dns'],
  watchServers: ['serverdiscovery.ServerDiscoveryService/WatchServers', 'WatchServers', 'Servers'],
} as const

export type ApiMethod = keyof typeof METHODS

/** Errors have the gRPC status as `code`, and its message as `details`. */
export interface GrpcApi {
  call<T = object>(method: ApiMethod, request?: object, token?: string): Promise<T>
  /** @returns a function that waits for the next message */
  watch<T = object>(method: ApiMethod, request?: object, token?: string): () => Promise<T>
  close(): void
}

const { root } = protobuf.parse(SCHEMA)

/** @param target `HOST:PORT` or `unix://PATH` */
export function grpcApi(target: string, security: ChannelCredentials = credentials.createInsecure()): GrpcApi {
  const client = new Client(target, security, {
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_http_proxy': 0,
    // Node refuses an IP address as the TLS server name.
    'grpc.ssl_target_name_override': 'localhost',
  })
  const cancels: (() => void)[] = []

  function callArguments<T>(method: ApiMethod, request: object, token: string) {
    const [path, requestName, responseName] = METHODS[method]
    const [input, output] = [root.lookupType(requestName), root.lookupType(responseName)]
    const metadata = new Metadata()
    if (token !== '') metadata.set('x-consul-token', token)
    return [
      `/hashicorp.consul.${path}`,
      (value: object) => Buffer.from(input.encode(value).finish()),
      (bytes: Buffer) => output.toObject(output.decode(bytes), { longs: String, defaults: true }) as T,
      request,
      metadata,
    ] as const
  }

  return {
    call: <T>(method: ApiMethod, request: object = {}, token = '') =>
      new Promise<T>((done, fail) => {
        const finish = (error: ServiceError | null, value?: T) => (error ? fail(error) : done(value!))
        client.makeUnaryRequest(...callArguments<T>(method, request, token), finish)
      }),
    watch<T>(method: ApiMethod, request: object = {}, token = '') {
      const stream = client.makeServerStreamRequest(...callArguments<T>(method, request, token)).on('error', () => {})
      const messages = on(stream, 'data')
      cancels.push(() => stream.cancel())
      return async () => (await messages.next()).value![0] as T
    },
    close() {
      for (const cancel of cancels) cancel()
      client.close()
    },
  }
}

/** A DNS query for the A records of a name. */
export function dnsQuery(name: string): Buffer {
  const labels = name.split('.').map((label) => String.fromCharCode(label.length) + label)
  return Buffer.from(`\0\x07\x01\0\0\x01\0\0\0\0\0\0${labels.join('')}\0\0\x01\0\x01`, 'latin1')
}
