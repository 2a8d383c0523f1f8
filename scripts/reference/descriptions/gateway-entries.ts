/** Descriptions of the config entries of gateways and their routes. */
import { section } from '../field-tables.ts'
import { META } from './common.ts'
import {
  HEADER_CHANGES,
  HEADERS,
  LIMITS,
  PASSIVE_HEALTH_CHECK,
  REQUEST_HEADERS_KB,
  TLS_VERSIONS,
  UPSTREAM_LIMITS,
} from './proxy-entries.ts'

const SDS = [
  "Loads the certificate through Envoy's secret discovery service.",
  {
    ClusterName: "The SDS server's cluster in Envoy's bootstrap configuration.",
    CertResource: 'Name of the certificate at that server.',
  },
] as const

const INGRESS_TLS = section('Ingress TLS', {
  Enabled:
    "Serves TLS, with a certificate of the mesh's CA unless `SDS` names one. A listener cannot turn off the gateway's.",
  SDS,
  ...TLS_VERSIONS,
})

const INGRESS_SERVICE = section('Ingress service', {
  Name: 'Name of the service. On an HTTP listener, `*` is every service with its protocol.',
  Hosts: 'Host names that select the service; `NAME.ingress.*` by default. Not for `tcp` or `*`.',
  TLS: ['A certificate for these hosts.', { SDS }],
  ...HEADERS,
  ...LIMITS,
  PassiveHealthCheck: PASSIVE_HEALTH_CHECK,
  Meta: META,
})

const REFERENCE = section('Reference', {
  Kind: 'Kind of the entry. The default is `api-gateway` for a parent, and `inline-certificate` for a certificate, which may also be a `file-system-certificate`.',
  Name: 'Name of the entry.',
  SectionName: 'For a parent: the name of one listener; all by default.',
})

const STATUS = [
  'Set by the leader: whether the entry is accepted and bound.',
  section('Status', {
    Conditions: [
      'One for each aspect.',
      {
        Type: 'The aspect, such as `Accepted` or `Bound`.',
        Status: '`True` or `False`.',
        Reason: 'The reason, as an identifier.',
        Message: 'The reason, as a sentence.',
        Resource: ['The gateway or listener that it concerns.', REFERENCE],
        LastTransitionTime: 'Time of the last change.',
      },
    ],
  }),
] as const

const PARENTS = ['The gateways to which the route attaches.', REFERENCE] as const

const FILTERS = section('Route filters', {
  Headers: ['Changes to the headers of requests.', HEADER_CHANGES],
  URLRewrite: ['Rewrites the path.', { Path: 'Replaces the matched prefix.' }],
  RetryFilter: [
    'Retries of failed requests.',
    {
      NumRetries: 'Maximum number of retries. Without any of the `RetryOn` fields, it applies to failed connections.',
      RetryOn: 'Conditions for a retry, as in a `service-router`.',
      RetryOnStatusCodes: 'Response statuses that cause a retry.',
      RetryOnConnectFailure: 'Retries if the connection fails.',
    },
  ],
  TimeoutFilter: [
    'Timeouts.',
    {
      RequestTimeout: 'For the whole request, with its retries; `15s` by default.',
      IdleTimeout: 'For a request without activity.',
    },
  ],
})

const RESPONSE_FILTERS = [
  'Changes to the responses.',
  section('Response filters', { Headers: ['Changes to their headers.', HEADER_CHANGES] }),
] as const

const GATEWAY_LIMITS = section('API gateway limits', UPSTREAM_LIMITS)

const ROUTED_SERVICE = {
  TLS: ["A certificate for the route's host names, instead of the listener's.", { SDS }],
  Limits: ["Overrides the gateway's `Defaults`, field by field.", GATEWAY_LIMITS],
} as const

const ROUTE_MATCH = section('Route match', {
  Path: [
    'Condition on the path; the prefix `/` by default.',
    { Match: '`exact`, `prefix` or `regex`.', Value: 'The path, prefix or expression.' },
  ],
  Method: 'The method; any by default.',
  Headers: [
    'Conditions on headers.',
    {
      Name: 'Name of the header.',
      Match: '`exact`, `prefix`, `suffix`, `regex` or `present`.',
      Value: 'The value to compare with.',
      Invert: 'Negates the test. A missing header matches only an inverted `present`.',
    },
  ],
  Query: [
    'Conditions on query parameters.',
    { Name: 'Name of the parameter.', Match: '`exact`, `regex` or `present`.', Value: 'The value to compare with.' },
  ],
})

export const GATEWAY_ENTRIES = {
  'ingress-gateway': {
    summary:
      "Defines the listeners through which outside clients reach services. `Name` is the gateway's service name.",
    fields: {
      Listeners: [
        'The ports of the gateway.',
        {
          Port: 'Port to listen on.',
          Protocol: "`tcp` (default), `http`, `http2` or `grpc`. Must be the services' protocol.",
          Services: ['The services behind it; only one with `tcp`.', INGRESS_SERVICE],
          TLS: ["Overrides the gateway's TLS settings, field by field.", INGRESS_TLS],
        },
      ],
      TLS: ['TLS of all listeners.', INGRESS_TLS],
      Defaults: ['Defaults for all services.', { ...LIMITS, PassiveHealthCheck: PASSIVE_HEALTH_CHECK }],
    },
  },
  'terminating-gateway': {
    summary: "Links services outside the mesh to a gateway that represents them. `Name` is the gateway's service name.",
    fields: {
      Services: [
        'The linked services.',
        {
          Name: 'Name of the service, or `*` for all.',
          CAFile: "File on the gateway's host with the CA that verifies the service. Enables TLS to it.",
          CertFile: 'File with a client certificate for the service. Requires `CAFile` and `KeyFile`.',
          KeyFile: 'File with its private key.',
          DisableAutoHostRewrite:
            "Keeps the request's `Host` header, instead of setting it to the instance's hostname.",
          SNI: "The server name to send, which the service's certificate must have. See [terminating gateways](../gateways.md#terminating-gateways).",
        },
      ],
    },
  },
  'api-gateway': {
    summary: "Defines the listeners of an API gateway, to which routes attach. `Name` is the gateway's service name.",
    fields: {
      Listeners: [
        'The ports of the gateway; at least one.',
        {
          Name: 'Unique name, of lower-case letters, digits, dashes and dots.',
          Port: 'Port to listen on.',
          Protocol: '`http`, `http2`, `grpc` or `tcp`.',
          MaxRequestHeadersKB: REQUEST_HEADERS_KB,
          Hostname: 'Not with `tcp`: the host name to serve, which may start with `*.`; all by default.',
          TLS: [
            'TLS of the listener.',
            {
              Certificates: [
                "The certificates to serve. Without any, the listener is plaintext, or serves the gateway's mesh certificate if another TLS field is set.",
                REFERENCE,
              ],
              SDS,
              MinVersion: 'Minimum version: `TLSv1_0` to `TLSv1_3`, or `TLS_AUTO`.',
              MaxVersion: 'Maximum version, with the same values.',
              CipherSuites: 'Cipher suites for TLS 1.2 and earlier, by their IANA names.',
            },
          ],
        },
      ],
      TLS: [
        "Defaults for the listeners' TLS.",
        { Enabled: "Listeners without a certificate serve the gateway's mesh certificate.", SDS, ...TLS_VERSIONS },
      ],
      Defaults: ['Limits for each service behind the gateway.', GATEWAY_LIMITS],
      Status: STATUS,
    },
  },
  'http-route': {
    summary: 'Routes HTTP requests from an API gateway to services.',
    fields: {
      Parents: PARENTS,
      Hostnames: "Host names that the route serves, without wildcards; the listener's by default.",
      Rules: [
        'The routing rules.',
        {
          Matches: ['The rule takes the requests that satisfy any of these; all by default.', ROUTE_MATCH],
          Filters: ['Changes to these requests.', FILTERS],
          ResponseFilters: RESPONSE_FILTERS,
          Services: [
            'Where they go. A rule without services is ignored.',
            {
              Name: 'Name of the service.',
              Weight: 'Its share, relative to the other [weights](../gateways.md#weights); 1 by default.',
              Filters: ['Changes to the requests for this service.', FILTERS],
              ResponseFilters: RESPONSE_FILTERS,
              ...ROUTED_SERVICE,
            },
          ],
        },
      ],
      Status: STATUS,
    },
  },
  'tcp-route': {
    summary: 'Routes TCP connections from an API gateway to a service.',
    fields: {
      Parents: PARENTS,
      Services: ['The destination; at most one.', { Name: 'Name of the service.', ...ROUTED_SERVICE }],
      Status: STATUS,
    },
  },
  'inline-certificate': {
    summary: 'Holds a certificate for the listeners of API gateways.',
    fields: { Certificate: 'The certificate chain, in PEM.', PrivateKey: 'Its private key, in PEM.' },
  },
  'file-system-certificate': {
    summary: "Names a certificate for the listeners of API gateways, in files on the gateway's host.",
    fields: { Certificate: 'Path of the certificate chain, in PEM.', PrivateKey: 'Path of its private key, in PEM.' },
  },
  'bound-api-gateway': {
    summary: 'Shows what is bound to the API gateway of the same name. Only the leader writes it.',
    fields: {
      Listeners: [
        "The gateway's listeners.",
        {
          Name: 'Name of the listener.',
          Routes: ['The routes that are bound to it.', REFERENCE],
          Certificates: ['Its certificates.', REFERENCE],
        },
      ],
      Services: ['The routes that lead to each service.', REFERENCE],
    },
  },
} as const
