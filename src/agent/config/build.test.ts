/** Valid configurations: their values, source precedence and warnings. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { diskOf, ETH0, file, LOOPBACK, load, loadError } from './build.testing.ts'
import { RENAMED } from './input/deprecated-names.ts'
import { AGENT_FLAGS } from './input/flags.ts'
import type { Settings } from './input/settings.ts'
import type { Shape } from './input/shapes.ts'
import { gatherSettings } from './input/sources.ts'
import { CONFIG_SHAPE } from './keys.ts'
import type { Interface } from './network/addresses.ts'

suite('config: modes', () => {
  test('dev mode', () => {
    const { config, warnings } = load({ args: ['-dev'] })
    assert.deepEqual(warnings, [])
    assert.deepEqual(
      [config.dev, config.server, config.bootstrap, config.bindAddr, config.advertiseAddr, config.logLevel],
      [true, true, false, '127.0.0.1', '127.0.0.1', 'debug'],
    )
    assert.deepEqual(config.ports, {
      dns: 8600,
      http: 8500,
      https: -1,
      grpc: 8502,
      grpcTls: 8503,
      serfLan: 8301,
      serfWan: 8302,
      server: 8300,
    })
    assert.equal(config.raftMultiplier, 1)
    assert.equal(config.dataDir, '')
    assert.deepEqual([config.leaveOnTerminate, config.skipLeaveOnInterrupt], [false, true])
  })

  test('a server', () => {
    const { config, warnings } = load({ args: ['-server', '-bootstrap', '-data-dir=/d'] })
    assert.deepEqual(warnings, ['bootstrap = true: do not enable unless necessary'])
    assert.deepEqual(
      [config.bindAddr, config.advertiseAddr, config.clientAddrs],
      ['0.0.0.0', '10.1.2.3', ['127.0.0.1']],
    )
    assert.deepEqual(config.taggedAddresses, {
      lan: '10.1.2.3',
      lan_ipv4: '10.1.2.3',
      wan: '10.1.2.3',
      wan_ipv4: '10.1.2.3',
    })
    assert.deepEqual([config.nodeName, config.datacenter, config.dataDir], ['host', 'dc1', '/d'])
    assert.deepEqual([config.raftMultiplier, config.logLevel, config.ports.grpc], [5, 'info', -1])
  })

  test('a client', () => {
    const { config } = load({ args: ['-data-dir=/d'] })
    assert.equal(config.server, false)
    assert.deepEqual([config.leaveOnTerminate, config.skipLeaveOnInterrupt], [true, false])
  })

  test('one expected server is bootstrap mode', () => {
    const { config, warnings } = load({ args: ['-server', '-bootstrap-expect=1', '-data-dir=/d'] })
    assert.deepEqual([config.bootstrap, config.bootstrapExpect], [true, 0])
    assert.equal(warnings[0], 'BootstrapExpect is set to 1; this is the same as Bootstrap mode.')
  })

  test('several expected servers', () => {
    assert.deepEqual(load({ args: ['-server', '-bootstrap-expect=3', '-data-dir=/d'] }).warnings, [
      'bootstrap_expect > 0: expecting 3 servers',
    ])
    assert.equal(load({ args: ['-server', '-bootstrap-expect=4', '-data-dir=/d'] }).warnings.length, 2)
  })
})

suite('config: precedence', () => {
  test('flags over files, later files over earlier ones, files over dev mode', () => {
    const { config } = load({
      args: ['-dev', '-config-file=z.json', '-config-dir=conf', '-http-port=7000', '-datacenter=EAST'],
      files: {
        'z.json': '{"node_name":"z","ports":{"http":1,"dns":2},"log_level":"warn","datacenter":"west"}',
        'conf/b.json': '{"node_name":"b"}',
        'conf/a.json': '{"node_name":"a","ports":{"dns":3}}',
        'conf/notes.txt': 'not JSON at all',
        'conf/sub/c.json': '{"node_name":"c"}',
      },
    })
    assert.deepEqual([config.nodeName, config.datacenter, config.logLevel], ['b', 'east', 'warn'])
    assert.deepEqual([config.ports.http, config.ports.dns], [7000, 3])
  })

  test('lists are concatenated with flags first, and maps are merged', () => {
    const { config } = load({
      args: ['-dev', '-recursor=1.1.1.1', '-node-meta=a:flag', '-config-file=f.json', '-config-file=g.json'],
      files: {
        'f.json': '{"recursors":["2.2.2.2"],"node_meta":{"a":"f","b":"f"}}',
        'g.json': '{"recursors":["3.3.3.3","1.1.1.1"],"node_meta":{"b":"g"}}',
      },
    })
    assert.deepEqual(config.dns.recursors, ['1.1.1.1', '2.2.2.2', '3.3.3.3'])
    assert.deepEqual(config.nodeMeta, { a: 'flag', b: 'g' })
  })

  test('embedder settings have the highest precedence, and may use port 0', () => {
    const { config } = load({ args: ['-dev', '-http-port=0'], settings: { ports: { dns: 0 }, node_name: 'inside' } })
    assert.deepEqual([config.ports.http, config.ports.dns, config.nodeName], [-1, 0, 'inside'])
  })

  test('an empty file is accepted', () => {
    assert.equal(load({ args: ['-dev', '-config-file=f.json'], files: { 'f.json': '' } }).config.dev, true)
  })
})

suite('config: values', () => {
  test('DNS, limit and timing settings', () => {
    const { config } = load({
      ...file({
        data_dir: '/d',
        domain: 'Example.COM',
        alt_domain: 'alt',
        dns_config: {
          node_ttl: '1m30s',
          service_ttl: { '*': '10s', web: '1h' },
          soa: { min_ttl: 60, refresh: 5 },
          udp_answer_limit: 8,
          only_passing: true,
        },
        limits: { kv_max_value_size: 1024, http_max_conns_per_client: -1 },
        performance: { raft_multiplier: 10, rpc_hold_timeout: '1500ms' },
        check_update_interval: '0s',
        http_config: { response_headers: { 'X-Y': 'z' } },
        max_query_time: '10m',
      }),
    })
    assert.equal(config.dns.domain, 'example.com.')
    assert.equal(config.dns.altDomain, 'alt.')
    assert.equal(config.dns.nodeTtlSeconds, 90)
    assert.deepEqual(config.dns.serviceTtlSeconds, { '*': 10, web: 3600 })
    assert.deepEqual(config.dns.soa, { refresh: 5, retry: 600, expire: 86400, minttl: 60 })
    assert.deepEqual([config.kvMaxValueSize, config.txnMaxReqLen], [1024, 524288])
    assert.deepEqual([config.rpcHoldTimeout, config.checkUpdateInterval, config.raftMultiplier], [1500, 0, 10])
    assert.deepEqual(config.httpResponseHeaders, { 'X-Y': 'z' })
  })

  test('keys are case-insensitive, one-element lists are unwrapped, and null means unset', () => {
    const { config } = load(file({ Data_Dir: '/d', ports: [{ http: 1 }], node_name: null, client_addr: ['1.2.3.4'] }))
    assert.deepEqual([config.dataDir, config.ports.http, config.nodeName], ['/d', 1, 'host'])
    assert.deepEqual(config.clientAddrs, ['1.2.3.4'])
  })

  test('address templates and multiple client addresses', () => {
    const wifi: Interface = { name: 'wlan0', address: '192.168.7.7', family: 4, internal: false }
    const { config } = load({
      args: ['-data-dir=/d', '-bind={{ GetInterfaceIP "wlan0" }}', '-client=127.0.0.1 {{ GetPrivateIP }} [::]'],
      interfaces: [LOOPBACK, ETH0, wifi],
    })
    assert.deepEqual([config.bindAddr, config.advertiseAddr], ['192.168.7.7', '192.168.7.7'])
    assert.deepEqual(config.clientAddrs, ['127.0.0.1', '10.1.2.3', '::'])
  })

  test('an advertised address whose template finds nothing gets its default, with a warning', () => {
    const none = '{{ GetInterfaceIP "none" }}'
    const keys = { advertise_addr: none, advertise_addr_wan: none, advertise_addr_ipv6: none }
    const { config, warnings } = load(file({ data_dir: '/d', ...keys }))
    assert.deepEqual([config.advertiseAddr, config.advertiseAddrWan], ['10.1.2.3', '10.1.2.3'])
    assert.equal(warnings.filter((each) => /^advertise_addr\w* has no effect.*"none"$/.test(each)).length, 3)
  })

  test('listeners may have their own addresses', () => {
    const { config } = load(file({ data_dir: '/d', addresses: { http: '10.1.2.3', dns: '0.0.0.0', grpc: '10.1.2.4' } }))
    const { http, dns, https, grpc, grpcTls } = config.addresses
    assert.deepEqual([http, dns, grpc], [['10.1.2.3'], ['0.0.0.0'], ['10.1.2.4']])
    assert.deepEqual([https, grpcTls], [['127.0.0.1'], ['127.0.0.1']])
  })

  test('separate WAN and IPv6 advertise addresses', () => {
    const { config } = load(
      file({ data_dir: '/d', bind_addr: '10.1.2.3', advertise_addr_wan: '5.6.7.8', advertise_addr_ipv6: 'FD00:0::1' }),
    )
    assert.deepEqual(config.taggedAddresses, {
      lan: '10.1.2.3',
      lan_ipv4: '10.1.2.3',
      lan_ipv6: 'fd00::1',
      wan: '5.6.7.8',
      wan_ipv4: '5.6.7.8',
    })
  })

  test('loopback is advertised if there is no other interface', () => {
    assert.equal(load({ args: ['-data-dir=/d'], interfaces: [LOOPBACK] }).config.advertiseAddr, '127.0.0.1')
  })
})

suite('config: warnings', () => {
  test('node names that are invalid in DNS', () => {
    const dotted = load({ args: ['-dev', '-node=a.b'] })
    assert.deepEqual(dotted.warnings, [
      'Node name "a.b" will not be discoverable via DNS due to invalid characters. Valid characters include all alpha-numerics and dashes.',
    ])
    const long = load({ args: ['-dev', `-node=${'a'.repeat(64)}`] })
    assert.match(long.warnings[0]!, /too long/)
  })

  test('unimplemented, Enterprise and deprecated keys, and skipped files', () => {
    const { warnings } = load({
      args: ['-dev', '-ui', '-config-dir=c'],
      files: {
        'c/a.json': JSON.stringify({
          acl_enforce_version_8: true,
          audit: { enabled: true, rpc_enabled: true },
          services: [{ name: 'web' }],
          check: { id: 'c', args: ['x'], interval: '1s' },
          telemetry: { circonus_api_app: 'p' },
          domain: 'consul',
        }),
        'c/b.txt': '',
      },
    })
    assert.deepEqual(warnings.sort(), [
      '"audit.rpc_enabled" is a Consul Enterprise configuration and will have no effect',
      'Proconsul has no Circonus metrics sink yet: telemetry.circonus_api_app has no effect',
      'audit.enabled is true, but no audit.sink is configured: no events will be written',
      'config key "acl_enforce_version_8" is deprecated and should be removed',
      'skipping file c/b.txt, extension must be .hcl or .json, or config format must be set',
    ])
  })
})

suite('config: duplicate keys', () => {
  test('the last of two service keys in a JSON object wins, with a warning', () => {
    const text =
      '{"service": {"name": "a", "check": {"ttl": "1s"}},\n "service": {"name": "b", "check": {"ttl": "1s"}}}'
    const { config, warnings } = load({ args: ['-dev', '-config-file=f.json'], files: { 'f.json': text } })
    assert.deepEqual(
      config.services.map(({ service }) => service.Service),
      ['b'],
    )
    assert.match(warnings.join('\n'), /^f\.json: At 2:13: duplicate key service/)
  })
})

suite('config: deprecated names', () => {
  const warned = (value: object) => load(file({ data_dir: '/d', ...value })).warnings

  test('each maps to its replacement, with a warning', () => {
    const { config, warnings } = load(
      file({ data_dir: '/d', start_join: ['a'], acl_token: 'x', tls_min_version: 'tls13' }),
    )
    assert.deepEqual(config.gossip.lan.join.atStart, ['a'])
    const renamed = [
      ['start_join', 'retry_join'],
      ['acl_token', 'acl.tokens.default'],
      ['tls_min_version', 'tls.defaults.tls_min_version'],
    ].map(([old, now]) => `The '${old}' field is deprecated. Use the '${now}' field instead.`)
    assert.deepEqual(
      warnings.filter((text) => text.includes('deprecated')),
      renamed,
    )
  })

  test('the new name wins within a file, and the later file wins across files', () => {
    const files = {
      'a.json': '{"data_dir":"/d","acl":{"tokens":{"agent":"new"}},"acl_agent_token":"old","ui":false}',
      'b.hcl': 'ui = true',
    }
    const read = (...names: string[]) =>
      gatherSettings({ args: names.map((name) => `-config-file=${name}`) }, diskOf(files))
    const { acl, ui_config } = read('a.json').settings as Record<string, Settings>
    assert.deepEqual([acl?.tokens, ui_config], [{ agent: 'new' }, { enabled: false }])
    assert.deepEqual(read('a.json', 'b.hcl').settings.ui_config, { enabled: true })
  })

  test('of two deprecated names for a token the more recent wins, in any order', () => {
    const { config } = load(
      file({
        data_dir: '/d',
        acl_agent_master_token: 'oldest',
        acl_master_token: 'oldest',
        acl: { tokens: { master: 'older', agent_master: 'older' } },
      }),
    )
    assert.deepEqual([config.acl.tokens.agent_recovery, config.acl.initialManagement], ['older', 'older'])
  })

  test('a replication token enables replication, overriding the deprecated key', () => {
    const { config } = load(file({ data_dir: '/d', enable_acl_replication: false, acl_replication_token: 'x' }))
    assert.deepEqual([config.acl.tokenReplication, config.acl.tokens.replication], [true, 'x'])
  })

  test('an ACL datacenter turns ACLs on', () => {
    const { config } = load(file({ data_dir: '/d', acl_datacenter: 'dc1', acl: { enabled: false } }))
    assert.equal(config.acl.enabled, true)
  })

  test('deprecated flags cause a warning', () => {
    const { warnings } = load({ args: ['-dev', '-join=a'] })
    assert.deepEqual(warnings, ["The flag '-join' is deprecated. Use the '-retry-join' flag instead."])
  })

  test('settings removed in 1.16 still work, with a warning', () => {
    assert.equal(
      warned({ server: true, bootstrap: true, raft_protocol: 2 }).filter((text) => /raft_protocol/.test(text)).length,
      1,
    )
    assert.equal(warned({ acl_disabled_ttl: '5s' }).filter((text) => /disabled_ttl/.test(text)).length, 1)
    assert.equal(warned({ acl: { disabled_ttl: '5s' } }).filter((text) => /disabled_ttl/.test(text)).length, 1)
  })

  test('only cloud auto-join entries that cannot work cause a warning', () => {
    assert.deepEqual(warned({ retry_join: ['10.0.0.1', 'provider=aws tag_key=a', 'exec=d provider=os'] }), [])
    const [unsupported, invalid, ...others] = warned({
      retry_join: ['10.0.0.1', 'provider=os password=s3same'],
      auto_config: { server_addresses: ['provider=azure secret_access_key=open s3same'] },
    })
    assert.match(unsupported!, /does not support the cloud auto-join provider "os" in retry_join: use "exec="/)
    assert.match(invalid!, /auto_config.server_addresses has an invalid cloud auto-join entry: argument 3: missing "="/)
    assert.doesNotMatch(`${unsupported} ${invalid}`, /s3same/)
    assert.deepEqual(others, [])
  })

  test('invalid UTF-8 is reported with its position', () => {
    const text = '{"data_dir": "/d",\n "datacenter": "d", "node_meta": {"a": "\u{1f600}\udceb"}}'
    const { warnings } = load({ args: ['-config-file=f.json'], files: { 'f.json': text } })
    assert.equal(warnings.length, 1)
    assert.match(warnings[0]!, /^f\.json: At 2:43: this character is not valid UTF-8/)
  })

  test('disabling an unimplemented feature causes no warning', () => {
    const off = {
      ui_config: { enabled: false },
      ports: { grpc: -1, grpc_tls: -1, https: -1 },
    }
    assert.deepEqual(warned(off), [])
  })
})

suite('config: HCL', () => {
  test('any HCL file yields a configuration or a ConfigError', async () => {
    const key = fc.constantFrom(...CONFIG_SHAPE.fields.keys(), 'name', 'check', 'port', 'bogus')
    const scalar = fc.constantFrom(
      '1',
      '-1',
      '0x1F',
      '1.5',
      'true',
      '"x"',
      '"10s"',
      '"127.0.0.1"',
      '[]',
      '["a"]',
      '[{}]',
      '<<E\nx\nE\n',
    )
    const line = fc.tuple(key, scalar).map(([name, value]) => `${name} = ${value}`)
    const body = fc.array(line, { maxLength: 3 }).map((lines) => lines.join('\n'))
    const block = fc
      .tuple(key, fc.constantFrom('', '"label"'), body)
      .map(([name, label, text]) => `${name} ${label} {\n${text}\n}`)
    const text = fc.array(fc.oneof(line, block), { maxLength: 5 }).map((parts) => parts.join('\n'))
    await fc.assert(
      fc.property(text, (written) => {
        assert.equal(typeof loadError({ args: ['-dev', '-config-file=f.hcl'], files: { 'f.hcl': written } }), 'string')
      }),
      { numRuns: 500 },
    )
  })

  test('HCL and equivalent JSON give the same configuration', () => {
    const hcl = `
      node_name = "n" ports { http = 0x50 } node_meta { a = "b" } retry_join = ["x"]
      service { name = "web" tags = ["a"] check { ttl = "5s" } connect { sidecar_service { port = 3 } } }
      services = [{ name = "db" }] watches = [{ type = "key" key = "k" args = ["a"] }]
    `
    const same = {
      node_name: 'n',
      ports: { http: 80 },
      node_meta: { a: 'b' },
      retry_join: ['x'],
      service: { name: 'web', tags: ['a'], check: { ttl: '5s' }, connect: { sidecar_service: { port: 3 } } },
      services: [{ name: 'db' }],
      watches: [{ type: 'key', key: 'k', args: ['a'] }],
    }
    const read = (name: string, text: string) =>
      load({ args: ['-dev', `-config-file=${name}`], files: { [name]: text } }).config
    assert.deepEqual(read('f.hcl', hcl), read('f.json', JSON.stringify(same)))
  })
})

suite('config: tables', () => {
  const shapeAt = (key: string): Shape | undefined => {
    let at: Shape | undefined = CONFIG_SHAPE
    for (const part of key.split('.'))
      at = typeof at === 'object' && at.kind === 'struct' ? at.fields.get(part) : undefined
    return at
  }

  test('every flag maps to a key of the same type', () => {
    assert.equal(AGENT_FLAGS.length, 68)
    for (const flag of AGENT_FLAGS) {
      if (flag.key === null) continue
      const shape = shapeAt(flag.key)
      assert.notEqual(shape, undefined, flag.name)
      const kind = typeof shape === 'string' ? shape : shape?.kind === 'list' ? 'strings' : 'pairs'
      assert.equal(kind, flag.kind, flag.name)
    }
  })

  test('flags are sorted by name', () => {
    const names = AGENT_FLAGS.map((flag) => flag.name)
    assert.deepEqual(names, [...names].sort())
  })

  test('all deprecated names and their replacements are keys', () => {
    for (const key of [...RENAMED].flat()) assert.notEqual(shapeAt(key), undefined, key)
  })
})
