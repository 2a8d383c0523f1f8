/** The planner of `consul dns setup`. test/system/packages/dns-setup.test.ts runs its plans with real resolvers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NOT_PUBLIC } from '../../agent/config/network/sockaddr.ts'
import type { Agent, Facts, Request } from './facts.ts'
import { parseAddress } from './find-agent.ts'
import { isDomain, isInterfaceName, planSetup, planUndo } from './plan.ts'
import { ADDRESS, DNSMASQ_FILE, LINK, RESOLVED_FILE, UNIT_FILE } from './texts.ts'

const AGENT: Agent = { host: '127.0.0.1', port: 8600, domains: ['consul'], datacenters: [], seesNothing: false }
const RESOLVED: Facts = {
  agent: AGENT,
  systemdVersion: 252,
  running: ['systemd-resolved'],
  nameservers: ['127.0.0.53'],
  searchDomains: [],
  addresses: ['127.0.0.1', '10.0.0.21'],
  interfaces: ['lo', 'eth0'],
  programs: ['ip', 'iptables', 'docker'],
  dnsmasqLines: [],
  files: {},
  dockerSettings: '',
}
const DNSMASQ: Partial<Facts> = { running: ['dnsmasq'], nameservers: ['127.0.0.1'] }
const CONTAINERS = { containers: true }

const plan = (facts: Partial<Facts> = {}, request: Partial<Request> = {}) =>
  planSetup({ ...RESOLVED, ...facts }, { containers: undefined, bridges: [], ...request })

test('systemd-resolved gets a link for the domains alone, and no global server', () => {
  const agent = { ...AGENT, host: '::1', port: 8653, domains: ['corp.internal', 'consul'] }
  const { Files } = plan({ agent })
  assert.deepEqual(Object.keys(Files), [UNIT_FILE])
  for (const setting of ['default-route % no', 'domain % ~corp.internal ~consul', 'dns % [::1]:8653'])
    assert.ok(Files[UNIT_FILE]!.includes(`=resolvectl ${setting.replace('%', LINK)}\n`), setting)
  assert.doesNotMatch(Files[UNIT_FILE]!, /iptables/)
  assert.match(plan({}, CONTAINERS).Files[RESOLVED_FILE]!, /\n\[Resolve]\nDNSStubListenerExtra=198\.51\.100\.53\n$/)
})

test("the link delivers to the agent's address locally, before systemd-resolved gets that address", () => {
  for (const [host, table] of Object.entries({ '127.0.0.1': 'default', '10.0.0.21': 'default', '::1': 'main' })) {
    const unit = plan({ agent: { ...AGENT, host } }).Files[UNIT_FILE]!
    assert.match(unit, new RegExp(`route add local ${host} dev ${LINK} table ${table}\n.*resolvectl dns`, 's'))
  }
})

const CORP: Agent = { ...AGENT, domains: ['corp.internal'], datacenters: ['dc1'] }

test("a longer search domain does not take the agent's names from systemd-resolved", () => {
  const zones = (agent: Agent, ...searchDomains: string[]): string[] =>
    plan({ agent, searchDomains }).Files[UNIT_FILE]!.match(/(?<=~)\S+/g)!
  assert.deepEqual(zones(AGENT, 'service.consul', 'dc1.consul', 'lan'), ['consul', 'service.consul', 'dc1.consul'])
  assert.deepEqual(zones(CORP, 'corp.internal', 'eu.corp.internal'), ['corp.internal'])
  const inSite = zones(CORP, 'dc1.corp.internal')
  assert.deepEqual([inSite.includes('node.dc1.corp.internal'), inSite.includes('dc1.corp.internal')], [true, false])
})

test("dnsmasq forwards only the agent's subdomains of a domain that has other names too", () => {
  const forwards = (facts: Partial<Facts>, name: string) =>
    plan({ ...DNSMASQ, agent: CORP, ...facts })
      .Files[DNSMASQ_FILE]!.match(/(?<=^server=\/)[^/]+/gm)!
      .some((zone) => `.${name}`.endsWith(`.${zone}`))
  const agents = ['web.service', 'a.node.dc1', 'q.query', 'a.node.dc1.dc', 'web.service.east.peer', 'c0000201.addr']
  const shared = [
    ...['corp.internal', 'dc1.corp.internal'].map((search) => ({ searchDomains: [search] })),
    ...['local=/corp.internal/', 'address=/corp.internal/10.0.0.5', 'server=/lan/corp.internal/10.0.0.2'].map(
      (line) => ({ dnsmasqLines: [line] }),
    ),
  ]
  for (const facts of shared) {
    for (const name of agents) assert.ok(forwards(facts, `${name}.corp.internal`), name)
    for (const name of ['db', 'dc1', 'dc', 'db.dc1', '_ldap._tcp'])
      assert.ok(!forwards(facts, `${name}.corp.internal`), name)
    assert.match(plan({ ...DNSMASQ, agent: CORP, ...facts }).Warnings.join(), /only the agent's subdomains/)
  }
  const exclusive = [
    { searchDomains: ['internal', 'xcorp.internal', 'service.corp.internal'] },
    {
      dnsmasqLines: [
        'server=/corp.internal/127.0.0.1#8600',
        '#local=/corp.internal/',
        'server=/eu.corp.internal/10.0.0.2',
      ],
    },
  ]
  for (const facts of exclusive) assert.ok(forwards(facts, 'web.service.dc2.corp.internal'))
  assert.ok(forwards({ agent: AGENT, searchDomains: ['consul'] }, 'web.service.dc2.consul'))
})

test("the link's address is no candidate for an agent's own", () => {
  assert.equal(NOT_PUBLIC.check(ADDRESS, 'ipv4'), false)
})

test('the resolver is the one that resolv.conf names first', () => {
  const running: Facts['running'] = ['systemd-resolved', 'dnsmasq']
  assert.equal(plan({ running }).Resolver, 'systemd-resolved')
  const { Resolver, Files, Warnings } = plan({ running, nameservers: ['10.0.0.21', '10.0.0.2'] })
  assert.deepEqual([Resolver, Object.keys(Files)], ['dnsmasq', [DNSMASQ_FILE]])
  assert.match(Files[DNSMASQ_FILE]!, /^server=\/consul\/127\.0\.0\.1#8600$/m)
  assert.match(Warnings.join(), /also names 10\.0\.0\.2\./)
})

test('dnsmasq keeps the addresses that it has, and never depends on ours', () => {
  const cases = {
    '#listen-address=127.0.0.1': 'as-is',
    'bind-interfaces': 'as-is',
    'except-interface=eth0\nlocal-service=host': 'as-is',
    'listen-address=127.0.0.1\n#bind-interfaces': 'listen',
    'interface = eth0\nbind-dynamic': 'listen',
    'interface=lo\n bind-interfaces ': 'relay',
    'local-service=host': 'relay',
  }
  for (const [settings, expected] of Object.entries(cases)) {
    const { Files } = plan({ ...DNSMASQ, dnsmasqLines: settings.split('\n') }, CONTAINERS)
    const found = [Files[DNSMASQ_FILE]!.includes('listen-address'), Files[UNIT_FILE]!.includes('ExecStart=dnsmasq')]
    assert.deepEqual(found, [expected === 'listen', expected === 'relay'], settings)
  }
})

test("the firewall admits only containers' bridges, and is in place before the address", () => {
  const interfaces = ['eth0', 'br-lan', 'br-apps', 'br-0123456789ab']
  const unit = plan({ interfaces }, { containers: true, bridges: ['br-apps'] }).Files[UNIT_FILE]!
  const admitted = ['lo', 'docker+', 'br-+', 'podman+', 'cni-podman+', 'br-apps'].map((name) => `-i ${name} -j ACCEPT`)
  assert.deepEqual(unit.match(/(?<=-A CONSUL-DNS ).*/g), ['-i br-lan -j DROP', ...admitted, '-j DROP'])
  assert.ok(unit.lastIndexOf('-I INPUT') < unit.indexOf('ip address add'))
})

test('a later run keeps the containers and their bridges, unless it turns them off', () => {
  const { Files: files } = plan({}, { containers: true, bridges: ['apps0'] })
  const later = { files, interfaces: [LINK], dockerSettings: `{"dns": ["${ADDRESS}"]}` }
  assert.deepEqual([plan(later).Files, plan(later).Steps], [files, []])
  const without = plan(later, { containers: false })
  assert.deepEqual([without.Files, without.Remove], [plan().Files, [RESOLVED_FILE]])
  assert.match(without.Steps.join(), /^Docker: remove 198/)
})

test("the engines' settings are only printed", () => {
  assert.match(plan({ dockerSettings: '{' }, CONTAINERS).Steps.join(), /default network.*"dns": \["198\.51\.100\.53"]/)
  assert.match(plan({ dockerSettings: '{"dns": ["10.0.0.2"]}' }, CONTAINERS).Steps.join(), /ask other servers/)
  assert.match(plan({ programs: ['ip', 'iptables', 'podman'] }, CONTAINERS).Steps.join(), /^Podman: /)
})

test('where it cannot help, it gives the reason and the steps, and changes nothing', () => {
  const failing = (outcome: string) => ({ agent: { ...AGENT, failure: { domain: 'consul', outcome } } })
  const cases: [Partial<Facts>, RegExp][] = [
    [failing('no response (ECONNREFUSED)'), /Start the agent.*-dns-addr/],
    [failing('REFUSED'), /pass that as -domain/],
    [{ running: [], nameservers: [] }, /^Neither.*forward consul to 127\.0\.0\.1, port 8600/],
    [{ nameservers: ['10.0.0.2', '127.0.0.53'] }, /names 10\.0\.0\.2.*stub-resolv\.conf/],
    [{ ...DNSMASQ, nameservers: ['10.0.0.2'] }, /^dnsmasq runs, but/],
    [{ ...DNSMASQ, dnsmasqError: 'bad option' }, /would not start again: bad option/],
    [{ ...DNSMASQ, agent: { ...AGENT, port: 53 } }, /its own address/],
    [{ usesFallback: true }, /only fallback servers/],
    [{ systemdVersion: 245 }, /needs systemd 247/],
    [{ agent: { ...AGENT, host: '10.0.0.11' } }, /an address of this host/],
    [{ files: { [UNIT_FILE]: '[Unit]' } }, /not written by this command/],
    [{ interfaces: [LINK] }, /not made by this command/],
    [{ programs: ['ip'] }, /iptables is missing/],
  ]
  for (const [facts, expected] of cases) {
    const { Obstacle, Steps, Files, Remove } = plan(facts, CONTAINERS)
    assert.match([Obstacle, ...Steps].join(' '), expected)
    assert.deepEqual([Files, Remove, Steps.length > 0], [{}, [], true])
  }
})

test('an undo and a change of the resolver remove only our own files', () => {
  const files = { ...plan(DNSMASQ).Files, [RESOLVED_FILE]: '[Resolve]' }
  assert.deepEqual(planUndo({ ...RESOLVED, files }).Remove, [DNSMASQ_FILE])
  assert.deepEqual(plan({ files }).Remove, [DNSMASQ_FILE])
  assert.deepEqual(planUndo({ ...RESOLVED, files, dnsmasqError: 'bad option' }).Remove, [])
})

test('only plain names and addresses get into the files', () => {
  assert.ok(['consul', 'a-b.corp_1.internal'].every(isDomain))
  for (const text of ['', '.', 'a..b', '-a', 'a b', 'a\n', 'a/b', '%h', '$A', '#', 'a;', 'a'.repeat(64)])
    assert.deepEqual([isDomain(text), text !== 'a..b' && isInterfaceName(text)], [false, false], text)
  assert.deepEqual(parseAddress('0.0.0.0:53'), { host: '127.0.0.1', port: 53 })
  for (const text of ['localhost:53', '127.0.0.1', '127.0.0.1:0', '127.0.0.1:65536', '[fe80::1%eth0]:53'])
    assert.equal(parseAddress(text), undefined, text)
})
