/** `consul connect`: the command group, and the subcommands that are not implemented yet. */
import { group, notBuilt } from '../command.ts'
import { named, text, texts, whole, yes } from '../flag-kinds.ts'
import { CLIENT_FLAGS, NAMESPACE_FLAG, PARTITION_FLAG } from '../http-flags.ts'

export const PROXY_ID = text('proxy-id', "Service ID of the proxy's registration on the agent.")
export const SIDECAR_FOR = text(
  'sidecar-for',
  'ID of a service on the agent. Run as its sidecar proxy, of which exactly one must be registered.',
)

export const commands = {
  connect: group(
    'consul connect <subcommand> [options] [args]',
    `Runs and configures the service mesh.

Run a proxy for a service, using the built-in proxy or Envoy:

    $ consul connect proxy -service web -service-addr 127.0.0.1:8080 -listen ':8443'
    $ consul connect envoy -sidecar-for web

Show the CA configuration:

    $ consul connect ca get-config

Each subcommand has its own help.`,
  ),
  'connect envoy': notBuilt(
    'consul connect envoy [options]',
    `Generates an Envoy bootstrap configuration and runs Envoy with it as a sidecar proxy or gateway.

    $ consul connect envoy -sidecar-for web
    $ consul connect envoy -sidecar-for web -bootstrap`,
    [
      ...CLIENT_FLAGS,
      NAMESPACE_FLAG,
      PARTITION_FLAG,
      PROXY_ID,
      SIDECAR_FOR,
      named('address', 'value', 'LAN address to register the gateway with.'),
      text('admin-access-log-path', "File for the access log of Envoy's admin server.", '"/dev/null"'),
      text(
        'admin-bind',
        "Listen address of Envoy's admin server, as address:port. Anyone who can reach it controls the proxy.",
        '"localhost:19000"',
      ),
      {
        name: 'bind-address',
        kind: 'pairs',
        valueName: '<name>=<ip>:<port>',
        help: 'Named listen address of the gateway. May be repeated.',
      },
      yes('bootstrap', 'Print the bootstrap configuration instead of running Envoy.'),
      text('deregister-after-critical', 'How long the gateway may be critical before it is deregistered.', '"6h"'),
      yes('enable-config-gen-logging', 'Log the steps of generating the bootstrap configuration.'),
      text('envoy-binary', 'Path of the Envoy binary. By default it is looked up in PATH.'),
      text('envoy-ready-bind-address', "Listen address of Envoy's readiness endpoint."),
      whole('envoy-ready-bind-port', "Port of Envoy's readiness endpoint."),
      text('envoy-version', 'Version of the Envoy binary.', '"1.14.5"'),
      yes('expose-servers', 'Expose the servers to other datacenters through this mesh gateway.'),
      text('gateway', 'Kind of gateway to register: terminating, ingress or mesh.'),
      text('grpc-addr', 'gRPC address of the agent, as http(s)://host:port. Environment variable: CONSUL_GRPC_ADDR.'),
      text(
        'grpc-ca-file',
        'CA certificate file used to verify the agent over gRPC. Environment variable: CONSUL_GRPC_CACERT.',
      ),
      text(
        'grpc-ca-path',
        'Directory of CA certificates used to verify the agent over gRPC. Environment variable: CONSUL_GRPC_CAPATH.',
      ),
      yes('ignore-envoy-compatibility', 'Run Envoy even if its version is not supported.'),
      yes('mesh-gateway', 'Run as a mesh gateway.'),
      yes('no-central-config', "Do not fetch the proxy's central configuration from the agent."),
      text('node-name', 'Node on which the proxy is registered. Used with -proxy-id.'),
      yes('omit-deprecated-tags', 'Omit the Envoy metric tags that were deprecated in Consul 1.9.'),
      text(
        'prometheus-backend-port',
        "Backend port to which Envoy's Prometheus listener forwards scrapes. By default it serves Envoy's own metrics.",
      ),
      text('prometheus-ca-file', "CA certificate file for Envoy's Prometheus listener."),
      text('prometheus-ca-path', "Directory of CA certificates for Envoy's Prometheus listener."),
      text('prometheus-cert-file', "Certificate file for Envoy's Prometheus listener."),
      text('prometheus-key-file', "Private key file for Envoy's Prometheus listener."),
      text('prometheus-scrape-path', "URL path at which Envoy's Prometheus listener serves metrics.", '"/metrics"'),
      yes('register', 'Register the gateway before Envoy starts.'),
      text('service', 'Service name to register.'),
      named(
        'wan-address',
        'value',
        'WAN address to register the gateway with. For ingress gateways it must be an IP address.',
      ),
    ],
  ),
  'connect envoy pipe-bootstrap': notBuilt(
    'consul connect envoy pipe-bootstrap',
    'Passes the bootstrap configuration to Envoy without writing a file. Used internally by "consul connect envoy".',
    [],
  ),
  'connect redirect-traffic': notBuilt(
    'consul connect redirect-traffic [options]',
    `Installs iptables rules that redirect a service's traffic through its transparent proxy. Requires -proxy-uid, and either -proxy-id or -proxy-inbound-port.

    $ consul connect redirect-traffic -proxy-uid 1234 -proxy-id web`,
    [
      ...CLIENT_FLAGS,
      NAMESPACE_FLAG,
      PARTITION_FLAG,
      text('consul-dns-ip', 'IP address of the Consul DNS server to redirect DNS queries to.'),
      whole('consul-dns-port', 'Port of the Consul DNS server to redirect DNS queries to.'),
      texts('exclude-inbound-port', 'Inbound port that is not redirected. May be repeated.'),
      texts('exclude-outbound-cidr', 'Destination CIDR block that is not redirected. May be repeated.'),
      texts('exclude-outbound-port', 'Outbound port that is not redirected. May be repeated.'),
      texts('exclude-uid', "User ID, besides the proxy's, whose traffic is not redirected. May be repeated."),
      text('netns', 'Path of the network namespace in which to install the rules.'),
      text('node-name', 'Node on which the proxy is registered. Used with -proxy-id.'),
      text('proxy-id', "Service ID of the proxy's registration."),
      whole('proxy-inbound-port', "Port of the proxy's inbound listener."),
      whole('proxy-outbound-port', "Port of the proxy's outbound listener.", '15001'),
      text('proxy-uid', 'User ID that the proxy runs as.'),
    ],
  ),
}
