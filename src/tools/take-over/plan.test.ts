import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Facts, Phase, Plan, RunningAgent } from './facts.ts'
import { awaitsTakeOver, decide } from './plan.ts'
import { untilSlot } from './turn.ts'

const CONFIG = {
  isServer: true,
  dataDir: '/opt/consul',
  identity: 'the server s1',
  lowestPort: 8300,
  forgetsTokens: false,
  lacksToken: false,
}
const INVOCATION = { args: ['-config-dir=/etc/consul.d'], env: { INVOCATION_ID: '1' }, workingDirectory: '/' }
const OWNER = { uid: 998, gid: 998 }
const CONSUL: RunningAgent = {
  ...INVOCATION,
  pid: 7,
  product: 'consul',
  unit: 'consul.service',
  owner: OWNER,
  path: '/usr/local/bin/consul',
  fileId: 'old',
  dataDir: '/opt/consul',
  isInContainer: false,
  hasFileCapability: false,
}

const OTHER = { ...CONSUL, pid: 8, unit: 'other.service', dataDir: '/srv/other' }
const WRAPPED = { isWrapped: true }

/** A running server from Consul's zip file, changed by `edit`. */
function factsWith(edit: (facts: Facts) => unknown = () => {}): Facts {
  const facts: Facts = {
    service: {
      unit: 'consul.service',
      systemdVersion: 252,
      loadState: 'loaded',
      isEnabled: true,
      mainPid: 7,
      directives: [],
      text: '',
    },
    agents: [CONSUL],
    record: undefined,
    settingsChangedAt: undefined,
    launch: { ...INVOCATION, executable: CONSUL.path, owner: OWNER, isWrapped: false, startsAsRoot: false },
    config: CONFIG,
    runningConfig: undefined,
    executable: {
      kind: 'consul',
      fileId: 'old',
      proconsulVersion: undefined,
      savedFileId: undefined,
      package: undefined,
      isReplaceable: false,
      isTargetReplaceable: false,
      mayCopyRunning: false,
    },
    self: { path: '/usr/bin/consul', install: 'link', version: '1' },
    oldDir: {
      path: '/opt/consul',
      realPath: '/opt/consul',
      content: 'server',
      changedAt: 100,
      isGuarded: false,
      bytes: 1e6,
      device: 1,
      user: OWNER,
      isGiven: false,
    },
    newDir: { path: '/var/lib/proconsul', content: 'nothing', freeBytes: 1e9, device: 1 },
    unprivilegedPortMin: 1024,
  }
  edit(facts)
  return facts
}

function planOf(edit?: (facts: Facts) => unknown): Plan {
  const decision = decide(factsWith(edit))
  assert.equal(decision.kind, 'take-over', JSON.stringify(decision))
  return decision.plan
}

const set = Object.assign
const agent = (change: Partial<RunningAgent>) => (facts: Facts) => set(facts, { agents: [{ ...CONSUL, ...change }] })
const directive = (key: string, value: string) => (facts: Facts) => facts.service.directives.push([key, value])

suite('a take-over is refused', () => {
  const cases: [RegExp, (facts: Facts) => unknown][] = [
    [/no unit consul.service/, (facts) => set(facts.service, { loadState: 'not-found' })],
    [/masked/, (facts) => set(facts.service, { loadState: 'masked' })],
    [/MemoryDenyWriteExecute/, directive('MemoryDenyWriteExecute', 'true')],
    [/DynamicUser/, directive('DynamicUser', 'yes')],
    [/RootDirectory/, directive('RootDirectory', '/srv/jail')],
    [/start Consul first/, (facts) => set(facts, { launch: undefined, agents: [], config: 'unknown' })],
    [/cannot load.*invalid key/, (facts) => set(facts, { config: 'invalid key' })],
    [/in a container/, agent({ isInContainer: true })],
    [/another environment/, agent({ env: {} })],
    [/uses \/srv\/data, not/, agent({ dataDir: '/srv/data' })],
    [/not the agent of/, agent({ unit: '' })],
    [/already runs Proconsul/, agent({ product: 'proconsul' })],
    [/is the server s2, but/, (facts) => set(facts, { runningConfig: { ...CONFIG, identity: 'the server s2' } })],
    [/data of a server, but/, (facts) => set(facts, { config: { ...CONFIG, isServer: false } })],
    [/only in memory.*-force/, (facts) => set(facts, { config: { ...CONFIG, forgetsTokens: true, lacksToken: true } })],
    [/not empty/, (facts) => set(facts.newDir, { content: 'other' })],
    [/1 MB free/, (facts) => set(facts.newDir, { freeBytes: 1e6 })],
    [/directly inside/, (facts) => set(facts.newDir, { path: '/opt/consul' })],
    [/a link of user 998/, (facts) => set(facts.newDir, { linkProblem: 'a link of user 998' })],
    [
      /which is not Consul/,
      (facts) => [set(facts.launch ?? {}, WRAPPED), set(facts.executable ?? {}, { kind: 'other' })],
    ],
    [/cannot name the agent's working/, (facts) => set(facts.launch ?? {}, WRAPPED, { workingDirectory: '/a\nb' })],
    [
      /which the agent's user can replace/,
      (facts) => [set(facts, { agents: [CONSUL, OTHER] }), set(facts.executable ?? {}, { isReplaceable: true })],
    ],
    [/is Proconsul, but .* fails/, (facts) => set(facts.executable ?? {}, { kind: 'proconsul' })],
    [/Proconsul 0, and this/, (facts) => set(facts.executable ?? {}, { proconsulVersion: '0' })],
  ]
  for (const [reason, edit] of cases) {
    test(reason.source, () => {
      const decision = decide(factsWith(edit))
      assert.match(decision.kind === 'refuse' ? decision.reasons.join() : decision.kind, reason)
    })
  }
})

test('the executable that is saved is the one that runs', () => {
  const installed = (savedFileId?: string) => (facts: Facts) =>
    set(facts.executable ?? {}, {
      fileId: 'new',
      proconsulVersion: '1',
      savedFileId,
      mayCopyRunning: savedFileId === 'older',
    })
  assert.equal(planOf().save, 'file')
  const runsDeleted = (mayCopyRunning: boolean) => (facts: Facts) =>
    set(agent({ fileId: 'deleted' })(facts).executable ?? {}, { mayCopyRunning })
  assert.equal(planOf(runsDeleted(true)).save, 'process')
  assert.equal(planOf(runsDeleted(false)).save, 'file')
  assert.equal(planOf(installed('old')).save, 'saved')
  assert.equal(planOf(installed('older')).save, 'process')
  assert.equal(planOf((facts) => installed()(set(facts, { agents: [] }))).save, 'nowhere')
  assert.equal(planOf(installed('old')).install, undefined)
})

test('the drop-in has only what the unit needs', () => {
  assert.doesNotMatch(planOf().dropIn, /ReadWritePaths|AmbientCapabilities/)
  assert.match(planOf(directive('ProtectSystem', 'strict')).dropIn, /^ReadWritePaths=-\/var\/lib\/proconsul$/m)
  assert.match(planOf(agent({ hasFileCapability: true })).dropIn, /AmbientCapabilities/)
  assert.match(planOf((facts) => set(facts, { config: { ...CONFIG, lowestPort: 53 } })).dropIn, /AmbientCapabilities/)
  assert.match(planOf().dropIn, /RestartKillSignal/)
  assert.doesNotMatch(planOf(agent({ pid: 8 })).dropIn, /RestartKillSignal/)
  assert.doesNotMatch(planOf((facts) => set(facts.service, { systemdVersion: 239 })).dropIn, /RestartKillSignal/)
})

test('another agent with the same executable stays Consul', () => {
  assert.deepEqual(planOf((facts) => set(facts, { agents: [CONSUL, OTHER] })).sharingUnits, ['other.service'])
})

suite('data is converted again only if Consul has run since', () => {
  const cases: [phase: Phase | undefined, convertedAt: number, runs: RunningAgent['product'] | undefined, string][] = [
    ['preparing', 0, undefined, 'clean-up'],
    ['switched', 100, undefined, 'resume'],
    ['switched', 100, 'proconsul', 'resume'],
    ['switched', 50, 'proconsul', 'resume'],
    ['switched', 50, undefined, 'take-over'],
    ['switched', 100, 'consul', 'take-over'],
    ['done', 100, undefined, 'refuse'],
    ['done', 50, 'proconsul', 'refuse'],
    ['done', 50, undefined, 'take-over'],
    [undefined, 101, undefined, 'refuse'],
    [undefined, 50, undefined, 'take-over'],
  ]
  for (const [phase, convertedAt, product, expected] of cases) {
    test(`${phase ?? 'no record'}, converted at ${convertedAt}, ${product ?? 'nothing'} runs: ${expected}`, () => {
      const facts = factsWith()
      facts.agents = product === undefined ? [] : [{ ...CONSUL, product }]
      if (phase === undefined) facts.settingsChangedAt = convertedAt
      else
        facts.record = { phase, plan: planOf(), convertedChangeAt: convertedAt, otherServers: [], launch: INVOCATION }
      assert.equal(decide(facts).kind, expected)
      assert.equal(awaitsTakeOver(facts), expected === 'take-over' || expected === 'clean-up')
    })
  }
})

test('guarded data is not converted again, although a Consul that tries to start has changed it', () => {
  for (const agents of [[], [CONSUL]]) {
    const facts = factsWith((each) => [set(each, { agents }), set(each.oldDir ?? {}, { isGuarded: true })])
    facts.record = { phase: 'done', plan: planOf(), convertedChangeAt: 50, otherServers: [], launch: INVOCATION }
    assert.equal(decide(facts).kind, 'refuse')
  }
})

test('the slots of different servers are at least 5 s apart', () => {
  for (const now of [0, 1, 4_999, 14_999, 1_798_941_600_123]) {
    const starts = [0, 1, 2].map((place) => untilSlot(now, place, 3)).sort((a, b) => a - b)
    assert.deepEqual(starts, [starts[0], (starts[0] ?? 0) + 5_000, (starts[0] ?? 0) + 10_000])
    assert.ok((starts[0] ?? 0) < 5_000)
  }
})

test('a program that root starts is replaced only if it is known to be the agent', () => {
  const decisionFor = (kind: string, startsAsRoot: boolean, agents: RunningAgent[]) =>
    decide(
      factsWith((facts) => [
        set(facts, { agents }),
        set(facts.launch ?? {}, { startsAsRoot }),
        set(facts.executable ?? {}, { kind }),
      ]),
    ).kind
  assert.equal(decisionFor('script', true, []), 'refuse')
  assert.equal(decisionFor('other', true, []), 'refuse')
  assert.equal(decisionFor('other', true, [CONSUL]), 'refuse')
  assert.equal(decisionFor('other', true, [{ ...CONSUL, owner: { uid: 0, gid: 0 } }]), 'take-over')
  assert.equal(decisionFor('consul', true, []), 'take-over')
  assert.equal(decisionFor('script', false, []), 'take-over')
})

test('a running Consul that cannot be saved is killed only with -force', () => {
  const facts = factsWith((each) => set(each.executable ?? {}, { fileId: 'new', proconsulVersion: '1' }))
  assert.match(JSON.stringify(decide(facts)), /"refuse".*cannot be saved/)
  assert.match(JSON.stringify(decide(facts, true)), /"take-over".*cannot be saved/)
})

test("another user's data is taken only if the operator names it", () => {
  const decisionFor = (uid: number, groups: number[], isGiven: boolean) =>
    decide(factsWith((facts) => set(facts.oldDir ?? {}, { user: { uid, gid: uid, groups }, isGiven }))).kind
  assert.equal(decisionFor(1000, [1000], false), 'refuse')
  assert.equal(decisionFor(1000, [1000], true), 'take-over')
  assert.equal(decisionFor(1000, [], false), 'take-over')
  assert.equal(decisionFor(0, [0], false), 'take-over')
})

test("a link into the user's directory is not saved for another agent", () => {
  const linked = (mayCopyRunning: boolean) => (facts: Facts) => [
    set(facts, { agents: [CONSUL, OTHER] }),
    set(facts.executable ?? {}, { isTargetReplaceable: true, mayCopyRunning }),
  ]
  assert.equal(decide(factsWith(linked(false))).kind, 'refuse')
  assert.partialDeepStrictEqual(planOf(linked(true)), { save: 'process', sharingUnits: ['other.service'] })
})
