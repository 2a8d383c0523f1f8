/** The config entries, keys and policies of the sample datacenter (sample.ts). */

const allow = (Name: string) => ({ Name, Action: 'allow' })
const intentions = (Name: string, ...Sources: object[]) => ({ Kind: 'service-intentions', Name, Sources })

export const CONFIG_ENTRIES: readonly object[] = [
  { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } },
  { Kind: 'service-defaults', Name: 'postgres', Protocol: 'tcp' },
  { Kind: 'service-defaults', Name: 'redis', Protocol: 'tcp' },
  { Kind: 'service-defaults', Name: 'web', Protocol: 'http', Meta: { team: 'storefront' } },
  {
    Kind: 'service-resolver',
    Name: 'api',
    DefaultSubset: 'v1',
    ConnectTimeout: '3s',
    Subsets: { v1: { Filter: 'Service.Meta.version == v1' }, v2: { Filter: 'Service.Meta.version == v2' } },
  },
  {
    Kind: 'service-splitter',
    Name: 'api',
    Splits: [
      { Weight: 90, ServiceSubset: 'v1' },
      { Weight: 10, ServiceSubset: 'v2' },
    ],
  },
  {
    Kind: 'service-router',
    Name: 'api',
    Routes: [
      { Match: { HTTP: { PathPrefix: '/search' } }, Destination: { Service: 'search', NumRetries: 2 } },
      { Match: { HTTP: { Header: [{ Name: 'x-canary', Exact: '1' }] } }, Destination: { ServiceSubset: 'v2' } },
    ],
  },
  {
    Kind: 'ingress-gateway',
    Name: 'ingress',
    Listeners: [{ Port: 8443, Protocol: 'http', Services: [{ Name: 'web' }] }],
  },
  { Kind: 'terminating-gateway', Name: 'terminating', Services: [{ Name: 'postgres' }, { Name: 'redis' }] },
  intentions('web', allow('ingress')),
  intentions('api', allow('web'), { Name: 'reviews', Action: 'deny', Description: 'Moved to the public endpoint' }),
  intentions('auth', allow('web')),
  intentions('accounts', allow('api'), allow('auth')),
  intentions('cart', allow('api'), allow('checkout')),
  intentions('catalog', allow('*')),
  intentions('checkout', allow('api')),
  intentions('postgres', ...['accounts', 'billing', 'catalog', 'orders', 'payments'].map(allow)),
  intentions('payments', {
    Name: 'checkout',
    Permissions: [
      { Action: 'deny', HTTP: { PathPrefix: '/admin' } },
      { Action: 'allow', HTTP: { PathPrefix: '/v1/charges', Methods: ['GET', 'POST'] } },
    ],
  }),
]

const shopSettings = (retries: number, timeout: string) => `# Read by all instances of the shop
currency: EUR
checkout:
  retries: ${retries}
  timeout: "${timeout}"
  providers:
    - card
    - invoice
`

/** In the order of writing; a key that repeats has a history. */
export const KEYS: readonly (readonly [key: string, value: string])[] = [
  ['shop/settings.yaml', shopSettings(1, '5s')],
  ['shop/settings.yaml', shopSettings(3, '2s')],
  ['shop/features/new-search', 'true'],
  ['shop/features/one-click-checkout', 'false'],
  ['shop/banner', 'Summer sale'],
  ['shop/maintenance', 'false'],
  ['shop/payments/limits.json', JSON.stringify({ perMinute: 600, burst: 50, currencies: ['EUR', 'USD'] }, null, 2)],
  ['deploy/web/version', '203'],
  ['deploy/checkout/version', '12'],
  ['motd', 'Deployments are frozen until Monday.'],
]

export const POLICIES: readonly object[] = [
  {
    Name: 'deploy-web',
    Description: 'Registers web, and records its version',
    Rules:
      'service "web" {\n  policy     = "write"\n  intentions = "write"\n}\n\nkey_prefix "deploy/web/" {\n  policy = "write"\n}\n',
  },
  {
    Name: 'read-catalog',
    Description: 'Sees all services and nodes',
    Rules: 'service_prefix "" {\n  policy = "read"\n}\n\nnode_prefix "" {\n  policy = "read"\n}\n',
  },
  { Name: 'feature-flags', Rules: 'key_prefix "shop/features/" {\n  policy = "write"\n}\n' },
]
