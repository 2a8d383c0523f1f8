/** Invalid configurations are rejected, with Consul's message wherever it has one. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { diskOf, ETH0, file, load, loadError, one, type TestInput, wrong } from './build.testing.ts'
import { loadConfig } from './build.ts'
import type { ConfigDisk } from './input/files.ts'
import { CONFIG_SHAPE } from './keys.ts'

suite('config: invalid configurations', () => {
  test('an invalid key is reported with its position', () => {
    const files = { 'f.hcl': 'data_dir = "/d"\nports {\n  http = "x"\n}', 'g.json': '{"data_dir": "/d",\n "bogus": 1}' }
    assert.throws(
      () => load({ args: ['-config-file=f.hcl'], files }),
      /f\.hcl: 1 error.*\n\n\* At 3:3: 'ports\.http' expected/,
    )
    assert.throws(
      () => load({ args: ['-config-file=g.json'], files }),
      /g\.json: .*\n\t\* At 2:2: invalid config key bogus/,
    )
  })

  test('a data directory owned by another user', () => {
    const disk: ConfigDisk = {
      ...diskOf({}),
      kind(path) {
        if (path === '/d/mdb') throw Object.assign(new Error('EACCES: permission denied, stat'), { errno: -13 })
        return 'folder'
      },
    }
    const args = ['-server', '-data-dir=/d']
    assert.throws(
      () => loadConfig({ args, hostname: 'h', interfaces: [ETH0], disk }),
      /^ConfigError: data_dir "\/d": permission denied\. The user that runs the agent/,
    )
  })

  const server = ['-server', '-data-dir=/d']
  const REFUSED: [what: string, given: TestInput, text: string][] = [
    ['no data directory', {}, 'data_dir cannot be empty'],
    ['a file as data directory', { args: ['-data-dir=x'], files: { x: '' } }, 'data_dir "x" is not a directory'],
    ['positional arguments', { args: ['-dev', 'a', 'b'] }, 'Unexpected extra arguments: [a b]'],
    ['bootstrap of a client', { args: ['-bootstrap', '-data-dir=/d'] }, "'bootstrap = true' requires 'server = true'"],
    [
      'bootstrap_expect on a client',
      { args: ['-bootstrap-expect=3', '-data-dir=/d'] },
      "'bootstrap_expect > 0' requires 'server = true'",
    ],
    [
      'bootstrap_expect in dev mode',
      { args: ['-dev', '-bootstrap-expect=3'] },
      "'bootstrap_expect > 0' not allowed in dev mode",
    ],
    [
      'both ways to bootstrap',
      { args: [...server, '-bootstrap', '-bootstrap-expect=2'] },
      "'bootstrap_expect > 0' and 'bootstrap = true' are mutually exclusive",
    ],
    [
      'a negative bootstrap_expect',
      { args: [...server, '-bootstrap-expect=-1'] },
      'bootstrap_expect cannot be -1. Must be greater than or equal to zero',
    ],
    [
      'one port for two listeners',
      { args: [...server, '-http-port=8600'] },
      'HTTP address 127.0.0.1:8600 already configured for DNS',
    ],
    [
      'one port for RPC and gossip',
      { args: [...server, '-server-port=8301'] },
      'Serf Advertise LAN address 10.1.2.3:8301 already configured for RPC Advertise',
    ],
    ['a port too high', { args: ['-dev', '-http-port=70000'] }, one('ports.http: invalid port: 70000')],
    ['no bind address', { args: [...server, '-bind='] }, 'bind_addr cannot be empty'],
    [
      'two bind addresses',
      { args: [...server, '-bind=1.1.1.1 2.2.2.2'] },
      "bind_addr cannot contain multiple addresses. Use 'addresses.{dns,http,https}' instead.",
    ],
    ['a socket to bind', { args: [...server, '-bind=unix:///x'] }, 'bind_addr cannot be a unix socket'],
    ['a name to bind', { args: [...server, '-bind=foo'] }, one('bind_addr: invalid ip address: foo')],
    [
      'an address of an unknown interface',
      { args: [...server, '-bind={{ GetInterfaceIP "x" }}'] },
      one('bind_addr: error parsing "{{ GetInterfaceIP \\"x\\" }}": no address on an interface "x"'),
    ],
    [
      'a wildcard advertise address',
      { args: [...server, '-advertise=0.0.0.0'] },
      'Advertise address cannot be 0.0.0.0, :: or [::]',
    ],
    [
      'a wildcard WAN advertise address',
      { args: [...server, '-advertise-wan=::'] },
      'Advertise WAN address cannot be 0.0.0.0, :: or [::]',
    ],
    ['an advertised name', { args: [...server, '-advertise=foo'] }, one('advertise_addr: invalid ip address: foo')],
    ['no address to advertise', { args: server, interfaces: [] }, 'No private IPv4 address found'],
    ['no IPv6 address to advertise', { args: [...server, '-bind=::'] }, 'No public IPv6 address found'],
    [
      'several addresses to advertise',
      { args: server, interfaces: [ETH0, { ...ETH0, address: '10.9.9.9' }] },
      "Multiple private IPv4 addresses found. Please configure one with 'bind' and/or 'advertise'.",
    ],
    ['a client name', { args: [...server, '-client=foo'] }, one('client_addr: invalid ip address: foo')],
    ['a client socket', { args: [...server, '-client=unix:///x'] }, one('client_addr cannot be a unix socket')],
    ['a DNS socket', file({ data_dir: '/d', addresses: { dns: 'unix:///x' } }), 'DNS address cannot be a unix socket'],
    ['an empty node name', { args: ['-dev', '-node= '] }, 'node_name cannot be empty'],
    [
      'a datacenter with a space',
      { args: ['-dev', '-datacenter=A b'] },
      'datacenter cannot be "a b". Please use only [a-z0-9-_]',
    ],
    ['no datacenter', { args: ['-dev', '-datacenter='] }, 'datacenter cannot be empty'],
    [
      'an unknown log level',
      { args: ['-dev', '-log-level=foo'] },
      'Invalid log level: foo. Valid log levels are: [TRACE DEBUG INFO WARN ERR ERROR]',
    ],
    [
      'an invalid node ID',
      { args: ['-dev', '-node-id=x'] },
      'failed to setup node ID: specified NodeID is invalid: uuid string is wrong length',
    ],
    [
      'reserved node meta',
      { args: ['-dev', '-node-meta=consul-x:1'] },
      "node_meta invalid: Couldn't load metadata pair ('consul-x', '1'): Key prefix 'consul-' is reserved for internal use",
    ],
    [
      'a second domain that looks like a query',
      { args: ['-dev', '-alt-domain=service.foo'] },
      'alt_domain cannot start with {service,connect,node,query,addr,dc1}',
    ],
    [
      'a wildcard recursor',
      { args: ['-dev', '-recursor=0.0.0.0'] },
      'DNS recursor address cannot be 0.0.0.0, :: or [::]',
    ],
    ['a segment', { args: ['-dev', '-segment=a'] }, 'Network segments are not supported in this version of Consul'],
    [
      'no check output',
      { args: ['-dev', '-check_output_max_size=0'] },
      'check_output_max_size must be positive, to discard check output use the discard_check_output flag',
    ],
    [
      'a wrong format',
      { args: ['-dev', '-config-format=xml'] },
      "config: -config-format must be either 'hcl' or 'json'",
    ],
    [
      'a missing file',
      { args: ['-dev', '-config-file=/nope'] },
      'config: Open failed on /nope. open /nope: no such file or directory',
    ],
    [
      'malformed HCL',
      { args: ['-dev', '-config-file=a.hcl'], files: { 'a.hcl': 'server = true\nports { http = }' } },
      'failed to parse a.hcl: At 2:17: object expected closing RBRACE got: EOF',
    ],
    [
      'HCL as a flag',
      { args: ['-dev', '-hcl=ports = 1', '-hcl=x = 1'] },
      "failed to parse flags-0.hcl: 1 error(s) decoding:\n\n* 'ports' expected a map, got 'int'",
    ],
    [
      'JSON with trailing data',
      { args: ['-dev', '-config-file=a.json'], files: { 'a.json': '{} x' } },
      "failed to parse a.json: At 1:4: invalid character 'x' after top-level value",
    ],
    [
      'truncated JSON',
      { args: ['-dev', '-config-file=a.json'], files: { 'a.json': '{"server": tru' } },
      'failed to parse a.json: At 1:15: unexpected end of JSON input',
    ],
    [
      'a trailing comma in a .json file',
      { args: ['-dev', '-config-file=a.json'], files: { 'a.json': '{"recursors": [\n "a",]}' } },
      "failed to parse a.json: At 2:6: invalid character ']' looking for beginning of value",
    ],
    [
      'a repeated single block',
      { args: ['-dev', '-config-file=a.hcl'], files: { 'a.hcl': 'service { name = "a" } service { name = "b" }' } },
      "failed to parse a.hcl: 1 error(s) decoding:\n\n* 'service' expected a map, got 'slice' (repeated at 1:32; for several, use a list: services = [{ … }, { … }])",
    ],
    [
      'a list for a file',
      file([1]),
      'failed to parse f.json: json: cannot unmarshal array into Go value of type map[string]interface {}',
    ],
    [
      'unknown keys',
      file({ bogus: 1, ports: { foo: 1 }, service: { nam: 'x' } }),
      'failed to parse f.json: 3 errors occurred:\n\t* invalid config key bogus\n\t* invalid config key ports.foo\n\t* invalid config key service.nam: did you mean service.name?\n\n',
    ],
    [
      'a number for text',
      file({ data_dir: 1 }),
      wrong("'data_dir' expected type 'string', got unconvertible type 'float64'"),
    ],
    [
      'text for a number',
      file({ ports: { http: '1' } }),
      wrong("'ports.http' expected type 'int', got unconvertible type 'string'"),
    ],
    [
      'text for a list',
      file({ recursors: 'x' }),
      wrong("'recursors': source data must be an array or slice, got string"),
    ],
    ['a number for a section', file({ ports: 3 }), wrong("'ports' expected a map, got 'float64'")],
    [
      'several wrong types',
      file({ service: { port: '80', tags: [1] }, server: 1, bogus: 2, node_meta: { a: 1 } }),
      wrong(
        "'node_meta[a]' expected type 'string', got unconvertible type 'float64'",
        "'server' expected type 'bool', got unconvertible type 'float64'",
        "'service.port' expected type 'int', got unconvertible type 'string'",
        "'service.tags[0]' expected type 'string', got unconvertible type 'float64'",
      ),
    ],
    [
      'a size below zero',
      file({ limits: { kv_max_value_size: -1 } }),
      wrong("cannot parse 'limits.kv_max_value_size', -1.000000 overflows uint"),
    ],
    [
      'a duration without unit',
      file({ data_dir: '/d', max_query_time: '5' }),
      one('max_query_time: invalid duration: "5": time: missing unit in duration "5"'),
    ],
    [
      'an invalid TTL',
      file({ data_dir: '/d', dns_config: { service_ttl: { a: 'x' } } }),
      one('dns_config.service_ttl["a"]: invalid duration: "x": time: invalid duration "x"'),
    ],
    [
      'a duration below zero',
      file({ data_dir: '/d', max_query_time: '-5s' }),
      one('max_query_time cannot be -5s. Must not be negative'),
    ],
    [
      'a raft_multiplier above 10',
      file({ performance: { raft_multiplier: 11 } }),
      'performance.raft_multiplier cannot be 11. Must be between 1 and 10',
    ],
    [
      'a service with a socket path and a port',
      file({ data_dir: '/d', service: { name: 'web', socket_path: '/run/web.sock', port: 80 } }),
      '1 error occurred:\n\t* service web cannot have both socket path /run/web.sock and address/port\n\n',
    ],
    [
      'a sidecar with a socket path and an address',
      file({
        data_dir: '/d',
        service: { name: 'web', connect: { sidecar_service: { socket_path: '/run/p', address: '10.0.0.1' } } },
      }),
      '1 error occurred:\n\t* service  cannot have both socket path /run/p and address/port\n\n',
    ],
    [
      'a key that Proconsul has removed',
      file({ proconsul: { state_engine: 'lmdb' } }),
      'failed to parse f.json: 1 error occurred:\n\t* invalid config key proconsul.state_engine: remove it, since the state is always in memory\n\n',
    ],
    [
      'a misspelled key, one in the wrong place, and one of a later version',
      file({ data_dirr: 1, default_policy: 'deny', acl: { tokens: { agnt: 'x' } } }),
      `failed to parse f.json: 3 errors occurred:
\t* invalid config key data_dirr: did you mean data_dir?
\t* invalid config key default_policy: did you mean acl.default_policy?
\t* invalid config key acl.tokens.agnt: did you mean acl.tokens.agent?

`,
    ],
    [
      'a removed key',
      file({ data_dir: '/d', checks: [{ name: 'a', script: 'x', interval: '1s' }] }),
      'failed to parse f.json: 1 error occurred:\n\t* invalid config key checks[0].script: use args, a list of the program and its arguments\n\n',
    ],
    [
      'a file with an unknown extension',
      { args: ['-dev', '-config-file=consul.conf'], files: { 'consul.conf': 'server = true' } },
      'consul.conf has neither a .hcl nor a .json extension: specify its format with -config-format',
    ],
    [
      'gRPC with a certificate, on the port that has no TLS',
      file({ data_dir: '/d', ports: { grpc: 8502 }, cert_file: 'x.pem' }),
      'ports.grpc has no TLS since Consul 1.14, and a certificate is configured for gRPC: set ports.grpc_tls as well (-1 for none)',
    ],
    [
      'a TLS setting in the wrong block',
      file({ data_dir: '/d', tls: { https: { verify_server_hostname: true } } }),
      'tls.https.verify_server_hostname is not valid in this block: use tls.defaults.verify_server_hostname, tls.internal_rpc.verify_server_hostname',
    ],
    [
      'TLS values that do not exist',
      file({
        data_dir: '/d',
        tls: {
          defaults: { tls_min_version: 'tls12' },
          https: { tls_cipher_suites: 'A,TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA' },
        },
      }),
      `2 errors occurred:
\t* tls.defaults.tls_min_version: unknown version "tls12", must be one of TLS_AUTO, TLSv1_0, TLSv1_1, TLSv1_2, TLSv1_3
\t* tls.https.tls_cipher_suites: unsupported cipher suites: A

`,
    ],
    [
      'no port for RPC',
      { args: ['-data-dir=/d', '-server-port=-1'] },
      'ports.server cannot be disabled: every agent needs it',
    ],
  ]
  for (const [what, sources, text] of REFUSED) test(what, () => assert.equal(loadError(sources), text))

  test('the error for malformed JSON names the file', () => {
    for (const text of ['{', '{"a":}', '\n', '{} {}']) {
      assert.match(
        loadError({ args: ['-config-file=f.json'], files: { 'f.json': text } }),
        /^failed to parse f\.json: ./,
      )
    }
  })

  test('command line errors have different codes than configuration errors', () => {
    assert.throws(() => load({ args: ['-bogus'] }), { code: 'flags', message: 'flag provided but not defined: -bogus' })
    assert.throws(() => load({ args: ['-h'] }), { code: 'help' })
    assert.throws(() => load({ args: [] }), { code: 'refused' })
  })

  test('any file content yields either a configuration or an error message', async () => {
    const keys = [...CONFIG_SHAPE.fields.keys()]
    const sections = fc.dictionary(fc.constantFrom(...keys), fc.jsonValue({ maxDepth: 3 }))
    await fc.assert(
      fc.property(sections, (value) => {
        assert.equal(
          typeof loadError({ args: ['-dev', '-config-file=f.json'], files: { 'f.json': JSON.stringify(value) } }),
          'string',
        )
      }),
      { numRuns: 300 },
    )
  })
})
