/** The checks and the orderings that test/system/doctor does not cause on real processes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AgentMember, AgentReport, LinkReport, LoggedProblem } from '../../../api/index.ts'
import { attribute } from '../../../api/overview/attribute.ts'
import { messagesIn } from '../../../cli/manual/messages.ts'
import { REFUSED_OTHER_CLUSTER } from '../../../model/cluster/join-remedy.ts'
import { SET_ASIDE_FAILED } from '../../../model/cluster/set-aside.ts'
import type { Examined, Facts } from '../facts.ts'
import { otherListeners } from '../listeners.ts'
import { formatReport, reportOf } from '../report.ts'
import { formatStatus } from '../status/format.ts'
import { runChecks } from './index.ts'

const NOW = Date.UTC(2030, 0, 1)
const plain = (_: string, text: string) => text

function server(name: string, report: Partial<AgentReport> = {}): Examined {
  const empty = {
    Tokens: {},
    IsDefaultTokenPrivileged: false,
    DeniedServices: [],
    Certificates: [],
    Links: [],
    Log: [],
    Denials: [],
  }
  const Config = { NodeName: name, Datacenter: 'dc1', Server: true }
  return { name, Config, DebugConfig: {}, Stats: {}, report: { Node: name, Time: NOW, Self: {}, ...empty, ...report } }
}

function findings(facts: Partial<Facts>) {
  const healthy = {
    nowMs: NOW,
    address: '',
    ownAddresses: [],
    hasUnit: true,
    leader: '10.0.0.1:8300',
    serverReports: [],
  }
  return runChecks({ ...healthy, agents: [server('s1')], ...facts })
}

const member = (Name: string, Tags: Record<string, string>) => ({ Name, Status: 1, Tags }) as AgentMember
const link = (Node: string, errors: Partial<LinkReport>): LinkReport => ({
  Node,
  Pool: 'lan',
  Address: '10.0.0.2',
  GossipPort: 8301,
  RpcPort: 8300,
  GossipTcp: '',
  GossipUdp: '',
  Rpc: '',
  ...errors,
})
const logged = (Message: string, AgeMs: number): LoggedProblem => ({
  Level: 'error',
  Logger: 'agent',
  Message,
  Fields: {},
  Count: 1,
  AgeMs,
  Series: { Count: 1, SpanMs: 0, LongestPauseMs: 0 },
})

test('a rebuild is printed as a command only if a majority agrees', () => {
  const Servers = [{ ID: '2', Name: 's2; reboot', Status: 'different' as const, Tables: ['kvs'] }]
  const remedy = (Majority: boolean) => findings({ replicas: { Index: 7, Time: '', Majority, Servers } })[0]!.Remedy!
  assert.match(remedy(true), /^First save a backup .*"consul operator replicas rebuild 's2; reboot'"/)
  assert.doesNotMatch(remedy(false), /consul operator/)
})

test('servers of different versions, and agents with one node ID', () => {
  const members = [
    member('s1', { role: 'consul', id: 'a', build: '1.16.4:', proconsul_ft: '13' }),
    member('s2', { role: 'consul', id: 'b', build: '1.15.2:abc' }),
    member('c1', { role: 'node', id: 'b' }),
  ]
  const [ids, versions] = findings({ members })
  assert.match(ids!.Summary, /^c1 and s2 have the same node ID/)
  assert.deepEqual(versions!.Evidence, ['s1 runs Proconsul with feature level 13', 's2 runs Consul 1.15.2'])
})

test('an outdated server is critical, and an outdated client agent a warning', () => {
  const current = member('s1', { role: 'consul', proconsul_ft: '14' })
  const found = (role: string) =>
    findings({ members: [current, member('old', { role, proconsul_ft: '12', proconsul_v: '0.6.0' })] })
      .filter(({ Check }) => Check === 'versions')
      .map(({ Severity, Evidence }) => [Severity, Evidence[0]])
  assert.deepEqual(found('consul'), [['critical', 'old runs Proconsul 0.6.0, feature level 12']])
  assert.deepEqual(found('node'), [['warning', 'old runs Proconsul 0.6.0, feature level 12']])
})

test('a wrong clock explains the certificates that it refuses', () => {
  const refused = { Rpc: 'x509: certificate has expired or is not yet valid' }
  const agents = [server('s1'), server('s2', { Links: [link('s1', refused)] }), server('s3')]
  const serverReports = [400 * 86_400_000, 0].map((ClockOffsetMs, at) => {
    const { name, report } = agents[at + 1]!
    return { Node: name, Error: '', Report: report!, ClockOffsetMs }
  })
  assert.deepEqual(
    findings({ agents, serverReports }).map(({ Summary }) => Summary),
    ['The clock of s2 is 400 days ahead of that of s3.'],
  )
})

test('a server without file descriptors explains the ports that it cannot reach', () => {
  const exhausted = link('s1', { Rpc: 'bind EMFILE 10.0.0.2' })
  const agents = [server('s1', { Links: [link('s2', { Rpc: 'EOF' })] }), server('s2', { Links: [exhausted] })]
  assert.deepEqual(
    findings({ agents }).map(({ Summary }) => Summary),
    ['s2 has run out of file descriptors.'],
  )
})

test('two leaders are separate clusters only if neither counts on the other', () => {
  const leading = (name: string, ...ids: string[]): Examined => {
    const latest_configuration = `[${ids.map((id) => `{Suffrage:Voter ID:${id} Address:${id}:8300}`).join(' ')}]`
    const { Config, ...rest } = server(name)
    return { ...rest, Config: { ...Config, NodeID: name }, Stats: { raft: { state: 'Leader', latest_configuration } } }
  }
  const advisesEmptying = (...agents: Examined[]) =>
    findings({ agents }).some(({ Remedy }) => /empty/.test(Remedy ?? ''))
  assert.equal(advisesEmptying(leading('a', 'a'), leading('b', 'b')), true)
  assert.equal(advisesEmptying(leading('a', 'a', 'b'), leading('b', 'b')), false)
})

test('a failed read is not taken for health', () => {
  const [first] = findings({ failedReads: [{ Subject: 'the catalog', Reason: 'there was no response in time' }] })
  assert.deepEqual([first?.Severity, first?.Check], ['warning', 'unknown'])
})

test('an unexplained error is a finding if it recurs between the two looks', () => {
  const look = (Count: number) => ({ agents: [server('s1', { Log: [series('new', Count, 1000, 0)] })] }) as Facts
  const severityAt = (count: number) => findings({ ...look(3), later: look(count) })[0]?.Severity
  assert.deepEqual([severityAt(3), severityAt(4)], ['info', 'warning'])
})

test('the copy of a single server is found although it leads', () => {
  const Log = [logged('serf: Node name conflicts with another node at 10.0.0.9:8301', 0)]
  assert.equal(findings({ agents: [server('s1', { Log })] })[0]?.Check, 'node-conflict')
})

test('a difference counts only if the second look shows it too', () => {
  const agents = [{ ...server('s1'), DebugConfig: { ACLsEnabled: true } }]
  const look = (name: string) => ({ agents, nodes: [], members: [member(name, {})] }) as Partial<Facts> as Facts
  const checksAfter = (name: string) => findings({ ...look('a'), later: look(name) }).map(({ Check }) => Check)
  assert.deepEqual([checksAfter('a'), checksAfter('b')], [['catalog'], []])
})

test('a logged failure is a finding while it lasts, and advice afterwards', () => {
  const severityAt = (ageMs: number) =>
    findings({ agents: [server('s1', { Log: [logged('recurse failed', ageMs)] })] }).map(({ Severity }) => Severity)
  assert.deepEqual([severityAt(1000), severityAt(600_000)], [['warning'], ['info']])
})

test('a join that failed is no problem once the agent has joined', () => {
  const Fields = { cluster: 'LAN', error: "Member 'a' has conflicting node ID '1' with member 'b'" }
  const Log = [{ ...logged('Join cluster failed, will retry', 1000), Fields }]
  const hasConflict = (members: string) =>
    findings({ agents: [{ ...server('s1', { Log }), Stats: { serf_lan: { members } } }] }).some(
      ({ Check }) => Check === 'node-conflict',
    )
  assert.deepEqual([hasConflict('1'), hasConflict('4')], [true, false])
})

test('a disk hangs until the log says that it responds again', () => {
  const Disk = { Path: '/opt/consul', UsedPercent: 10, AvailableBytes: 1e9, Error: '' }
  const hang = logged('a disk is not responding; check its device or mount', 900_000)
  const recovery = { ...logged('the disk responds again', 1000), Level: 'warn' }
  const checksAfter = (Log: LoggedProblem[]) =>
    findings({ agents: [server('s1', { Disk, Log })] }).map(({ Check }) => Check)
  assert.deepEqual([checksAfter([hang]), checksAfter([recovery, hang])], [['disk'], []])
})

test("others' text cannot add a line to the report", () => {
  const members = [{ ...member('c1\nCRITICAL  forged\u001b[2J', { role: 'node' }), Status: 4 }]
  const text = formatReport(reportOf(findings({ members }), [], []), plain)
  assert.match(text, /^WARNING .*forged/)
  assert.ok(!text.includes('\nCRITICAL') && !text.includes('\u001b'))
})

test('the status fits one screen when everything fails', () => {
  const many = <T>(make: (name: string) => T) => Array.from({ length: 1000 }, (_, at) => make(`name-${at}`.repeat(30)))
  const Checks = [{ Node: 'n', Name: 'c', Status: 'critical', Output: 'line\n'.repeat(1000) }]
  const failing = many((Name) => ({ Name, Status: 'critical' as const, Checks }))
  const servers = { Healthy: 1, Total: 3, FailureTolerance: 0, NonVoters: [], Missing: [], Different: ['s2'] }
  const status = {
    Status: 'critical' as const,
    Leader: 's1',
    Servers: { Status: 'critical' as const, ...servers, Unhealthy: many((Name) => ({ Name, Problem: 'down' })) },
    FailingServices: failing,
    FailingNodes: failing,
    Drains: many((Node) => ({ Node, ServiceID: '' })),
    Certificate: { Name: 's1', Status: 'critical' as const, NotAfter: new Date(0).toISOString() },
    Backup: { Status: 'critical' as const, Time: '', Error: 'full' },
    FailingPeerings: many((Name) => ({ Name, Status: 'critical' as const, State: 'FAILING' })),
    Unchecked: many((Reason) => ({ Subject: 'this', Reason })),
  }
  const lines = formatStatus(status, NOW, plain).split('\n')
  assert.ok(lines.length <= 24, `${lines.length} lines`)
  assert.ok(lines.every((line) => line.length <= 120))
})

test('the status does not rule out drains that the token may not read', () => {
  const empty = { Status: 'passing' as const, Leader: 's1', FailingServices: [], FailingNodes: [], Drains: [] }
  const Unchecked = [{ Subject: 'failing services and nodes', Reason: 'no token' }]
  assert.match(formatStatus({ ...empty, Unchecked: [] }, NOW, plain), /^Drains +none$/m)
  assert.match(formatStatus({ ...empty, Unchecked }, NOW, plain), /^Drains +none among those that could be read$/m)
})

test('an unfinished rotation is found from the gossip tags, with the agents that lag', () => {
  const rotationOf = (server: string, client: string) =>
    findings({
      members: [member('s1', { role: 'consul', proconsul_trust: server }), member('web', { proconsul_trust: client })],
    }).find(({ Check }) => Check === 'rotation')
  assert.equal(rotationOf('5.aa.idle', '5.aa.idle'), undefined)
  const unfinished = rotationOf('6.bb.ca-add', '5.aa.idle')
  assert.deepEqual(unfinished?.Commands, ['consul cluster rotate -ca'])
  assert.deepEqual(unfinished?.Evidence, ['the servers are at the step ca-add', 'web has not fetched the latest step'])
  assert.match(rotationOf('10.bb.idle', '5.aa.idle')!.Summary, /do not have the current CA/)
})

test('the former name of a renamed client agent is no failed node', () => {
  const failed = { ...member('old', { id: '1' }), Status: 4 } as AgentMember
  const isReported = (id: string) =>
    findings({ members: [failed, member('new', { id })] }).some(({ Check }) => Check === 'failed-nodes')
  assert.deepEqual([isReported('1'), isReported('2')], [false, true])
})

test('a server that has no leader because another has its name is told of the conflict', () => {
  const Message = 'serf: Node name conflicts with another node at 10.0.0.9:8301. Names must be unique!'
  const agents = [server('s1', { Log: [{ Message, Fields: {} } as LoggedProblem] })]
  const members = ['s1', 's2'].map((name) => member(name, { role: 'consul' }))
  assert.equal(findings({ leader: '', agents, members })[0]?.Check, 'node-conflict')
})

test('a contact with another cluster names both, until it has ended', () => {
  const Fields = { cluster_id: 'ours', other_cluster_id: 'theirs', agent: 't1 (10.0.0.9:8301)' }
  const after = (ageMs: number, members: AgentMember[] = []) =>
    findings({ members, agents: [server('s1', { Log: [{ ...logged(REFUSED_OTHER_CLUSTER, ageMs), Fields }] })] })
  assert.deepEqual(
    after(60_000).map(({ Summary }) => Summary),
    ['This cluster, ours, is in contact with another one, theirs.'],
  )
  assert.deepEqual(after(180_000), [])
  assert.deepEqual(after(0, [member('s1', { proconsul_cluster: 'theirs' })]), [])
  assert.deepEqual(after(0, [{ ...member('t1', { proconsul_cluster: 'ours' }), Addr: '10.0.0.9', Port: 8301 }]), [])
  assert.match(after(0, [member('old', {})])[0]!.Evidence[1]!, /perhaps in both: old$/)
})

test('a contact is ended by bringing the empty server back, or for a stranded agent, by a join', () => {
  const Fields = { cluster_id: 'ours', other_cluster_id: 'theirs', agent: 's1 (10.0.0.9:8301)' }
  const agent = server('c1', { Log: [{ ...logged(REFUSED_OTHER_CLUSTER, 0), Fields }] })
  const remedyWith = (role: string) =>
    findings({
      members: [{ ...member('other', { role, proconsul_cluster: 'ours' }), Addr: '10.0.0.2', Port: 8301 }],
      agents: [{ ...agent, Stats: { serf_lan: { members: '1' } } }],
    }).find(({ Check }) => Check === 'other-cluster')!.Remedy!
  assert.match(remedyWith('consul'), /move its data_dir away/)
  assert.match(remedyWith('node'), /^This agent has no live server: .* run consul join/)
})

test('a state that was set aside is named by its file, and one that cannot be is critical', () => {
  const SetAside = ['/data/set-aside/consul-1.snap']
  const agents = [server('s1', { SetAside }), server('s2', { Log: [logged(SET_ASIDE_FAILED, 0)] })]
  const [failed, saved] = findings({ agents }).filter(({ Check }) => Check === 'set-aside')
  assert.deepEqual([failed?.Severity, saved?.Severity, saved?.Evidence], ['critical', 'warning', SetAside])
})

test('an agent that is its own recursor', () => {
  const loops = (listener: string, recursor: string) => {
    const DebugConfig = { DNSAddrs: [`udp://${listener}`], DNSRecursors: [recursor], AdvertiseAddrLAN: '10.0.0.1' }
    return findings({ agents: [{ ...server('s1'), DebugConfig }] })[0]?.Check === 'recursors'
  }
  assert.ok(loops('127.0.0.1:8600', 'localhost:8600') && loops('0.0.0.0:53', '10.0.0.1') && loops('[::]:53', '::1'))
  assert.ok(!loops('127.0.0.1:8600', '127.0.0.1') && !loops('0.0.0.0:53', '10.0.0.2'))
  assert.ok(!loops('127.0.0.1:53', '127.0.0.53'))
})

test('a check beside its service block', () => {
  const severityOf = (check: object) => {
    const services = [{ ID: 'web', Service: 'web', Port: 8080 }]
    const checks = [{ CheckID: 'c', Name: 'alive', ServiceID: '', Status: 'critical', Output: '', ...check }]
    const registered = { services, checks } as unknown as Facts['registered']
    return findings({ registered }).find(({ Check }) => Check === 'node-check')?.Severity
  }
  assert.equal(severityOf({ Output: 'Get "http://localhost:8080/health": dial tcp: connection refused' }), 'warning')
  assert.equal(severityOf({ Output: 'TCP connect 127.0.0.1:8080: Success', Status: 'passing' }), 'info')
  assert.equal(severityOf({ Name: 'Web health' }), 'warning')
  assert.equal(severityOf({ Name: 'webhook', Output: 'dial tcp 127.0.0.1:80: connection refused' }), undefined)
  assert.equal(severityOf({ Name: 'web', ServiceID: 'web' }), undefined)
})

test('a policy with an empty name in place of an empty prefix', () => {
  const policies = [{ ID: '1', Name: 'dns', words: [], emptyNames: [{ resource: 'service', line: 2 }] }]
  assert.match(findings({ policies })[0]!.Summary, /dns has service "", where service_prefix "" is probably meant/)
})

test('a server on a copy of the files of cluster init', () => {
  const local = { paths: [], warnings: [], obstacles: [] }
  const summaryOf = (facts: Partial<Facts>) => findings({ leader: '', peers: [], agents: [], ...facts })[0]!.Summary
  assert.match(summaryOf({ local: { ...local, voidPermit: { directory: '/c', state: 'copied' } } }), /are a copy, /)
  assert.doesNotMatch(summaryOf({ local }), /copy/)
})

test('an intention that names no service is advice, of its own if a similar service lacks it', () => {
  const failing = { ...attribute([], true, []), isComplete: true, isWhole: true }
  const federation = {
    Datacenter: 'dc1',
    Primary: 'dc1',
    IsStandalone: true,
    Dissenters: [],
    Datacenters: [],
    Failures: [],
  }
  const services = ['consul', 'billing', 'gateway', 'api-v1', 'db-sidecar-proxy']
  const severities = (texts: string[], others: Partial<Facts> = {}) => {
    const pairs = texts.map((text) => ({ source: text.split(' ')[0]!, destination: text.split(' ')[1]! }))
    return findings({ failing, federation, intentions: { pairs, services }, ...others })
      .filter(({ Check }) => Check === 'intention')
      .map(({ Severity }) => Severity)
  }
  assert.deepEqual(severities(['gateway-internal billing', 'gateway biling']), ['info', 'info'])
  assert.deepEqual(severities(['gateway api-v2', 'reports billing', 'consul-esm db']), ['info'])
  assert.deepEqual(severities(['gateway-internal billing', 'gateway billing']), ['info'])
  assert.deepEqual(severities(['gateway billing', '* db']), [])
  assert.deepEqual(severities(['gateway biling'], { federation: { ...federation, Datacenter: 'dc2' } }), [])
  assert.deepEqual(severities(['gateway biling'], { failing: { ...failing, isComplete: false } }), [])
})

test('an agent that binds loopback and advertises another address', () => {
  const isFound = (BindAddr: string, AdvertiseAddrLAN: string, members = '1') => {
    const agent = { ...server('s1'), DebugConfig: { BindAddr, AdvertiseAddrLAN }, Stats: { serf_lan: { members } } }
    return findings({ agents: [agent] }).some(({ Check }) => Check === 'advertise-address')
  }
  assert.ok(isFound('127.0.0.1', '10.0.0.1') && isFound('127.0.0.1', '127.0.0.2'))
  assert.ok(!isFound('127.0.0.1', '127.0.0.1') && !isFound('0.0.0.0', '10.0.0.1') && !isFound('10.0.0.2', '10.0.0.1'))
  assert.ok(!isFound('127.0.0.1', '10.0.0.1', '3'))
})

test('an agent that the cluster does not know is told to join again, and not to get a token', () => {
  const agent = { Source: 'agent', Status: 'valid', Lacks: ['node:write'], AccessorID: 'a', ExpirationTime: '' }
  const Tokens = { agent } as AgentReport['Tokens']
  const error = '10.0.0.1:8300: Permission denied: the cluster does not know this node: join it again'
  const refusal = { ...logged('failed to fetch the CAs and gossip keys, will retry', 0), Fields: { error } }
  const checksAfter = (Log: LoggedProblem[]) =>
    findings({ agents: [server('s2', { Tokens, Log })] }).map(({ Check }) => Check)
  assert.deepEqual([checksAfter([refusal]), checksAfter([])], [['enrollment'], ['agent-token']])
})

test('an agent that listens at another address of this machine', () => {
  const table = [
    '0: 0100000A:2134 00000000:0000 0A',
    '1: 0200000A:2134 0100000A:C000 01',
    '2: 0100007F:0035 00000000:0000 0A',
    '3: 00000000:2134 00000000:0000 0A',
    '4: 0100007F:2134 00000000:0000 0A',
  ]
  const address = '127.0.0.1:8500'
  const connectionError = new Error('refused', { cause: Object.assign(new Error(), { code: 'ECONNREFUSED' }) })
  const summaryWith = (lines: string[]) =>
    findings({ address, connectionError, agents: [], otherListeners: otherListeners(address, lines.join(' \n')) })[0]!
      .Summary
  assert.match(summaryWith(table), /but a process listens at 10\.0\.0\.1:8500, as an agent does whose client_addr/)
  assert.equal(summaryWith(table.slice(1)), 'No agent listens at 127.0.0.1:8500.')
})

test('a client agent that has lost all its servers does not claim that the datacenter has no leader', () => {
  const dead = link('s1', { Rpc: 'connection refused', GossipTcp: 'connection refused', GossipUdp: 'no response' })
  const summaryWith = (...Links: LinkReport[]) => {
    const { Config, ...rest } = server('c1', { Links })
    return findings({ leader: '', agents: [{ ...rest, Config: { ...Config, Server: false } }] })[0]!.Summary
  }
  assert.match(summaryWith(dead), /^s1 is not running, or now at another address, and c1 knows no other server/)
  assert.equal(
    summaryWith(dead, link('s2', { Address: '10.0.0.3' })),
    's1 is not running, so the datacenter has no leader.',
  )
})

test('a prepared server is recognized by its data directory if no token can read its log', () => {
  const local = { paths: [], warnings: [], obstacles: [], isPrepared: true }
  const found = findings({ leader: '', peers: ['10.0.0.1:8300'], agents: [], local })
  assert.match(found.map(({ Summary }) => Summary).join('\n'), /^This server was prepared from a snapshot[^\n]*$/)
})

const series = (Message: string, Count: number, pauseMs: number, AgeMs: number): LoggedProblem => ({
  ...logged(Message, AgeMs),
  Count,
  Series: { Count, SpanMs: (Count - 1) * pauseMs, LongestPauseMs: pauseMs },
})
const reportWith = (Log: LoggedProblem[], facts: Partial<Facts> = {}) =>
  reportOf(findings({ agents: [server('s1', { Log })], ...facts }), [], [])

test('the report does not end with "No problem" while an error is due again, and keeps its status', () => {
  const endsWell = (record: LoggedProblem) => {
    const report = reportWith([record])
    assert.equal(report.Status, 'passing')
    return formatReport(report, plain).endsWith('No problem was found.')
  }
  assert.equal(endsWell(series('slow', 2, 120_000, 100_000)), false)
  assert.equal(endsWell(series('fast', 50, 1000, 500)), false)
  assert.equal(endsWell(series('cured', 50, 1000, 30_000)), true)
  assert.equal(endsWell(series('burst', 2, 5, 1000)), true)
  assert.equal(endsWell({ ...series('a warning', 50, 1000, 500), Level: 'warn' }), true)
})

test('a recurring record gets the cause that the manual gives for the end of its error', () => {
  const table =
    '| message | cause | remedy |\n| `sync failed` | general | none |\n| `No path to …` | it is [down](a.md) | start `it` |'
  const knownMessages = messagesIn(table).map((message) => ({ ...message, manual: 'guides/x.md#y' }))
  const record = { ...series('sync failed', 9, 1000, 0), Level: 'warn', Fields: { error: 'No path to dc2' } }
  assert.partialDeepStrictEqual(reportWith([record], { knownMessages }).Advice[0], {
    Check: 'log',
    Summary: 's1 keeps logging the warning "sync failed", on s1 most recently with: No path to dc2.',
    Remedy: 'The manual\'s usual cause: it is down. Its remedy: start "it".',
    Manual: 'guides/x.md#y',
  })
})

test('an unrelated finding does not hide a recurring error', () => {
  const Log = [series('unheard of', 9, 1000, 0), logged('recurse failed', 0)]
  const { Findings, Advice } = reportWith(Log)
  assert.deepEqual([Findings[0]?.Check, Advice[0]?.Check], ['recursors', 'unknown'])
})

test('a WAN address that leads nowhere is a malfunction only if federation needs it', () => {
  const UnreachedWanAddress = { Address: '203.0.113.9', Port: 8302 }
  const severityWith = (...Links: LinkReport[]) =>
    findings({ agents: [server('s1', { UnreachedWanAddress, Links })] }).find(
      ({ Check }) => Check === 'advertise-address',
    )?.Severity
  const remote = (GossipTcp: string) => link('r.dc2', { Pool: 'wan', GossipTcp, GossipUdp: 'no response' })
  assert.deepEqual(
    [severityWith(), severityWith(remote('')), severityWith(remote('timeout'))],
    ['info', 'warning', 'info'],
  )
})

test("a failed request is shown without its query, and not if it may be this command's own", () => {
  const Fields = { url: '/v1/kv/a?secret=1', from: '127.0.0.1:1', error: 'boom' }
  const failing = { ...series('Request error', 9, 1000, 0), Fields }
  const recurring = (record: LoggedProblem) => reportWith([record]).Advice.find(({ Check }) => Check === 'unknown')
  assert.match(recurring(failing)!.Evidence[0]!, /url=\/v1\/kv\/a from=/)
  assert.equal(recurring(series('RPC failed to server', 9, 1000, 0)), undefined)
})

test("a caller's failed request is no failure of a feature", () => {
  const Fields = { url: '/v1/acl/login', error: 'ACL not found: auth method "no" not found' }
  assert.deepEqual(reportWith([{ ...logged('Request error', 0), Fields }]).Findings, [])
})
