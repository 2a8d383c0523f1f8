import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertGolden, type Generated, generateFor } from '../../../../test/support/xds.ts'
import type { EnvoyExtension } from '../../../model/config-entries/common.ts'
import type { HttpFilter } from '../../../model/envoy/types.ts'
import { emptyConfig, type ProxyInput } from '../proxy.ts'
import type { ProxyReader } from '../reader.ts'
import { applyExtensions } from './apply.ts'

const golden = (name: string) => new URL(`testdata/${name}.yaml`, import.meta.url)
const LAMBDA = { Name: 'builtin/aws/lambda', Arguments: { ARN: 'arn:aws:lambda:eu-west-1:111111111111:function:f' } }

const defaults = (Name: string, ...EnvoyExtensions: object[]) => ({ Kind: 'service-defaults', Name, EnvoyExtensions })
const lua = (Listener: string, Script: string) => ({ Name: 'builtin/lua', Arguments: { Listener, Script } })

function sidecar(entries: object[], ...upstreams: string[]): Promise<Generated> {
  const Upstreams = upstreams.map((DestinationName, i) => ({ DestinationName, LocalBindPort: 9000 + i }))
  const own = { DestinationServiceName: 'web', LocalServicePort: 8080, Upstreams }
  const services = [{ Kind: 'connect-proxy', ID: 'proxy', Service: 'proxy', Port: 21000, Proxy: own }]
  return generateFor({ entries, services, proxy: 'proxy' })
}

/** Each listener's filters: those of extensions in full, the others by name. */
function filtersOf({ listeners }: Generated): object {
  const brief = (filter: HttpFilter) => (/lua|wasm|ext_authz|lambda/.test(filter.name!) ? filter : filter.name)
  const byListener = listeners.map(({ name, filter_chains }) => {
    const filters = filter_chains!.flatMap((chain) => chain.filters!)
    return [name, filters.flatMap((filter) => (filter.typed_config!.http_filters as HttpFilter[]) ?? filter).map(brief)]
  })
  return Object.fromEntries(byListener)
}

test('an HTTP sidecar gets its own extensions, and only Lambda from its upstreams', async () => {
  const HttpService = {
    Target: { URI: '127.0.0.1:9191', Timeout: '250ms' },
    PathPrefix: '/check',
    AuthorizationRequest: {
      AllowedHeaders: [{ Prefix: 'x-', IgnoreCase: true }],
      HeadersToAdd: [{ Key: 'a', Value: 'b' }],
    },
    AuthorizationResponse: { AllowedUpstreamHeaders: [{ SafeRegex: 'x-user-.*' }] },
  }
  const Config = { HttpService, StatusOnError: 503, WithRequestBody: { MaxRequestBytes: 1024 } }
  const InsertOptions = { Location: 'BeforeFirstMatch', FilterName: 'envoy.filters.http.rbac' }
  const Remote = {
    HttpURI: { Service: { Name: 'files' }, URI: 'https://files/plugin.wasm', Timeout: '1500ms' },
    SHA256: 'abc',
    RetryPolicy: { NumRetries: 2, RetryBackOff: { MaxInterval: '10s' } },
  }
  const PluginConfig = { Name: 'waf', Configuration: '{"level":2}', VmConfig: { Code: { Remote } } }
  const own = defaults(
    'web',
    lua('outbound', '-- outbound'),
    { ...lua('inbound', '-- this Envoy'), EnvoyVersion: '>= 1.30, < 2', ConsulVersion: '~> 1.16.0' },
    { ...lua('inbound', '-- older Envoy'), EnvoyVersion: '< 1.30', Required: true },
    { ...lua('inbound', '-- newer Consul'), ConsulVersion: '>= 1.17' },
    { Name: 'builtin/ext-authz', Required: true, Arguments: { InsertOptions, Config } },
    { Name: 'builtin/wasm', Arguments: { Protocol: 'http', ListenerType: 'inbound', PluginConfig } },
  )
  const entries = [own, defaults('files', lua('outbound', '-- foreign')), defaults('function', LAMBDA)].map(
    (entry) => ({ ...entry, Protocol: 'http' }),
  )
  const generated = await sidecar(entries, 'files', 'function')
  const clusters = generated.clusters.filter(({ name }) => /function|authz/.test(name!))
  assertGolden(golden('http'), { ...filtersOf(generated), clusters, endpoints: generated.endpoints })
})

test('an extension for any release of a later Consul applies', async () => {
  const applies = async (ConsulVersion: string) => {
    const entry = { ...defaults('web', { ...lua('inbound', '-- mine'), ConsulVersion }), Protocol: 'http' }
    return JSON.stringify((await sidecar([entry])).listeners).includes('-- mine')
  }
  for (const met of ['1.20.2', '>= 1.21.0, < 1.21.5', '> 1.21.2, < 1.21.4', '~> 2.1', '> 2.0', '!= 1.16.4'])
    assert.equal(await applies(met), true, met)
  for (const unmet of ['< 1.16', '>= 2.2', '1.16.3']) assert.equal(await applies(unmet), false, unmet)
})

test('a TCP sidecar gets network filters, and overrides of the selected resources', async () => {
  const GrpcService = {
    Target: { Service: { Name: 'authz' } },
    Authority: 'authz',
    InitialMetadata: [{ Key: 'a', Value: 'b' }],
  }
  const VmConfig = { Code: { Local: { Filename: '/plugin.wasm' } }, EnvironmentVariables: { KeyValues: { A: 'b' } } }
  const patch = (ResourceType: string, service: string, Path: string, Value?: unknown) => ({
    ResourceFilter: {
      ResourceType,
      TrafficDirection: service ? 'outbound' : 'inbound',
      Services: service ? [{ Name: service }] : [],
    },
    Op: Value === undefined ? 'remove' : 'add',
    Path,
    Value,
  })
  const Patches = [
    patch('cluster', '', '/connect_timeout/seconds', 2),
    patch('cluster', 'db', '/upstream_connection_options/tcp_keepalive', { keepalive_probes: 3 }),
    patch('cluster', 'db', '/outlier_detection'),
    patch('cluster-load-assignment', 'db', '/policy/overprovisioning_factor', 120),
    patch('listener', 'db', '/stat_prefix', 'database'),
  ]
  const own = defaults(
    'web',
    { Name: 'builtin/ext-authz', Arguments: { Config: { GrpcService } } },
    {
      Name: 'builtin/wasm',
      Required: true,
      Arguments: { Protocol: 'tcp', ListenerType: 'inbound', PluginConfig: { VmConfig } },
    },
    { Name: 'builtin/property-override', Arguments: { Patches } },
  )
  const generated = await sidecar([own], 'db', 'authz')
  assertGolden(golden('tcp'), {
    ...filtersOf(generated),
    statPrefixes: generated.listeners.map(({ stat_prefix }) => stat_prefix ?? ''),
    clusters: generated.clusters.map(({ name, connect_timeout, outlier_detection, upstream_connection_options }) => ({
      name,
      connect_timeout,
      outlier_detection,
      upstream_connection_options,
    })),
    endpoints: generated.endpoints,
  })
})

test('a terminating gateway invokes the Lambda function of a linked service', async () => {
  const entries = [
    { ...defaults('function', LAMBDA, lua('inbound', '-- foreign')), Protocol: 'http' },
    { Kind: 'terminating-gateway', Name: 'gateway', Services: [{ Name: 'function' }] },
  ]
  const services = [{ Kind: 'terminating-gateway', ID: 'proxy', Service: 'gateway', Port: 8443 }]
  const generated = await generateFor({ entries, services, proxy: 'proxy' })
  const { clusters, routes, endpoints } = generated
  assertGolden(golden('terminating-gateway'), { ...filtersOf(generated), clusters, routes, endpoints })
})

test('a Lambda function gets the bare payload with PayloadPassthrough', async () => {
  const lambda = { ...LAMBDA, Arguments: { ...LAMBDA.Arguments, PayloadPassthrough: true } }
  const entries = [
    { ...defaults('function', lambda), Protocol: 'http' },
    { Kind: 'terminating-gateway', Name: 'gateway', Services: [{ Name: 'function' }] },
  ]
  const services = [{ Kind: 'terminating-gateway', ID: 'proxy', Service: 'gateway', Port: 8443 }]
  const { listeners } = await generateFor({ entries, services, proxy: 'proxy' })
  assert.match(JSON.stringify(listeners), /"payload_passthrough":true/)
})

function apply(extensions: Partial<EnvoyExtension>[], derive: () => unknown = () => null) {
  const EnvoyExtensions = extensions.map((each) => ({ EnvoyVersion: '', ConsulVersion: '', ...each }))
  const service = { Kind: 'connect-proxy', Proxy: { DestinationServiceName: 'web', EnvoyExtensions } }
  const warnings: string[] = []
  const reader = { derive, warn: (message: string) => warnings.push(message) } as unknown as ProxyReader
  const config = emptyConfig()
  return { unchanged: applyExtensions(reader, { service } as ProxyInput, config) === config, warnings }
}

test('a failing extension is skipped with a warning, unless it is required', () => {
  const Arguments = { Config: { GrpcService: { Target: { Service: { Name: 'authz' } } } } }
  const failing = { Name: 'builtin/ext-authz', Arguments }
  const cause = 'no upstream definition found for service "authz"'
  assert.deepEqual(apply([failing]), {
    unchanged: true,
    warnings: [`skipping extension "builtin/ext-authz" of service "web": ${cause}`],
  })
  assert.throws(() => apply([{ ...failing, Required: true }]), {
    message: `required extension "builtin/ext-authz" of service "web" failed: ${cause}`,
  })
})

test('a proxy without extensions reads nothing, and keeps its objects', () => {
  assert.deepEqual(
    apply([], () => assert.fail('read')),
    { unchanged: true, warnings: [] },
  )
})

test("an upstream's failing extension does not block its callers, even if it is required", () => {
  const extensions = [{ ...LAMBDA, Arguments: { ARN: 'f' }, Required: true, EnvoyVersion: '', ConsulVersion: '' }]
  const upstreams = [{ service: 'function', datacenter: 'dc1', clusters: [], routes: [], extensions }]
  const config = { ...emptyConfig(), upstreams }
  const warnings: string[] = []
  const reader = { derive: () => false, warn: (message: string) => warnings.push(message) } as unknown as ProxyReader
  assert.equal(applyExtensions(reader, { service: { Kind: 'connect-proxy', Proxy: {} } } as ProxyInput, config), config)
  assert.deepEqual(warnings, ['skipping extension "builtin/aws/lambda" of service "function": invalid ARN "f"'])
})

test('each local authorization service gets a cluster, which resolves only a host name', async () => {
  const extensions = ['localhost:9191', '127.0.0.1:9192', '[::1]:9193', ':9194'].map((URI) => ({
    Name: 'builtin/ext-authz',
    Arguments: { Config: { GrpcService: { Target: { URI } } } },
  }))
  const { clusters } = await sidecar([defaults('web', ...extensions)])
  assert.deepEqual(
    clusters.filter(({ name }) => name?.startsWith('local_ext_authz')).map(({ name, type }) => `${name} ${type}`),
    [
      'local_ext_authz STRICT_DNS',
      'local_ext_authz_2 STATIC',
      'local_ext_authz_3 STATIC',
      'local_ext_authz_4 STRICT_DNS',
    ],
  )
})
