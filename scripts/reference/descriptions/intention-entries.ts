/** Descriptions of the config entries that authorize traffic, and of the fields that all entries have. */
import { type Descriptions, section } from '../field-tables.ts'
import { ENTERPRISE, INDEXES, META } from './common.ts'
import { HTTP_MATCH } from './proxy-entries.ts'

export const COMMON_ENTRY_FIELDS: Descriptions = {
  Kind: 'The kind of the entry.',
  Name: 'Its name, unique within the kind.',
  Meta: META,
  Hash: 'Set by the servers: a hash of the content, for replication.',
  ...INDEXES,
}

export const JWT_REQUIREMENT = section('JWT requirement', {
  Providers: [
    'A request needs a valid JWT of one of these.',
    {
      Name: 'Name of a `jwt-provider` entry.',
      VerifyClaims: [
        'Claims that the JWT must have.',
        { Path: 'Path of the claim, such as `["perms", "role"]`.', Value: 'Its required value.' },
      ],
    },
  ],
})

export const PERMISSIONS = [
  'Rules for HTTP requests, instead of `Action`. The first that matches decides; if none does, the default policy. Not for the destination `*`.',
  section('Permission', {
    Action: '`allow` or `deny`.',
    HTTP: ['The requests that it applies to. Required; all conditions must hold.', HTTP_MATCH],
    JWT: [
      'With `allow`: a JWT without which these requests are denied. With `deny`: limits the denial to requests with this JWT, but only under default allow.',
      JWT_REQUIREMENT,
    ],
  }),
] as const

const LEGACY = 'Set by the servers on an intention that was created with an ID.'

const REMOTE_KEYS = section('Remote key set', {
  URI: 'URL of the key set.',
  RequestTimeoutMs: 'Timeout of a fetch; 5000 by default.',
  CacheDuration: 'Time for which Envoy caches the keys.',
  UseSNI: 'Sends the host name as SNI. Proconsul always does.',
  FetchAsynchronously:
    'Starts the listener without waiting for the first fetch. Envoy fetches the keys in advance either way.',
  RetryPolicy: [
    'Retries of a failed fetch.',
    {
      NumRetries: 'Maximum number of retries.',
      RetryPolicyBackOff: ['Exponential backoff.', { BaseInterval: 'First delay.', MaxInterval: 'Longest delay.' }],
    },
  ],
  JWKSCluster: [
    'How Envoy connects to that URL.',
    {
      DiscoveryType:
        '`STRICT_DNS` (default for a name), `LOGICAL_DNS`, or for an IP address `STATIC` (default). With `EDS` or `ORIGINAL_DST`, the provider accepts no JWT.',
      ConnectTimeout: 'Timeout for connecting; `5s` by default.',
      TLSCertificates: [
        "What verifies the server's certificate: exactly one of the two fields. See [JWTs](../envoy.md#jwts).",
        section('Key server CA', {
          TrustedCA: [
            'CA certificates, from exactly one source.',
            {
              Filename: "A file on the proxy's host.",
              EnvironmentVariable: 'An environment variable of the proxy.',
              InlineString: 'The certificates, in PEM.',
              InlineBytes: 'The same, in base64.',
            },
          ],
          CaCertificateProviderInstance: [
            'Not implemented by Envoy: with it and an HTTPS URL, the provider accepts no JWT.',
            { InstanceName: 'Name of the provider.', CertificateName: 'Name of the certificate.' },
          ],
        }),
      ],
    },
  ],
})

export const AUTHORIZATION_ENTRIES = {
  'service-intentions': {
    summary:
      'Says which services may call a service. `Name` is that of the destination, or `*` for all. Without a matching source here or in the entry `*`, the default policy decides.',
    fields: {
      Sources: [
        'One intention for each caller.',
        {
          Name: 'Name of the calling service, or `*` for all.',
          Peer: 'Peer in which that service runs.',
          Action: '`allow` or `deny`.',
          Permissions: PERMISSIONS,
          Description: 'Free text of up to 512 bytes.',
          Type: 'Always `consul`.',
          Precedence: 'Set by the servers. The highest decides; exact names are higher than `*`.',
          LegacyID: LEGACY,
          LegacyMeta: LEGACY,
          LegacyCreateTime: LEGACY,
          LegacyUpdateTime: LEGACY,
          SamenessGroup: ENTERPRISE,
        },
      ],
      JWT: ['A JWT that every request must have.', JWT_REQUIREMENT],
    },
  },
  'jwt-provider': {
    summary: 'Says how proxies verify the JWTs that intentions require. Intentions refer to its `Name`.',
    fields: {
      JSONWebKeySet: [
        'The keys that verify signatures: exactly one of the two fields.',
        {
          Local: [
            'A fixed key set.',
            { JWKS: 'The key set, in base64.', Filename: "A file on the proxy's host instead." },
          ],
          Remote: ['A key set that Envoy fetches.', REMOTE_KEYS],
        },
      ],
      Issuer: 'Required value of the `iss` claim.',
      Audiences: 'The `aud` claim must contain one of these.',
      Locations: [
        'Where requests carry the JWT, each with exactly one field. By default in `Authorization: Bearer` or `?access_token`.',
        {
          Header: [
            'In a header.',
            {
              Name: 'Name of the header.',
              ValuePrefix: 'Text in front of the JWT.',
              Forward: 'Passes the header on to the application. The value of the last header location applies to all.',
            },
          ],
          QueryParam: ['In a query parameter.', { Name: 'Name of the parameter.' }],
          Cookie: ['In a cookie.', { Name: 'Name of the cookie.' }],
        },
      ],
      Forwarding: [
        'Passes the verified payload to the application, in base64url.',
        { HeaderName: 'Header that carries it.', PadForwardPayloadHeader: 'Adds base64 padding.' },
      ],
      ClockSkewSeconds: 'Clock skew tolerated for `exp` and `nbf`; 30 by default.',
      CacheConfig: ['Caches verified JWTs.', { Size: 'Number of JWTs to cache.' }],
    },
  },
  'exported-services': {
    summary: 'Makes services available to cluster peers. `Name` must be `default`.',
    fields: {
      Services: [
        'The exported services.',
        {
          Name: 'Name of the service, or `*` for all.',
          Consumers: [
            'Who may use it; at least one.',
            { Peer: 'Name of a peer.', Partition: ENTERPRISE, SamenessGroup: ENTERPRISE },
          ],
          Namespace: ENTERPRISE,
        },
      ],
    },
  },
} as const
