/** `consul connect`: the command group, and the subcommands that are not implemented yet. */
import { group, notImplemented } from '../command.ts'
import { boolFlag, intFlag, namedFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { CLIENT_FLAGS, NAMESPACE_FLAG, PARTITION_FLAG } from '../http-flags.ts'

export const PROXY_ID = stringFlag('proxy-id', "Service ID of the proxy's registration on the agent.")
export const SIDECAR_FOR = stringFlag(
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
  'connect envoy': notImplemented(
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
      namedFlag('address', 'value', 'LAN address to register the gateway with.'),
      stringFlag('admin-access-log-path', "File for the access log of Envoy's admin server.", '"/dev/null"'),
      stringFlag(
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
      boolFlag('bootstrap', 'Print the bootstrap configuration instead of running Envoy.'),
      stringFlag(
        'deregister-after-critical',
        'How long the gateway may be critical before it is deregistered.',
        '"6h"',
      ),
      boolFlag('enable-config-gen-logging', 'Log the steps of generating the bootstrap configuration.'),
      stringFlag('envoy-binary', 'Path of the Envoy binary. By default it is looked up in PATH.'),
      stringFlag('envoy-ready-bind-address', "Listen address of Envoy's readiness endpoint."),
      intFlag('envoy-ready-bind-port', "Port of Envoy's readiness endpoint."),
      stringFlag('envoy-version', 'Version of the Envoy binary.', '"1.14.5"'),
      boolFlag('expose-servers', 'Expose the servers to other datacenters through this mesh gateway.'),
      stringFlag('gateway', 'Kind of gateway to register: terminating, ingress or mesh.'),
      stringFlag(
        'grpc-addr',
        'gRPC address of the agent, as http(s)://host:port. Environment variable: CONSUL_GRPC_ADDR.',
      ),
      stringFlag(
        'grpc-ca-file',
        'CA certificate file used to verify the agent over gRPC. Environment variable: CONSUL_GRPC_CACERT.',
      ),
      stringFlag(
        'grpc-ca-path',
        'Directory of CA certificates used to verify the agent over gRPC. Environment variable: CONSUL_GRPC_CAPATH.',
      ),
      boolFlag('ignore-envoy-compatibility', 'Run Envoy even if its version is not supported.'),
      boolFlag('mesh-gateway', 'Run as a mesh gateway.'),
      boolFlag('no-central-config', "Do not fetch the proxy's central configuration from the agent."),
      stringFlag('node-name', 'Node on which the proxy is registered. Used with -proxy-id.'),
      boolFlag('omit-deprecated-tags', 'Omit the Envoy metric tags that were deprecated in Consul 1.9.'),
      stringFlag(
        'prometheus-backend-port',
        "Backend port to which Envoy's Prometheus listener forwards scrapes. By default it serves Envoy's own metrics.",
      ),
      stringFlag('prometheus-ca-file', "CA certificate file for Envoy's Prometheus listener."),
      stringFlag('prometheus-ca-path', "Directory of CA certificates for Envoy's Prometheus listener."),
      stringFlag('prometheus-cert-file', "Certificate file for Envoy's Prometheus listener."),
      stringFlag('prometheus-key-file', "Private key file for Envoy's Prometheus listener."),
      stringFlag(
        'prometheus-scrape-path',
        "URL path at which Envoy's Prometheus listener serves metrics.",
        '"/metrics"',
      ),
      boolFlag('register', 'Register the gateway before Envoy starts.'),
      stringFlag('service', 'Service name to register.'),
      namedFlag(
        'wan-address',
        'value',
        'WAN address to register the gateway with. For ingress gateways it must be an IP address.',
      ),
    ],
  ),
  'connect envoy pipe-bootstrap': notImplemented(
    'consul connect envoy pipe-bootstrap',
    'Passes the bootstrap configuration to Envoy without writing a file. Used internally by "consul connect envoy".',
    [],
  ),
  'connect redirect-traffic': notImplemented(
    'consul connect redirect-traffic [options]',
    `Installs iptables rules that redirect a service's traffic through its transparent proxy. Requires -proxy-uid, and either -proxy-id or -proxy-inbound-port.

    $ consul connect redirect-traffic -proxy-uid 1234 -proxy-id web`,
    [
      ...CLIENT_FLAGS,
      NAMESPACE_FLAG,
      PARTITION_FLAG,
      stringFlag('consul-dns-ip', 'IP address of the Consul DNS server to redirect DNS queries to.'),
      intFlag('consul-dns-port', 'Port of the Consul DNS server to redirect DNS queries to.'),
      stringsFlag('exclude-inbound-port', 'Inbound port that is not redirected. May be repeated.'),
      stringsFlag('exclude-outbound-cidr', 'Destination CIDR block that is not redirected. May be repeated.'),
      stringsFlag('exclude-outbound-port', 'Outbound port that is not redirected. May be repeated.'),
      stringsFlag('exclude-uid', "User ID, besides the proxy's, whose traffic is not redirected. May be repeated."),
      stringFlag('netns', 'Path of the network namespace in which to install the rules.'),
      stringFlag('node-name', 'Node on which the proxy is registered. Used with -proxy-id.'),
      stringFlag('proxy-id', "Service ID of the proxy's registration."),
      intFlag('proxy-inbound-port', "Port of the proxy's inbound listener."),
      intFlag('proxy-outbound-port', "Port of the proxy's outbound listener.", '15001'),
      stringFlag('proxy-uid', 'User ID that the proxy runs as.'),
    ],
  ),
}
