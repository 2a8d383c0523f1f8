import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { formatIp } from '../../base/net/ip.ts'
import { seededRandom } from '../../base/random.ts'
import type { Node } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { ConsulError } from '../../model/errors.ts'
import { weightOf } from './answer.ts'
import { FLAG, RCODE, type Resource, rcodeOf, TYPE } from './message.ts'
import {
  type Answer,
  DEFAULT_ZONE,
  type DnsReply,
  type DnsRequest,
  makeServiceTtls,
  resolve,
  type Zone,
} from './resolve.ts'
import { serviceTtl } from './zone.ts'

const META = { Index: 1, LastContact: 0, KnownLeader: true }

const node = (name: string, more: Partial<Node> = {}): Node => ({
  ID: '',
  Node: name,
  Address: '10.0.0.1',
  Datacenter: 'dc1',
  TaggedAddresses: null,
  Meta: null,
  CreateIndex: 1,
  ModifyIndex: 1,
  ...more,
})

type Service = CheckServiceNode['Service']

function instance(host: Node, service: Partial<Service> = {}, statuses: string[] = []): CheckServiceNode {
  const Checks = statuses.map((Status, i) => ({ CheckID: `c${i}`, Status, ServiceName: 'web' }) as HealthCheck)
  const Service = { Service: 'web', ID: 'web', Address: '', TaggedAddresses: null, Port: 80, Weights: null, ...service }
  return { Node: host, Service: Service as Service, Checks }
}

/** Runs a resolution to completion. `reply` serves its requests; errors it throws are passed to the resolver. */
function answer(name: string, type: number, zone: Partial<Zone>, reply: (request: DnsRequest) => DnsReply): Answer {
  const question = { name, type, class: 1 }
  const query = { question, network: 'udp' as const, udpSize: 512, ednsBytes: 0, clientIp: '192.0.2.7' }
  const env = { random: seededRandom(1), measure: () => 100, unixTime: 1234 }
  const resolution = resolve(query, { ...DEFAULT_ZONE, ...zone }, env)
  let step = resolution.next()
  while (step.done !== true) {
    let replied: DnsReply | undefined
    try {
      replied = step.value ? reply(step.value) : undefined
    } catch (error) {
      step = resolution.throw(error)
      continue
    }
    step = resolution.next(replied)
  }
  return step.value
}

const of =
  (...Nodes: CheckServiceNode[]) =>
  (): DnsReply => ({ ...META, Nodes })
const never = (request: DnsRequest): DnsReply => assert.fail(`asked ${request.method}`)
const rcode = ({ flags }: Answer) => rcodeOf(flags)
const format = (record: Resource) =>
  record.type === 'A' || record.type === 'AAAA'
    ? `${record.name} ${formatIp(record.address)}`
    : record.type === 'SRV'
      ? `${record.name} ${record.weight} ${record.port} ${record.target}`
      : record.type === 'CNAME' || record.type === 'NS' || record.type === 'PTR'
        ? `${record.name} ${record.type} ${record.target}`
        : `${record.name} ${record.type}`

suite('resolver', () => {
  test('uses the peer name in the RPC and in the targets of a peered service', () => {
    const requests: DnsRequest[] = []
    const keep = (request: DnsRequest) => {
      requests.push(request)
      return { ...META, Nodes: [instance(node('n1')), instance(node('n2'), { Address: '10.9.0.2' })] }
    }
    const found = answer('web.service.west.peer.consul.', TYPE.SRV, {}, keep)
    const { PeerName, Datacenter } = (requests[0] as { args: { PeerName?: string; Datacenter?: string } }).args
    assert.deepEqual([PeerName, Datacenter], ['west', undefined])
    const targets = found.answers.map((record) => record.type === 'SRV' && record.target)
    assert.deepEqual(targets.sort(), ['0a090002.addr.consul.', 'n1.node.west.peer.consul.'])
  })

  test('builds RPC arguments from the zone and the name', () => {
    const requests: DnsRequest[] = []
    const keep = (request: DnsRequest) => {
      requests.push(request)
      return { ...META, Nodes: [] }
    }
    answer('Primary.WEB.service.DC2.consul.', TYPE.A, { token: 'secret', allowStale: false }, keep)
    const args = { Datacenter: 'dc2', ServiceName: 'web', Token: 'secret', AllowStale: false }
    assert.deepEqual(requests, [
      { method: 'Health.ServiceNodes', args: { ...args, ServiceTags: ['primary'], TagFilter: true } },
      // No instance has the tag, but a longer one may end with it.
      { method: 'Health.ServiceNodes', args: { ...args, ServiceTags: [''], TagFilter: false } },
    ])
  })

  test('retries a read that is too stale against the leader', () => {
    const stale: (boolean | undefined)[] = []
    const reply = (request: DnsRequest): DnsReply => {
      if (request.method === 'Recurse') return never(request)
      stale.push(request.args.AllowStale)
      return { ...META, LastContact: request.args.AllowStale === true ? 2e9 : 0, Nodes: [], NodeServices: null }
    }
    answer('web.service.consul.', TYPE.A, { maxStaleMs: 1999 }, reply)
    answer('n1.node.consul.', TYPE.A, { maxStaleMs: 1999 }, reply)
    answer('web.service.consul.', TYPE.A, { maxStaleMs: 2000 }, reply)
    assert.deepEqual(stale, [true, false, true, false, true])
  })

  test('a failed RPC is SERVFAIL, an unknown datacenter NXDOMAIN, and other exceptions propagate', () => {
    const failing = (error: Error) => (): DnsReply => {
      throw error
    }
    for (const name of ['web.service.consul.', 'n1.node.consul.']) {
      // The name may exist in the unreachable datacenter, so resolvers must not cache a negative answer.
      for (const code of ['no-leader', 'datacenter-unreachable'] as const) {
        const failed = answer(name, TYPE.A, {}, failing(new ConsulError(code)))
        assert.equal(rcode(failed), RCODE.serverFailure)
        assert.deepEqual(failed.authority, [])
      }
      const unknown = answer(name, TYPE.A, {}, failing(new ConsulError('no-path-to-datacenter')))
      assert.equal(rcode(unknown), RCODE.nameError)
      assert.equal(unknown.authority[0]?.type, 'SOA')
      assert.throws(() => answer(name, TYPE.A, {}, failing(new TypeError('bug'))), TypeError)
    }
    assert.equal(rcode(answer('consul.', TYPE.NS, {}, failing(new ConsulError('no-leader')))), RCODE.success)
    const reverse = answer('1.0.0.10.in-addr.arpa.', TYPE.PTR, {}, failing(new ConsulError('no-leader')))
    assert.equal(rcode(reverse), RCODE.serverFailure)
    assert.equal(rcode(answer('1.0.0.10.in-addr.arpa.', TYPE.PTR, {}, () => ({}) as never)), RCODE.nameError)
  })

  test('omits critical instances, and warning ones with only_passing', () => {
    const all = of(
      instance(node('a', { Address: '10.0.0.1' }), {}, ['passing', 'critical']),
      instance(node('b', { Address: '10.0.0.2' }), {}, ['passing', 'warning']),
      instance(node('c', { Address: '10.0.0.3' }), {}, ['passing']),
      instance(node('d', { Address: '10.0.0.4' })),
    )
    const addresses = (zone: Partial<Zone>) =>
      answer('web.service.consul.', TYPE.A, { udpAnswerLimit: 8, ...zone }, all)
        .answers.map(format)
        .sort()
        .map((text) => text.split('.').pop())
    assert.deepEqual(addresses({}), ['2', '3', '4'])
    assert.deepEqual(addresses({ onlyPassing: true }), ['3', '4'])
  })

  test('shuffles instances evenly', () => {
    const hosts = ['10.0.0.1', '10.0.0.2', '10.0.0.3'].map((Address, i) => instance(node(`n${i}`, { Address })))
    const query = { network: 'udp' as const, udpSize: 512, ednsBytes: 0 }
    const random = seededRandom(7)
    const first = new Map<string, number>()
    for (let i = 0; i < 300; i++) {
      const question = { name: 'web.service.consul.', type: TYPE.A, class: 1 }
      const resolution = resolve({ ...query, question }, DEFAULT_ZONE, { random, measure: () => 1, unixTime: 0 })
      resolution.next()
      const done = resolution.next({ ...META, Nodes: hosts })
      assert.ok(done.done === true)
      const text = format(done.value.answers[0]!)
      first.set(text, (first.get(text) ?? 0) + 1)
    }
    assert.equal(first.size, 3)
    for (const count of first.values()) assert.ok(count > 60, `${count} of 300`)
    // The reply may be shared, so it must not be mutated.
    assert.deepEqual(
      hosts.map(({ Node }) => Node.Node),
      ['n0', 'n1', 'n2'],
    )
  })

  test('the weight depends on the health status, and is 0 in maintenance', () => {
    const weights = { Weights: { Passing: 10, Warning: 2 } }
    const weight = (...statuses: string[]) => weightOf(instance(node('a'), weights, statuses))
    assert.equal(weight(), 10)
    assert.equal(weight('passing'), 10)
    assert.equal(weight('passing', 'warning'), 2)
    assert.equal(weight('warning', 'critical'), 0)
    assert.equal(weight('other'), 1)
    assert.equal(weightOf(instance(node('a'))), 1)
    assert.equal(weightOf(instance(node('a'), { Weights: { Passing: 0x10002, Warning: 1 } })), 2)
    const maintained = instance(node('a'), weights, ['passing'])
    maintained.Checks[0]!.CheckID = '_service_maintenance:web'
    assert.equal(weightOf(maintained), 0)
    const foreign = instance(node('a'), weights, ['warning'])
    foreign.Checks[0]!.ServiceName = 'other'
    assert.equal(weightOf(foreign), 10)
  })

  test('uses WAN addresses for other datacenters with translate_wan_addrs', () => {
    const TaggedAddresses = { lan: '10.0.0.1', wan: '192.0.2.1' }
    const far = instance(node('a', { Datacenter: 'dc2', TaggedAddresses }))
    const own = instance(node('b', { Datacenter: 'dc2' }), {
      Address: '10.0.0.9',
      TaggedAddresses: { wan: { Address: '192.0.2.9', Port: 8443 } },
    })
    const records = (translateWanAddrs: boolean, given: CheckServiceNode) => {
      const found = answer('web.service.dc2.consul.', TYPE.SRV, { translateWanAddrs }, of(given))
      return [...found.answers, ...found.additional].map(format)
    }
    assert.deepEqual(records(false, far), [
      'web.service.dc2.consul. 1 80 a.node.dc2.consul.',
      'a.node.dc2.consul. 10.0.0.1',
    ])
    assert.deepEqual(records(true, far), [
      'web.service.dc2.consul. 1 80 c0000201.addr.dc2.consul.',
      'c0000201.addr.dc2.consul. 192.0.2.1',
    ])
    assert.deepEqual(records(true, own), [
      'web.service.dc2.consul. 1 8443 c0000209.addr.dc2.consul.',
      'c0000209.addr.dc2.consul. 192.0.2.9',
    ])
  })

  test("prefers a service's explicit WAN address and port to those filled in by the agent", () => {
    const at = (Address: string, Port = 80) => ({ Address, Port })
    const repeated = { lan_ipv4: at('10.0.0.9'), wan_ipv4: at('10.0.0.9') }
    const reached = (type: number, tagged: Record<string, { Address: string; Port: number }>) => {
      const own = instance(node('b', { Datacenter: 'dc2' }), { Address: '10.0.0.9', TaggedAddresses: tagged })
      const found = answer('web.service.dc2.consul.', type, { translateWanAddrs: true }, of(own))
      const [first] = found.answers
      const address = first?.type === 'SRV' ? found.additional[0]! : first
      return [address && format(address).split(' ')[1], first?.type === 'SRV' ? first.port : undefined]
    }
    const wan = at('192.0.2.9', 8443)
    assert.deepEqual(reached(TYPE.A, { ...repeated, wan }), ['192.0.2.9', undefined])
    assert.deepEqual(reached(TYPE.SRV, { ...repeated, wan }), ['192.0.2.9', 8443])
    assert.deepEqual(reached(TYPE.SRV, repeated), ['10.0.0.9', 80])
    assert.deepEqual(reached(TYPE.SRV, { ...repeated, wan_ipv4: at('192.0.2.8', 81), wan }), ['192.0.2.8', 81])
    const six = { ...repeated, wan, wan_ipv6: at('2001:db8::9', 82) }
    assert.deepEqual(reached(TYPE.A, six), ['192.0.2.9', undefined])
    assert.deepEqual(reached(TYPE.AAAA, six), ['2001:db8::9', undefined])
    assert.deepEqual(reached(TYPE.A, { ...repeated, wan: at('2001:db8::9') }), ['10.0.0.9', undefined])
    assert.deepEqual(reached(TYPE.A, { ...repeated, wan: at('') }), ['10.0.0.9', undefined])
  })

  test('follows CNAMEs within the domain up to a maximum depth', () => {
    const requests: string[] = []
    const reply = (request: DnsRequest): DnsReply => {
      assert.ok(request.method === 'Catalog.NodeServices')
      requests.push(request.args.Node)
      const next = `n${Number(request.args.Node.slice(1)) + 1}.node.consul`
      return { ...META, NodeServices: { Node: node(request.args.Node, { Address: next }), Services: {} } }
    }
    const found = answer('n1.node.consul.', TYPE.A, {}, reply)
    assert.deepEqual(requests, ['n1', 'n2', 'n3', 'n4'])
    assert.deepEqual(found.answers.map(format), [
      'n1.node.consul. CNAME n2.node.consul.',
      'n2.node.consul. CNAME n3.node.consul.',
      'n3.node.consul. CNAME n4.node.consul.',
      'n4.node.consul. CNAME n5.node.consul.',
    ])
  })

  test('resolves external CNAMEs through the recursors, with at most five addresses', () => {
    const external = instance(node('a'), { Address: 'db.example.com' })
    const outside: Resource[] = [
      { type: 'CNAME', name: 'db.example.com.', ttl: 300, target: 'x.example.com.' },
      { type: 'TXT', name: 'x.example.com.', ttl: 300, texts: ['no address'] },
      ...Array.from({ length: 6 }, (_, i): Resource => ({ type: 'A', name: 'x.example.com.', ttl: 300, address: i })),
    ]
    const reply = (request: DnsRequest): DnsReply => {
      if (request.method !== 'Recurse') return { ...META, Nodes: [external] }
      assert.deepEqual(request.question, { name: 'db.example.com.', type: TYPE.A, class: 1 })
      return outside
    }
    const zone = { udpAnswerLimit: 8, serviceTtls: makeServiceTtls({ web: 9 }) }
    const alone = answer('web.service.consul.', TYPE.A, zone, reply)
    assert.deepEqual(alone.answers.map(format), ['web.service.consul. CNAME db.example.com.'])
    const recursing = answer('web.service.consul.', TYPE.A, { ...zone, hasRecursors: true }, reply)
    assert.deepEqual(recursing.answers.map(format), [
      'web.service.consul. CNAME db.example.com.',
      'db.example.com. CNAME x.example.com.',
      'x.example.com. 0.0.0.0',
      'x.example.com. 0.0.0.1',
      'x.example.com. 0.0.0.2',
      'x.example.com. 0.0.0.3',
      'x.example.com. 0.0.0.4',
    ])
    assert.ok(recursing.answers.every(({ ttl }) => ttl === 9))
    assert.ok((recursing.flags & FLAG.recursionAvailable) !== 0)
  })

  test('follows CNAMEs with the queried type, and falls back to AAAA for SRV targets', () => {
    const external = instance(node('a'), { Address: 'db.example.com' })
    const six: Resource = { type: 'AAAA', name: 'db.example.com.', ttl: 300, address: new Uint8Array(16).fill(1) }
    const mail: Resource = {
      type: 'other',
      name: 'db.example.com.',
      ttl: 300,
      typeNumber: 15,
      class: 1,
      data: Uint8Array.of(0),
    }
    const requests: (number | undefined)[] = []
    const found = (type: number) =>
      answer('web.service.consul.', type, { hasRecursors: true }, (request) => {
        if (request.method !== 'Recurse') return { ...META, Nodes: [external] }
        requests.push(request.question.type, request.otherwise)
        return request.question.type === 15 ? [mail] : request.question.type === TYPE.TXT ? [] : [six]
      })
    assert.deepEqual(
      [found(TYPE.AAAA), found(15), found(TYPE.TXT)].map(({ answers }) => answers.map(({ type }) => type)),
      [['CNAME', 'AAAA'], ['CNAME', 'other'], ['CNAME']],
    )
    assert.deepEqual(
      found(TYPE.SRV).additional.map(({ type }) => type),
      ['AAAA'],
    )
    assert.deepEqual(requests, [TYPE.AAAA, undefined, 15, undefined, TYPE.TXT, undefined, TYPE.A, TYPE.AAAA])
  })

  test('answers use the domain and case of the question', () => {
    const zone = { altDomain: 'alt.example.' }
    const own = instance(node('a'), { Address: '10.0.0.9' })
    const srv = answer('web.service.Alt.EXAMPLE.', TYPE.SRV, zone, of(instance(node('a')), own))
    assert.deepEqual(srv.answers.map((record) => record.type === 'SRV' && record.target).sort(), [
      '0a000009.addr.dc1.Alt.EXAMPLE.',
      'a.node.dc1.Alt.EXAMPLE.',
    ])
    const [soa] = answer('web.service.ALT.example.', TYPE.A, zone, of()).authority
    assert.ok(soa?.type === 'SOA' && soa.name === 'service.alt.example.' && soa.nameserver === 'ns.alt.example.')
  })

  test('an .addr name is in the answer section if the type matches, otherwise in the additional section', () => {
    const named = (type: number) => answer('0a000001.addr.dc1.consul.', type, {}, never)
    assert.deepEqual(named(TYPE.A).answers.map(format), ['0a000001.addr.dc1.consul. 10.0.0.1'])
    const other = named(TYPE.AAAA)
    assert.deepEqual([other.answers, other.additional.map(format)], [[], ['0a000001.addr.dc1.consul. 10.0.0.1']])
    assert.equal(other.authority[0]?.type, 'SOA')
  })

  test('resolves virtual IPs, including those of peered services', () => {
    const requests: DnsRequest[] = []
    const of = (name: string) =>
      answer(name, TYPE.A, {}, (request) => {
        requests.push(request)
        return '240.0.0.1'
      })
    assert.deepEqual(of('web.virtual.consul.').answers.map(format), ['web.virtual.consul. 240.0.0.1'])
    of('web.virtual.east.peer.consul.')
    of('x.web.virtual.east.consul.')
    assert.deepEqual(
      requests.map(({ method, args }: DnsRequest & { args?: object }) => [
        method,
        { ...args, Token: '', AllowStale: true },
      ]),
      ['', 'east', 'east'].map((PeerName) => [
        'Catalog.VirtualIPForService',
        { ServiceName: 'web', PeerName, Token: '', AllowStale: true },
      ]),
    )
    const refused = answer('web.virtual.consul.', TYPE.A, {}, () => {
      throw new ConsulError('permission-denied')
    })
    assert.equal(rcode(refused), RCODE.serverFailure)
  })

  test('a name without records of the type gets NOERROR with an SOA record', () => {
    for (const found of [
      answer('web.virtual.consul.', TYPE.A, {}, () => ''),
      answer('web.virtual.consul.', TYPE.AAAA, {}, () => '240.0.0.1'),
      answer('n1.node.consul.', 15, {}, never),
      answer('web.service.consul.', TYPE.AAAA, {}, of(instance(node('a')))),
    ]) {
      assert.deepEqual([rcode(found), found.answers, found.authority.map(({ type }) => type)], [0, [], ['SOA']])
    }
  })

  test('external names are refused, or forwarded if there are recursors', () => {
    const refused = answer('example.com.', TYPE.A, {}, never)
    assert.deepEqual([refused.flags, refused.forward, refused.edns], [RCODE.refused, false, false])
    const left = answer('example.com.', TYPE.A, { hasRecursors: true }, never)
    assert.deepEqual([left.forward, rcode(left), left.edns], [true, RCODE.serverFailure, true])
  })

  test('returns at most three name servers, skipping invalid host names', () => {
    const servers = ['a', 'b b', 'c', 'd', 'E'].map((name, i) => instance(node(name, { Address: `10.0.0.${i}` })))
    const found = answer('consul.', TYPE.SOA, {}, of(...servers))
    assert.equal(found.answers.length, 1)
    assert.equal(found.authority.length, 3)
    assert.equal(found.additional.length, 3)
    for (const record of found.authority) assert.match(format(record), /^consul\. NS [acde]\.node\.dc1\.consul\.$/)
    const [soa] = found.answers
    assert.ok(soa?.type === 'SOA' && soa.serial === 1234)
  })

  test("a datacenter's name exists, and no other single label", () => {
    for (const name of ['dc1.consul.', 'DC1.dc.consul.', 'dc.consul.', 'east.peer.consul.'])
      assert.equal(rcode(answer(name, TYPE.A, {}, never)), RCODE.success, name)
    const known = () => ['dc1', 'dc2']
    assert.equal(rcode(answer('dc2.consul.', TYPE.A, {}, known)), RCODE.success)
    assert.equal(rcode(answer('web.consul.', TYPE.A, {}, known)), RCODE.nameError)
  })

  test('the SOA answer has the queried name, as forwarding resolvers require', () => {
    for (const name of ['consul.', 'service.consul.', 'Web.service.dc1.CONSUL.', 'n1.node.consul.']) {
      assert.deepEqual(
        answer(name, TYPE.SOA, {}, of()).answers.map((record) => [record.type, record.name]),
        [['SOA', name]],
      )
    }
  })

  test('the TTL is matched by exact name, then by longest prefix', () => {
    const serviceTtls = makeServiceTtls({ '*': 1, 'db*': 2, 'db-main*': 3, 'db-main': 4 })
    const zone = { ...DEFAULT_ZONE, serviceTtls }
    assert.deepEqual(
      ['web', 'db', 'db-main', 'db-main2', '__proto__'].map((name) => serviceTtl(zone, name)),
      [1, 2, 4, 3, 1],
    )
    assert.equal(serviceTtl(DEFAULT_ZONE, 'constructor'), 0)
  })

  const queryReply = (more: object) => (): DnsReply =>
    ({ ...META, Service: 'web', Datacenter: 'dc1', DNS: { TTL: '' }, Failovers: 0, Nodes: null, ...more }) as DnsReply

  test("a prepared query receives the client's address and the agent's identity", () => {
    const requests: DnsRequest[] = []
    const run = (request: DnsRequest) => {
      requests.push(request)
      throw new ConsulError('query-not-found', 'rpc error making call: Query not found')
    }
    const zone = { token: 'secret', nodeName: 'here' }
    assert.equal(rcode(answer('My.Geo.query.DC2.consul.', TYPE.A, zone, run)), RCODE.nameError)
    assert.deepEqual(requests, [
      {
        method: 'PreparedQuery.Execute',
        args: {
          Datacenter: 'dc2',
          QueryIDOrName: 'my.geo',
          Limit: 128,
          Token: 'secret',
          AllowStale: true,
          Source: { Ip: '192.0.2.7' },
          Agent: { Datacenter: 'dc1', Node: 'here', Segment: '' },
        },
      },
    ])
  })

  test("prepared query results keep their order, and use the query's or the service's TTL", () => {
    const Nodes = [instance(node('b', { Address: '10.0.0.2' })), instance(node('a', { Address: '10.0.0.1' }))]
    const run = (TTL: string) =>
      answer(
        'q.query.consul.',
        TYPE.A,
        { serviceTtls: makeServiceTtls({ web: 7 }) },
        queryReply({ Nodes, DNS: { TTL } }),
      )
    assert.deepEqual(run('').answers.map(format), ['q.query.consul. 10.0.0.2', 'q.query.consul. 10.0.0.1'])
    assert.deepEqual(
      ['', '90s', '1500ms', '10ms', 'junk'].map((ttl) => run(ttl).answers[0]!.ttl),
      [7, 90, 1, 0, 0],
    )
  })

  test('a prepared query that failed over names the remote datacenter in its targets', () => {
    const found = answer(
      'q.query.consul.',
      TYPE.SRV,
      {},
      queryReply({ Datacenter: 'dc9', Nodes: [instance(node('a', { Address: '10.0.0.1' }))] }),
    )
    assert.deepEqual(found.answers.map(format), ['q.query.consul. 1 80 a.node.dc9.consul.'])
  })

  test('an empty prepared query is NXDOMAIN, and a failed one SERVFAIL', () => {
    assert.equal(rcode(answer('q.query.consul.', TYPE.A, {}, queryReply({}))), RCODE.nameError)
    const fail = () => {
      throw new ConsulError('no-leader')
    }
    assert.equal(rcode(answer('q.query.consul.', TYPE.A, {}, fail)), RCODE.serverFailure)
  })

  test('retries a prepared query that is too stale against the leader', () => {
    const stale: unknown[] = []
    answer('q.query.consul.', TYPE.A, { maxStaleMs: 1000 }, (request) => {
      stale.push((request as { args: { AllowStale: boolean } }).args.AllowStale)
      return queryReply({ LastContact: 2e9 })()
    })
    assert.deepEqual(stale, [true, false])
  })

  test('connect and ingress names request the matching instances', () => {
    const requests: unknown[] = []
    for (const kind of ['connect', 'ingress']) {
      const reply = answer(`web.${kind}.consul.`, TYPE.A, {}, (request) => {
        const { ServiceName, Connect, Ingress, TagFilter } = (
          request as { args: { ServiceName: string; Connect?: boolean; Ingress?: boolean; TagFilter: boolean } }
        ).args
        requests.push([ServiceName, Connect, Ingress, TagFilter])
        return { Index: 1, LastContact: 0, KnownLeader: true, Nodes: [] }
      })
      assert.equal(rcode(reply), RCODE.nameError)
    }
    assert.deepEqual(requests, [
      ['web', true, undefined, false],
      ['web', undefined, true, false],
    ])
  })
})

test('a host name that many instances share is resolved once for their SRV records', () => {
  const instances = Array.from({ length: 3 }, (_, i) =>
    instance(node(`n${i}`), { Address: 'db.service.consul', Port: 80 + i }),
  )
  const names: unknown[] = []
  const found = answer('web.service.consul.', TYPE.SRV, {}, (request) => {
    const { ServiceName } = (request as { args: { ServiceName: string } }).args
    names.push(ServiceName)
    return { ...META, Nodes: ServiceName === 'web' ? instances : [instance(node('db'))] }
  })
  assert.deepEqual(names, ['web', 'db'])
  assert.equal(found.answers.length, 3)
  assert.equal(format(found.additional[0]!), 'db.service.consul. 10.0.0.1')
})
