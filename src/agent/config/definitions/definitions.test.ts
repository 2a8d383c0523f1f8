/**
 * Every kind of check decodes to the same definition from JSON files, HCL files and HTTP requests, in all spellings.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type CheckSettings, checkType, NO_CHECK_SETTINGS } from '../../../model/catalog/check-settings.ts'
import { checkRunError } from '../../../model/catalog/registration-rules.ts'
import { checkDefinitionBody, serviceDefinitionBody } from '../../../serve/http/decode/definitions.ts'
import { decodeJson } from '../../../wire/json/decode.ts'
import { load } from '../build.testing.ts'

type Fields = Record<string, string | number | boolean>

/** For each kind: the fields in a file, the fields in a request, and the expected result. */
const KINDS: Record<string, { file: Fields; http: Fields; run: Partial<CheckSettings> }> = {
  http: {
    file: { http: 'http://a/', method: 'POST', body: 'b', disable_redirects: true, tls_server_name: 's' },
    http: { HTTP: 'http://a/', Method: 'POST', Body: 'b', DisableRedirects: true, TLSServerName: 's' },
    run: { HTTP: 'http://a/', Method: 'POST', Body: 'b', DisableRedirects: true, TLSServerName: 's' },
  },
  tcp: {
    file: { tcp: 'a:1', tcp_use_tls: true, tls_skip_verify: true },
    http: { TCP: 'a:1', TCPUseTLS: true, TLSSkipVerify: true },
    run: { TCP: 'a:1', TCPUseTLS: true, TLSSkipVerify: true },
  },
  udp: { file: { udp: 'a:1' }, http: { UDP: 'a:1' }, run: { UDP: 'a:1' } },
  grpc: {
    file: { grpc: 'a:1/s', grpc_use_tls: true },
    http: { GRPC: 'a:1/s', GRPCUseTLS: true },
    run: { GRPC: 'a:1/s', GRPCUseTLS: true },
  },
  h2ping: {
    file: { h2ping: 'a:1', h2ping_use_tls: false },
    http: { H2PING: 'a:1', H2PingUseTLS: false },
    run: { H2PING: 'a:1', H2PingUseTLS: false },
  },
  os_service: { file: { os_service: 'nginx' }, http: { OSService: 'nginx' }, run: { OSService: 'nginx' } },
}
/** Fields that a request may also spell in snake case. A service's embedded check does not accept all of them. */
const SNAKE_CASE_FIELDS = [
  'tls_server_name',
  'tls_skip_verify',
  'tcp_use_tls',
  'grpc_use_tls',
  'h2ping_use_tls',
  'disable_redirects',
]
const camel = (name: string) => name.replaceAll('_', '')

const bytes = (value: unknown) => new TextEncoder().encode(JSON.stringify(value))

test('every kind of check decodes the same from every source', () => {
  for (const [kind, { file, http, run }] of Object.entries(KINDS)) {
    const common = { interval: '10s', failures_before_warning: 1, failures_before_critical: 2 }
    const hcl = Object.entries({ ...file, ...common }).map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`)
    const files = {
      'a.json': JSON.stringify({ check: { id: 'c', name: 'c', ...file, ...common } }),
      'b.hcl': `check {\n id = "d"\n name = "d"\n ${hcl.join('')}}`,
    }
    const { config } = load({ args: ['-dev', '-config-file=a.json', '-config-file=b.hcl'], files })
    const configured = config.checks.map((check) => check.run)
    const thresholds = { Interval: '10s', FailuresBeforeWarning: 1, FailuresBeforeCritical: 2 }
    const spelled = Object.fromEntries(
      Object.entries(http).map(([name, value]) => [
        SNAKE_CASE_FIELDS.find((other) => camel(other) === name.toLowerCase()) ?? name,
        value,
      ]),
    )
    const { disable_redirects: _, ...known } = spelled
    const expected = {
      ...NO_CHECK_SETTINGS,
      ...run,
      Interval: 10e9,
      FailuresBeforeWarning: 1,
      FailuresBeforeCritical: 2,
    }
    const requested = [
      decodeJson(bytes({ ...http, ...thresholds }), checkDefinitionBody)?.run,
      decodeJson(bytes({ ...spelled, ...thresholds }), checkDefinitionBody)?.run,
      decodeJson(bytes({ Name: 's', Check: { ...http, ...thresholds } }), serviceDefinitionBody)?.checks[0]?.run,
    ]
    for (const each of requested) assert.deepEqual(each, expected, kind)
    assert.equal(configured.length, 2)
    for (const each of configured) assert.deepEqual(each, { ...expected, OutputMaxSize: 4096 }, kind)
    const [ofService] = decodeJson(
      bytes({ Name: 's', Checks: [{ ...known, ...thresholds }] }),
      serviceDefinitionBody,
    )!.checks
    assert.deepEqual({ ...ofService!.run, DisableRedirects: expected.DisableRedirects }, expected, kind)
    assert.equal(checkType(expected), kind)
    assert.equal(checkRunError(expected), undefined)
    assert.match(
      checkRunError({ ...expected, Interval: 0 }) ?? '',
      /^Interval must be > 0 for Script, HTTP, H2PING, TCP, UDP/,
    )
  }
  assert.equal(
    checkRunError({
      ...NO_CHECK_SETTINGS,
      TCP: 'a:1',
      Interval: 1,
      FailuresBeforeWarning: 2,
      FailuresBeforeCritical: 1,
    }),
    "FailuresBeforeWarning can't be higher than FailuresBeforeCritical",
  )
})

test('a service with Unix sockets, a transparent proxy and a peer upstream', () => {
  const service = {
    name: 'web',
    socket_path: '/run/web',
    kind: 'connect-proxy',
    proxy: {
      destination_service_name: 'x',
      mode: 'transparent',
      transparent_proxy: { outbound_listener_port: 15001 },
      local_service_socket_path: '/run/x',
      upstreams: [
        {
          destination_name: 'y',
          destination_partition: 'default',
          destination_peer: 'p',
          local_bind_socket_path: '/run/y',
          local_bind_socket_mode: '0600',
        },
      ],
    },
  }
  const read = (definition: unknown) =>
    load({ args: ['-dev', '-config-file=f.json'], files: { 'f.json': JSON.stringify({ service: definition }) } }).config
      .services[0]!.service
  const { SocketPath, Proxy: proxy } = read(service)
  assert.deepEqual([SocketPath, proxy.Mode, proxy.LocalServiceSocketPath], ['/run/web', 'transparent', '/run/x'])
  assert.deepEqual(proxy.TransparentProxy, { OutboundListenerPort: 15001, DialedDirectly: false })
  const [upstream] = proxy.Upstreams!
  assert.deepEqual(
    [
      upstream!.DestinationPartition,
      upstream!.DestinationPeer,
      upstream!.LocalBindSocketPath,
      upstream!.LocalBindSocketMode,
    ],
    ['default', 'p', '/run/y', '0600'],
  )
  assert.ok(!('SocketPath' in read({ name: 'web' })))
  assert.throws(() => read({ ...service, proxy: { ...service.proxy, mode: 'odd' } }), /invalid proxy mode: "odd"/)
})

test('a sidecar that the catalog would refuse causes a warning', () => {
  const warningsFor = (upstream: object) => {
    const service = { name: 'web', connect: { sidecar_service: { proxy: { upstreams: [upstream] } } } }
    return load({
      args: ['-dev', '-config-file=a.json'],
      files: { 'a.json': JSON.stringify({ service }) },
    }).warnings.join()
  }
  assert.match(warningsFor({ destination_name: 'db' }), /sidecar of service "web": .*local bind port/s)
  assert.doesNotMatch(warningsFor({ destination_name: 'db', local_bind_port: 1 }), /sidecar/)
})
