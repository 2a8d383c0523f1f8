/** What an agent that cannot sync reports, and when. test/sim/unsynced.test.ts has whole agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_CHECK_SETTINGS } from '../../model/catalog/check-settings.ts'
import { unsyncedCheckId } from '../../model/catalog/unsynced-check.ts'
import { decodeUnsyncedReport, STARTING, statements } from '../../model/cluster/unsynced-report.ts'
import { checkRegistration, checkRow, Harness, service, ttl, web } from './local.testing.ts'
import { UnsyncedTraffic } from './unsynced-traffic.ts'

const unsyncedTag = { initial: undefined, room: () => 270, traffic: new UnsyncedTraffic(() => 5) }
const passing = (id: string) => checkRegistration(id, ttl(3600), { Status: 'passing' })

function synced(instances = 0): Harness {
  const agent = new Harness({ unsyncedTag })
  for (const name of ['web', ...Array.from({ length: instances }, (_, i) => `other-${i}`)]) {
    const registration = web({ service: service(name, { Tags: ['blue'] }), checks: [passing(name)] })
    agent.request({ kind: 'register-service', registration })
  }
  return agent.step({ kind: 'start' }).settle()
}

const update = (agent: Harness, status: string) =>
  agent.request({ kind: 'update-check', id: 'web', status, output: '', date: 0 })

/** Lets time pass without a response. @returns the tags that were announced */
function wait(agent: Harness, ms: number): string[] {
  const end = agent.now + ms
  while ((agent.local.wakeAt() ?? Number.POSITIVE_INFINITY) <= end) agent.wake()
  agent.now = end
  return agent.read().flatMap((line) => (line.startsWith('announce ') ? line.slice(9) : []))
}

test('among many instances, the one that fails is reported, and so is its recovery', () => {
  const agent = update(synced(1000), 'critical')
  assert.deepEqual(wait(agent, 2999), [])
  const { refutes } = decodeUnsyncedReport(wait(agent, 1000)[0])!
  assert.deepEqual([refutes(statements.notCritical('web')), refutes(statements.notCritical('other-1'))], [true, false])
  assert.equal(
    decodeUnsyncedReport(wait(update(agent, 'passing'), 2000)[0])!.refutes(statements.notCritical('web')),
    false,
  )
})

test('a tag is reported as lost if its write may have been applied', () => {
  const agent = synced(1000)
  for (const Tags of [['blue', 'primary'], ['blue']])
    agent.request({ kind: 'register-service', registration: web({ service: service('web', { Tags }) }) })
  assert.ok(decodeUnsyncedReport(wait(agent, 4000)[0])!.refutes(statements.tagged('web', 'primary')))
})

test('a sidecar fails with its service, and a critical node check is one statement', () => {
  const agent = synced()
  const checks = [checkRegistration('alias', { AliasService: 'web' })]
  agent.request({ kind: 'register-service', registration: web({ service: service('proxy'), checks }) }).settle()
  assert.ok(decodeUnsyncedReport(wait(update(agent, 'critical'), 4000)[0])!.refutes(statements.notCritical('proxy')))
  agent.request({ kind: 'maintain', service: '', enable: true, reason: '', token: '' })
  assert.ok(decodeUnsyncedReport(wait(agent, 2000)[0])!.refutes(statements.inService('')))
})

test('an election without a failing instance causes no broadcast', () => {
  const agent = update(synced(), 'warning')
  assert.deepEqual([...wait(agent, 14_000), ...wait(agent.settle(), 30_000)], [])
})

test('the next sync removes an unsynced check after its writes, for a leader that does not', () => {
  const agent = update(synced(), 'critical')
  wait(agent, 4000)
  const id = unsyncedCheckId('failing', 'web')
  agent.catalog.checks.set(id, checkRow(id, { ServiceID: 'web', Status: 'critical' }))
  const lines = agent.settle().read()
  assert.deepEqual(
    lines.filter((line) => /^(call Catalog.Dereg|announce)/.test(line)),
    [`call Catalog.Deregister check ${id}`, 'announce undefined'],
  )
  assert.equal(agent.catalog.checks.get('web')!.Status, 'critical')
})

/** Responds like servers on which only the token `web` has a permission, and whose leader ignores reports. */
function settleForTokenless(agent: Harness): string[] {
  for (let call = agent.calls.shift(); call !== undefined; call = agent.calls.shift()) {
    const { id, method, args } = call
    const meta = { Index: 1, LastContact: 0, KnownLeader: true }
    const isUnknown = 'CheckID' in args && !agent.catalog.checks.has(args.CheckID!)
    if (method === 'Health.NodeChecks') agent.step({ kind: 'reply', id, reply: { ...meta, HealthChecks: [] } })
    else if (method === 'Catalog.NodeServiceList')
      agent.step({ kind: 'reply', id, reply: { ...meta, NodeServices: { Node: null, Services: [] } } })
    else if (isUnknown) agent.step({ kind: 'failed', id, code: 'bad-request', errorKind: 'unknown-check', message: '' })
    else if (args.Token === 'web') agent.respond(call)
    else agent.step({ kind: 'failed', id, code: 'permission-denied', message: 'Permission denied' })
  }
  return [...agent.catalog.checks.keys()]
}

for (const cause of ['its own failure', "its node's maintenance", 'a restart']) {
  test(`an agent without a token uses that of the instance to remove an unsynced check after ${cause}`, () => {
    const settings = {
      unsyncedTag,
      aclsEnabled: true,
      tokens: { agent: () => '', user: () => '', configured: () => '' },
    }
    let agent = new Harness(settings)
    agent.request({ kind: 'register-service', registration: web({ token: 'web', checks: [passing('web')] }) })
    assert.deepEqual(settleForTokenless(agent.step({ kind: 'start' })), ['serfHealth', 'web'])
    const maintain = (enable: boolean) =>
      agent.request({ kind: 'maintain', service: '', enable, reason: '', token: 'web' })
    const isMaintenance = cause === "its node's maintenance"
    assert.equal(wait(isMaintenance ? maintain(true) : update(agent, 'critical'), 4000).length, 1)
    const id = unsyncedCheckId(isMaintenance ? 'excluded' : 'failing', 'web')
    agent.catalog.checks.set(id, checkRow(id, { ServiceID: 'web', Status: 'critical' }))
    if (isMaintenance) maintain(false)
    else update(agent, 'passing')
    if (cause === 'a restart') {
      agent.nextSettings = { ...settings, unsyncedTag: { ...unsyncedTag, initial: STARTING } }
      agent = agent.restart().step({ kind: 'start' })
    }
    assert.deepEqual(settleForTokenless(agent), ['serfHealth', 'web'])
    if (cause !== 'its own failure') return
    // A snapshot from the cut is restored into other servers.
    agent.catalog.checks.set(id, checkRow(id, { ServiceID: 'web', Status: 'critical' }))
    assert.deepEqual(settleForTokenless(agent.wake()), ['serfHealth', 'web'])
  })
}

test('a failing instance that no token has ever registered causes no report', () => {
  const tokens = { agent: () => '', user: () => '', configured: () => '' }
  const agent = new Harness({ unsyncedTag, aclsEnabled: true, tokens })
  agent.request({ kind: 'register-service', registration: web({ checks: [passing('web')] }) }).step({ kind: 'start' })
  settleForTokenless(update(agent, 'critical'))
  assert.equal(agent.local.cannotSync, false)
})

test('a lost version tag is not refuted, so that the leader leaves the instance', () => {
  const agent = synced()
  agent.request({ kind: 'register-service', registration: web({ service: service('web', { Tags: ['green'] }) }) })
  assert.equal(decodeUnsyncedReport(wait(agent, 20_000)[0])!.refutes(statements.tagged('web', 'blue')), false)
})

test("a configured service's newer tags outlast a restart, but only until they are synced", () => {
  const defined = (tag: string) => ({
    services: [web({ service: service('web', { Tags: [tag], EnableTagOverride: true }) })],
  })
  const load = (tag: string) => ({ checks: [], meta: {}, discardCheckOutput: false, ...defined(tag) })
  const agent = new Harness({ unsyncedTag }).request({ kind: 'load', definitions: load('primary') })
  agent
    .step({ kind: 'start' })
    .settle()
    .request({ kind: 'load', definitions: load('replica') })
  assert.equal(wait(agent, 4000).length, 1)
  const tagsAfterRestart = () =>
    agent.restart(defined('replica')).step({ kind: 'start' }).settle().catalog.services.get('web')!.Tags
  assert.deepEqual(tagsAfterRestart(), ['replica'])
  agent.catalog.services.set('web', { ...agent.catalog.services.get('web')!, Tags: ['primary'] })
  assert.deepEqual(tagsAfterRestart(), ['primary'])
})

test('a conditional tag of any name is a role, which is not lost before its first result', () => {
  const conditionalTags = [{ tag: 'writer', run: { ...NO_CHECK_SETTINGS, TCP: '127.0.0.1:80', Interval: 1e9 } }]
  const agent = synced().request({ kind: 'register-service', registration: web({ conditionalTags }) })
  agent.probe('web\0writer', 'passing')
  agent.settle().nextSettings = { unsyncedTag: { ...unsyncedTag, initial: STARTING } }
  const restarted = agent.restart().step({ kind: 'start' })
  const isLost = (text: string | undefined) => decodeUnsyncedReport(text)!.lists(statements.tagged('web', 'writer'))
  assert.equal(isLost(wait(restarted, 6000)[0]), false)
  restarted.probe('web\0writer', 'critical')
  assert.equal(isLost(wait(restarted, 2000)[0]), true)
})

test('beside a dead instance that no token may write, a change of another assesses only a few instances', (t) => {
  const agent = synced(300)
  const denying = (change: () => Harness) => {
    change()
    for (let call = agent.calls.shift(); call !== undefined; call = agent.calls.shift()) {
      if (!/"(web|other-7)"/.test(JSON.stringify(call.args))) agent.respond(call)
      else agent.step({ kind: 'failed', id: call.id, code: 'acl-not-found', message: 'ACL not found' })
    }
    return wait(agent, 2000)
  }
  const set = (id: string, status: string) =>
    denying(() => agent.request({ kind: 'update-check', id, status, output: '', date: 0 }))
  const refuted = ([text]: string[]) =>
    ['web', 'other-1', 'other-7'].filter((id) => decodeUnsyncedReport(text)!.refutes(statements.notCritical(id)))
  assert.deepEqual(refuted(set('web', 'critical')), ['web'])
  const { mock } = t.mock.method(statements, 'registered')
  for (const status of ['critical', 'passing', 'critical']) assert.deepEqual(set('other-1', status), [])
  assert.equal(agent.catalog.checks.get('other-1')!.Status, 'critical')
  assert.ok(mock.callCount() > 0 && mock.callCount() < 20, `${mock.callCount()} instances`)
  assert.deepEqual(refuted(set('other-7', 'critical')), ['web', 'other-7'])
  assert.deepEqual(refuted(set('web', 'passing')), ['other-7'])
})
