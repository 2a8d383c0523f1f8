/** Manifests of the applications and custom resources that the tests apply, in the namespace `default`. */
import { IMAGE } from '../../support/podman.ts'

/** The annotations of a pod in the mesh. */
export const INJECT = { 'consul.hashicorp.com/connect-inject': 'true' }

export const manifest = (objects: readonly object[]): string =>
  JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects })

/** A service with its account and pods, which only sleep. */
export function application(name: string, annotations: Record<string, string> = {}, replicas = 1): object[] {
  const labels = { app: name }
  const containers = [{ name, image: IMAGE, command: ['sleep', 'infinity'], ports: [{ containerPort: 8080 }] }]
  const spec = { serviceAccountName: name, terminationGracePeriodSeconds: 1, containers }
  const template = { metadata: { labels, annotations }, spec }
  const metadata = { name }
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata,
      spec: { selector: labels, ports: [{ port: 80, targetPort: 8080 }] },
    },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata,
      spec: { replicas, selector: { matchLabels: labels }, template },
    },
  ]
}

function entry(kind: string, path: string, spec: object) {
  const metadata = { name: path.split('/')[1] }
  return { path, resource: { apiVersion: 'consul.hashicorp.com/v1alpha1', kind, metadata, spec } }
}

/**
 * Each may depend on those before it. `accessLogs` and `clockSkewSeconds` are set because the controller takes their
 * defaults, which are Consul's, for a difference.
 */
export const CONFIG_ENTRIES = [
  entry('ProxyDefaults', 'proxy-defaults/global', {
    config: { protocol: 'http' },
    meshGateway: { mode: 'local' },
    accessLogs: { enabled: true },
  }),
  entry('Mesh', 'mesh/mesh', { transparentProxy: { meshDestinationsOnly: true } }),
  entry('ServiceDefaults', 'service-defaults/api', {
    protocol: 'http',
    upstreamConfig: {
      defaults: { limits: { maxConnections: 9 }, passiveHealthCheck: { interval: '2s', maxFailures: 3 } },
    },
  }),
  entry('ServiceResolver', 'service-resolver/api', {
    connectTimeout: '3s',
    subsets: { v1: { filter: 'Service.Meta.version == v1' }, v2: { onlyPassing: true } },
  }),
  entry('ServiceSplitter', 'service-splitter/api', {
    splits: [
      { weight: 66.7, serviceSubset: 'v1' },
      { weight: 33.3, serviceSubset: 'v2' },
    ],
  }),
  entry('ServiceRouter', 'service-router/api', {
    routes: [{ match: { http: { pathPrefix: '/v2' } }, destination: { serviceSubset: 'v2', requestTimeout: '5s' } }],
  }),
  entry('JWTProvider', 'jwt-provider/issuer', {
    issuer: 'test',
    clockSkewSeconds: 5,
    jsonWebKeySet: { local: { filename: '/keys.json' } },
  }),
  entry('ServiceIntentions', 'service-intentions/api', {
    destination: { name: 'api' },
    sources: [
      { name: 'web', action: 'allow' },
      { name: 'admin', permissions: [{ action: 'deny', http: { pathExact: '/x', methods: ['PUT'] } }] },
    ],
  }),
  entry('IngressGateway', 'ingress-gateway/ingress', {
    listeners: [{ port: 8080, protocol: 'http', services: [{ name: 'api' }] }],
  }),
  entry('TerminatingGateway', 'terminating-gateway/terminating', { services: [{ name: 'legacy' }] }),
]

const GATEWAY_API = 'gateway.networking.k8s.io/v1beta1'

/** An API gateway with a route to the service `api`. */
export const API_GATEWAY = [
  {
    apiVersion: GATEWAY_API,
    kind: 'Gateway',
    metadata: { name: 'edge' },
    spec: { gatewayClassName: 'consul', listeners: [{ name: 'http', protocol: 'HTTP', port: 8080 }] },
  },
  {
    apiVersion: GATEWAY_API,
    kind: 'HTTPRoute',
    metadata: { name: 'to-api' },
    spec: { parentRefs: [{ name: 'edge' }], rules: [{ backendRefs: [{ name: 'api', port: 80 }] }] },
  },
]
